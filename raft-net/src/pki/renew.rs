//! Renewing certificates: the new one has the same owner. Only a public key is needed, so no
//! private key is sent.

use std::net::IpAddr;
use std::time::SystemTime;

use rcgen::{PublicKeyData as _, SanType, SerialNumber, SubjectPublicKeyInfo};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::facts::common_name_in;
use super::hosts::{host_entry, host_of};
use super::{Authority, CLOCK_SKEW, PkiError, Validity, authority_params, ia5};
use crate::chain::system_time;
use crate::credentials::{parse_authorities, roots_of};
use crate::identity::Identity;
use crate::issuers::{Side, Trusted};
use crate::pem_blocks;

/// The validity of a renewed certificate begins at most this part of its length before it is made.
const SKEW_PART: u32 = 10;

/// What a renewal changes beside the validity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// Another public key, as a `SubjectPublicKeyInfo` in DER.
    pub key: Option<Vec<u8>>,
    /// Hosts that take the place of the present ones; see [`host_name`](super::host_name).
    pub hosts: Option<Vec<String>>,
}

impl Validity {
    /// Reads the validity of a certificate.
    ///
    /// # Errors
    ///
    /// If the bytes are not a certificate.
    pub fn of(certificate: &CertificateDer<'_>) -> Result<Validity, PkiError> {
        let parsed = parse(certificate)?;
        Ok(Validity {
            not_before: system_time(parsed.validity().not_before),
            not_after: system_time(parsed.validity().not_after),
        })
    }

    /// The same length of time, beginning now, but never with an earlier end.
    #[must_use]
    pub fn again(self) -> Validity {
        let life = self
            .not_after
            .duration_since(self.not_before)
            .unwrap_or_default();
        let not_before = SystemTime::now() - CLOCK_SKEW.min(life / SKEW_PART);
        Validity {
            not_before,
            // A certificate whose validity began when it was made would otherwise seem to end later
            // than its successor.
            not_after: self.not_after.max(not_before + life),
        }
    }
}

impl Authority {
    /// Makes a new certificate, in PEM, for the owner of this one: the same names and public key,
    /// another validity.
    ///
    /// # Errors
    ///
    /// If the certificate was not signed by this authority, or was not made by kvd.
    pub fn renew(
        &self,
        certificate: &CertificateDer<'_>,
        validity: Validity,
    ) -> Result<String, PkiError> {
        self.renew_with(certificate, validity, &Changes::default())
    }

    /// As [`Authority::renew`], with another key or other hosts.
    ///
    /// # Errors
    ///
    /// As for [`Authority::renew`], and if the key or a host is invalid.
    pub fn renew_with(
        &self,
        certificate: &CertificateDer<'_>,
        validity: Validity,
        changes: &Changes,
    ) -> Result<String, PkiError> {
        let identity = Identity::from_certificate(certificate)?;
        self.check_signed(&identity, certificate)?;
        let parsed = parse(certificate)?;
        let mut names = names_of(&parsed).collect::<Result<Vec<_>, _>>()?;
        if let Some(hosts) = &changes.hosts {
            names.retain(|name| host_of(name).is_none());
            for host in hosts {
                names.push(host_entry(host)?);
            }
        }
        let mut params = super::certificate_params(&identity, names, self.limit(validity)?);
        // Otherwise the library would derive the number from the public key, and both certificates
        // would have the same.
        params.serial_number = Some(random_serial());
        let key = changes.key.as_deref().unwrap_or(parsed.public_key().raw);
        let key = SubjectPublicKeyInfo::from_der(key)?;
        let renewed = self.issuer.sign(&params, &key)?;
        self.check_signed(&identity, &read_certificate(&renewed)?)?;
        Ok(renewed + &self.chain_pem)
    }

