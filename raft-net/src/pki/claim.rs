//! Credentials of a node whose certificate has no ids.

use std::path::Path;

use rustls_pki_types::CertificateDer;

use super::{AUTHORITY_DAYS, PkiError, Validity, certificate_params, key, own_names};
use crate::access::check_permissions;
use crate::chain::lacks_purpose;
use crate::credentials::{key_for, malformed, parse_authorities, parse_chain, read};
use crate::named::{cluster_name, needs_claim};
use crate::{Access, CredentialError, Credentials, Identity};

impl Credentials {
    /// Reads the files of a CA, of a certificate with the URI name `kvd://CLUSTER/node`, and of
    /// its key, to be used as `node`. The certificate must be valid for the DNS names `node.kvd`
    /// and `NAME.node.kvd`.
    ///
    /// # Errors
    ///
    /// Any [`CredentialError`].
    pub fn load_as(
        node: &Identity,
        cluster: &str,
        [ca, certificate, key]: [&Path; 3],
        access: Access,
    ) -> Result<Credentials, CredentialError> {
        let authorities = parse_authorities(&read(ca)?)?;
        let mut chain = parse_chain(&read(certificate)?)?;
        if !needs_claim(&chain[0]) || cluster_name(&chain[0]).as_deref() != Some(cluster) {
            return Err(malformed(
                "certificate",
                format!(
                    "a node of the cluster named {cluster} needs the URI name kvd://{cluster}/node"
                ),
            ));
        }
        if lacks_purpose(&chain[0]) {
            return Err(malformed(
                "certificate",
                "it needs the usages serverAuth and clientAuth",
            ));
        }
        check_permissions(key, access)?;
        let key = key_for(&chain, &read(key)?)?;
        chain.push(claim(node).map_err(|error| malformed("certificate", error))?);
        Credentials::of(authorities, chain, key)
    }
}

/// Only the identity in a claim is read, so its key is thrown away.
fn claim(node: &Identity) -> Result<CertificateDer<'static>, PkiError> {
    let params = certificate_params(node, own_names(node)?, Validity::days(AUTHORITY_DAYS));
    Ok(params.self_signed(&key::generate()?)?.into())
}

#[cfg(test)]
mod tests {
    use rcgen::SanType;

    use super::*;
    use crate::ClusterId;
    use crate::named::identity_of;
    use crate::pki::{Authority, ia5};

    fn node(cluster: u32, name: &str) -> Identity {
        Identity::Node {
            cluster: ClusterId(cluster),
            name: name.into(),
            id: 7,
        }
    }

    /// Credentials with this URI and the DNS names of n1, whose chain ends with a claim.
    fn claiming(uri: &str, claimed: &Identity) -> Result<Credentials, CredentialError> {
        let ca = Authority::create(ClusterId(1), "test", 9).unwrap();
        let mut names = own_names(&node(1, "n1")).unwrap();
        names[0] = SanType::URI(ia5(uri).unwrap());
        let key = key::generate().unwrap();
        let params = certificate_params(&node(1, "n1"), names, Validity::days(9));
        let chain = vec![
            crate::pki::read_certificate(&ca.issuer.sign(&params, &key).unwrap()).unwrap(),
            claim(claimed).unwrap(),
        ];
        let key = key_for(&chain, key.serialize_pem().as_bytes())?;
        Credentials::of(parse_authorities(ca.ca_pem().as_bytes())?, chain, key)
    }

    #[test]
    fn only_a_node_claims_and_only_a_node_of_its_name() {
        let own = claiming("kvd://prod/node", &node(1, "n1")).unwrap();
        assert_eq!(own.identity(), &node(1, "n1"));
        assert!(identity_of(&own.issued_chain()).is_err());
        assert!(claiming("kvd://prod/node", &node(1, "n2")).is_err());
        assert!(
            claiming(
                "kvd://prod/node",
                &"kvd://00000001/admin/n1".parse().unwrap()
            )
            .is_err()
        );
        let client = claiming("kvd://prod/client/app", &node(1, "n1")).unwrap();
        assert_eq!(client.identity().role(), "client");
    }

    #[test]
    fn other_names_and_ids_are_other_clusters() {
        let own = claiming("kvd://prod/node", &node(1, "n1"))
            .unwrap()
            .with_newcomers();
        for (uri, cluster, expected) in [
            ("kvd://prod/node", 1, [true, true]),
            ("kvd://prod/node", 0, [false, true]),
            ("kvd://prod/node", 2, [false, false]),
            ("kvd://test/node", 1, [false, false]),
            ("kvd://test/node", 0, [false, false]),
            ("kvd://prod/admin/ops", 1, [true, true]),
            ("kvd://test/admin/ops", 1, [false, false]),
            ("kvd://00000000/admin/ops", 1, [false, false]),
        ] {
            let other = claiming(uri, &node(cluster, "n1")).unwrap();
            let rules = [Credentials::shares_cluster, Credentials::shares_questions];
            let found = rules.map(|rule| rule(&own, other.identity(), other.certificate()));
            assert_eq!(found, expected, "{uri} of {cluster}");
        }
    }
}
