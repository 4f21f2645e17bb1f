//! Makes the certificates of a cluster: an authority, and the certificates that it signs
//! for the P-256 keys of nodes and clients.

mod chain;
mod claim;
mod credentials;
mod facts;
mod hosts;
mod key;
mod pem;
mod renew;
mod replace;
mod secret;
mod signer;

use std::fmt;
use std::time::{Duration, SystemTime};

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType,
};

use crate::credentials::{CredentialError, Credentials, parse_authorities};
use crate::identity::{
    ANY_NODE_NAME, ClusterId, Identity, IdentityError, check_client_name, check_node_name,
    node_dns_name,
};

pub use facts::CertificateFacts;
pub use hosts::host_name;
pub use key::{NewKey, is_key_of, plain_key};
pub use pem::{add_key, remove_key, replace_certificate, replace_key};
pub use renew::{Changes, read_certificate};
pub use secret::SharedSecret;

/// Certificates are valid from this long before they are made, because clocks differ.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Default validity of an authority, in days.
pub const AUTHORITY_DAYS: u32 = 3650;

/// Default validity of a certificate, in days.
pub const CERTIFICATE_DAYS: u32 = 365;

/// Why a certificate could not be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PkiError {
    /// The name is not allowed, because it could not be dialled, logged or denied.
    #[error("{0}")]
    Name(#[from] IdentityError),
    /// The library refused.
    #[error("cannot make the certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// The authority's own certificate and key do not belong together, or it has expired.
    #[error("the CA cannot sign: {0}")]
    Authority(CredentialError),
    /// The certificate to be renewed cannot be read, or has names that cannot be renewed.
    #[error("the certificate cannot be read: {reason}")]
    Unreadable {
        /// What is wrong with it.
        reason: String,
    },
    /// The certificate to be renewed was signed by another authority.
    #[error("the certificate of {identity} was not signed by this CA: {reason}")]
    Foreign {
        /// The owner of the certificate.
        identity: Identity,
        /// The error of the verifier.
        reason: String,
    },
    /// The authority's own certificate was made by another program, which must renew it.
    #[error("the certificate of the CA was made by another program, which must renew it")]
    OtherAuthority,
    /// The certificates and the key do not make an authority.
    #[error("the CA cannot sign: {0}")]
    Unfit(&'static str),
}

/// The time in which a certificate is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// First moment.
    pub not_before: SystemTime,
    /// Last moment.
    pub not_after: SystemTime,
}

impl Validity {
    /// The validity from an hour ago, because clocks differ, until `days` from now.
    #[must_use]
    pub fn days(days: u32) -> Validity {
        let now = SystemTime::now();
        Validity {
            not_before: now - CLOCK_SKEW,
            not_after: now + DAY * days,
        }
    }
}

/// A certificate and its private key, both in PEM.
#[derive(Clone)]
pub struct IssuedCertificate {
    /// The certificate.
    pub cert_pem: String,
    /// The private key. Secret.
    pub key_pem: String,
}

impl IssuedCertificate {
    /// A certificate for these hosts that signs itself.
    ///
    /// # Errors
    ///
    /// If a host is not ASCII, or the system has no random numbers.
    pub fn self_signed(
        hosts: &[String],
        validity: Validity,
    ) -> Result<IssuedCertificate, PkiError> {
        let key = key::generate()?;
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name = common_name("kvd");
        set_validity(&mut params, validity);
        Ok(IssuedCertificate {
            cert_pem: params.self_signed(&key)?.pem(),
            key_pem: key.serialize_pem(),
        })
    }
}

impl fmt::Debug for IssuedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuedCertificate")
            .field("cert_pem", &self.cert_pem)
            .finish_non_exhaustive()
    }
}

/// The certificate authority of one cluster.
///
/// ```
/// use raft_net::{ClusterId, pki::Authority};
///
/// let authority = Authority::create(ClusterId(1), "example", 365)?;
/// assert_eq!(authority.node_credentials(2)?.identity().node_id(), Some(2));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Authority {
    cluster: ClusterId,
    ca_pem: String,
    key_pem: String,
    chain_pem: String,
    issuer: signer::Signer,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority")
            .field("cluster", &self.cluster)
            .finish_non_exhaustive()
    }
}

impl Authority {
    /// Creates an authority, named after the cluster, which is valid for `days` (usually
    /// [`AUTHORITY_DAYS`]).
    ///
    /// ```
    /// use raft_net::ClusterId;
    /// use raft_net::pki::{AUTHORITY_DAYS, Authority};
    ///
    /// let authority = Authority::create(ClusterId(0xc0ff_ee42), "example", AUTHORITY_DAYS)?;
    /// assert!(authority.ca_pem().starts_with("-----BEGIN CERTIFICATE-----"));
    /// # Ok::<(), raft_net::pki::PkiError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the library refuses, for example because no certificate can hold the name.
    pub fn create(cluster: ClusterId, name: &str, days: u32) -> Result<Authority, PkiError> {
        let params = authority_params(&format!("kvd {name} {cluster}"), Validity::days(days));
        let key = key::generate()?;
        let key_pem = key.serialize_pem();
        let ca_pem = CertifiedIssuer::self_signed(params, key)?.pem();
        Authority::from_pem(cluster, &ca_pem, &key_pem)
    }