    /// Makes a new certificate for the authority, with the same name and key, valid for `days`.
    /// Certificates that it signed are valid under both.
    ///
    /// # Errors
    ///
    /// If its certificate was made by another program, or its key does not belong to it.
    pub fn renewed(&self, days: u32) -> Result<Authority, PkiError> {
        let old = self.certificates()?;
        let parsed = parse(&old[0])?;
        let mut params = authority_params(&common_name_in(parsed.subject()), Validity::days(days));
        params.serial_number = Some(random_serial());
        let key = self.issuer.key();
        if key.subject_public_key_info() != parsed.public_key().raw {
            return Err(PkiError::Authority(crate::CredentialError::KeyMismatch));
        }
        let new = params.self_signed(key)?;
        if parse(new.der())?.subject().as_raw() != parsed.issuer().as_raw() {
            return Err(PkiError::OtherAuthority);
        }
        // Other authorities in the bundle, which are trusted during a replacement, stay.
        let others = pem_blocks(&self.ca_pem)
            .into_iter()
            .skip(1)
            .collect::<String>();
        let ca_pem = format!("{}{others}", new.pem());
        Authority::from_pem(self.cluster, &ca_pem, &self.key_pem)
    }

    /// Its own certificate, and after it those of the CAs above it and of other trusted ones.
    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, PkiError> {
        let all = [self.chain_pem(), self.ca_pem()].concat();
        parse_authorities(all.as_bytes()).map_err(PkiError::Authority)
    }

    /// Checks that the authority signed this certificate, whether it has expired or not.
    fn check_signed(
        &self,
        identity: &Identity,
        certificate: &CertificateDer<'_>,
    ) -> Result<(), PkiError> {
        let foreign = |reason: String| PkiError::Foreign {
            identity: identity.clone(),
            reason,
        };
        if identity.cluster() != self.cluster {
            return Err(foreign("it is of another cluster".to_owned()));
        }
        let roots = self.certificates()?;
        roots_of(&roots).map_err(PkiError::Authority)?;
        let since_epoch = Validity::of(certificate)?
            .not_before
            .duration_since(SystemTime::UNIX_EPOCH);
        let first_moment = UnixTime::since_unix_epoch(since_epoch.unwrap_or_default());
        Trusted::Undated(&roots)
            .verify(certificate, &[], Side::Client, first_moment)
            .map(drop)
            .map_err(|error| foreign(error.to_string()))
    }
}

/// The first certificate of the [chain](crate::pem::chain) in a text, as for [`Authority::renew`].
///
/// # Errors
///
/// If there is none.
pub fn read_certificate(pem: &str) -> Result<CertificateDer<'static>, PkiError> {
    let all = crate::pem::chain(pem.as_bytes());
    all.map(|mut all| all.swap_remove(0)).map_err(unreadable)
}

pub(super) fn parse<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, PkiError> {
    let parsed = X509Certificate::from_der(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(unreadable)
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> PkiError {
    PkiError::Unreadable {
        reason: error.to_string(),
    }
}

/// Copies the subject alternative names of a certificate.
pub(super) fn names_of(
    parsed: &X509Certificate<'_>,
) -> impl Iterator<Item = Result<SanType, PkiError>> + use<> {
    let names = match parsed.subject_alternative_name() {
        Ok(Some(names)) => names.value.general_names.iter().map(same_name).collect(),
        Ok(None) => Vec::new(),
        Err(error) => vec![Err(unreadable(error))],
    };
    names.into_iter()
}

/// Copies a name of the old certificate.
fn same_name(name: &GeneralName<'_>) -> Result<SanType, PkiError> {
    if let GeneralName::DNSName(name) = name {
        return Ok(SanType::DnsName(ia5(name)?));
    }
    if let GeneralName::URI(name) = name {
        return Ok(SanType::URI(ia5(name)?));
    }
    if let GeneralName::RFC822Name(name) = name {
        return Ok(SanType::Rfc822Name(ia5(name)?));
    }
    if let GeneralName::IPAddress(octets) = name {
        let v4 = <[u8; 4]>::try_from(*octets).map(IpAddr::from);
        let address = v4.or_else(|_| <[u8; 16]>::try_from(*octets).map(IpAddr::from));
        return address.map(SanType::IpAddress).map_err(unreadable);
    }
    Err(unreadable(format!(
        "a name of a kind that cannot be renewed: {name}"
    )))
}

/// A random serial number, which no other certificate has.
fn random_serial() -> SerialNumber {
    SerialNumber::from_slice(&rand::random::<[u8; 16]>())
}