    /// Loads an existing authority. The key of an intermediate CA is followed by its
    /// [chain](Authority::chain_pem).
    ///
    /// # Errors
    ///
    /// If the texts are not a CA certificate and a key. Whether they belong together is checked
    /// when signing.
    pub fn from_pem(
        cluster: ClusterId,
        ca_pem: &str,
        key_pem: &str,
    ) -> Result<Authority, PkiError> {
        let (certificates, keys) = chain::split(key_pem)?;
        let (chain_pem, key_pem) = (chain::without_roots(&certificates), keys.concat());
        let signer_first = [&chain_pem, ca_pem].concat();
        let own = parse_authorities(signer_first.as_bytes()).map_err(PkiError::Authority)?;
        let issuer = signer::Signer::new(&own[0], key::read(&key_pem)?)?;
        Ok(Authority {
            cluster,
            ca_pem: ca_pem.to_owned(),
            key_pem,
            chain_pem,
            issuer,
        })
    }

    /// The cluster for which it signs.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The CA certificate.
    #[must_use]
    pub fn ca_pem(&self) -> &str {
        &self.ca_pem
    }

    /// The CA's private key. Keep it secret and off the servers.
    #[must_use]
    pub fn key_pem(&self) -> &str {
        &self.key_pem
    }

    /// Makes a certificate for a node. `extra_names` are its hosts for other tools, as
    /// [`host_name`] accepts them; kvd itself ignores them.
    ///
    /// # Errors
    ///
    /// If a name is not allowed, or the authority cannot sign.
    pub fn issue_node(
        &self,
        name: &str,
        id: u64,
        days: u32,
        extra_names: &[String],
    ) -> Result<IssuedCertificate, PkiError> {
        let identity = Identity::Node {
            cluster: self.cluster,
            name: name.to_owned(),
            id,
        };
        self.issue(&identity, Validity::days(days), extra_names)
    }

    /// Makes a certificate for a client.
    ///
    /// # Errors
    ///
    /// As for [`issue_node`](Authority::issue_node).
    pub fn issue_client(&self, name: &str, days: u32) -> Result<IssuedCertificate, PkiError> {
        let identity = Identity::Client {
            cluster: self.cluster,
            name: name.to_owned(),
        };
        self.issue(&identity, Validity::days(days), &[])
    }

    /// Makes a certificate for an administrator.
    ///
    /// # Errors
    ///
    /// As for [`issue_node`](Authority::issue_node).
    pub fn issue_admin(&self, name: &str, days: u32) -> Result<IssuedCertificate, PkiError> {
        let identity = Identity::Admin {
            cluster: self.cluster,
            name: name.to_owned(),
        };
        self.issue(&identity, Validity::days(days), &[])
    }

    /// Makes a certificate for any identity and time. The validity need not contain the present:
    /// tests use expired certificates.
    ///
    /// # Errors
    ///
    /// As for [`issue_node`](Authority::issue_node).
    pub fn issue(
        &self,
        identity: &Identity,
        validity: Validity,
        extra_names: &[String],
    ) -> Result<IssuedCertificate, PkiError> {
        let names = extra_names.iter().map(|name| hosts::host_entry(name));
        let mut names = names.collect::<Result<Vec<_>, _>>()?;
        names.extend(own_names(identity)?);
        let params = certificate_params(identity, names, self.limit(validity)?);
        let key = key::generate()?;
        let certificate = self.issuer.sign(&params, &key)?;
        let issued = IssuedCertificate {
            cert_pem: certificate + &self.chain_pem,
            key_pem: key.serialize_pem(),
        };
        self.check(&issued)?;
        Ok(issued)
    }

    /// Loads the new certificate as its owner will. This finds an authority whose key does not
    /// belong to its certificate.
    fn check(&self, issued: &IssuedCertificate) -> Result<(), PkiError> {
        match self.load(issued) {
            Ok(_) => Ok(()),
            Err(CredentialError::Expired { .. } | CredentialError::NotYetValid { .. }) => Ok(()),
            Err(error) => Err(PkiError::Authority(error)),
        }
    }

    fn load(&self, issued: &IssuedCertificate) -> Result<Credentials, CredentialError> {
        Credentials::from_pem(
            self.ca_pem.as_bytes(),
            issued.cert_pem.as_bytes(),
            issued.key_pem.as_bytes(),
        )
    }
}

/// The content of an authority's certificate, without its key.
fn authority_params(name: &str, validity: Validity) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, validity);
    params
}

/// The content of a certificate, without its owner's key.
fn certificate_params(
    identity: &Identity,
    names: Vec<SanType>,
    validity: Validity,
) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(identity.name());
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    params.subject_alt_names = names;
    params.extended_key_usages = key_purposes(identity);
    set_validity(&mut params, validity);
    params
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn set_validity(params: &mut CertificateParams, validity: Validity) {
    params.not_before = validity.not_before.into();
    params.not_after = validity.not_after.into();
}

/// The names by which kvd recognises the owner.
fn own_names(identity: &Identity) -> Result<Vec<SanType>, PkiError> {
    let mut names = vec![SanType::URI(ia5(&identity.to_string())?)];
    match identity {
        Identity::Node { name, id, .. } => {
            check_node_name(name)?;
            if *id == 0 {
                return Err(IdentityError {
                    text: "0".to_owned(),
                    expected: "a node id",
                }
                .into());
            }
            names.push(SanType::DnsName(ia5(ANY_NODE_NAME)?));
            names.push(SanType::DnsName(ia5(&node_dns_name(name))?));
        }
        Identity::Client { name, .. } | Identity::Admin { name, .. } => check_client_name(name)?,
    }
    Ok(names)
}

fn ia5(text: &str) -> Result<Ia5String, PkiError> {
    Ok(Ia5String::try_from(text)?)
}

/// A node is server and client of its links; a client never accepts connections.
fn key_purposes(identity: &Identity) -> Vec<ExtendedKeyUsagePurpose> {
    match identity {
        Identity::Node { .. } => vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ],
        Identity::Client { .. } | Identity::Admin { .. } => {
            vec![ExtendedKeyUsagePurpose::ClientAuth]
        }
    }
}
