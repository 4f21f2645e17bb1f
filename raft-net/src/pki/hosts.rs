//! The hosts in the certificate of a node: DNS names and IP addresses that other programs verify.
//!
//! kvd itself verifies only the names below `node.kvd`. A host is never such a name, so it cannot
//! make a node pass for another one.

use std::net::IpAddr;

use rcgen::SanType;
use rustls_pki_types::DnsName;

use super::{PkiError, ia5};
use crate::identity::{IdentityError, is_node_dns_name};

/// Checks a host, and returns it as a certificate holds it: in lower case, without brackets and
/// without a final dot.
///
/// ```
/// use raft_net::pki::host_name;
///
/// assert_eq!(host_name("DB.example.org.").unwrap(), "db.example.org");
/// assert_eq!(host_name("[fd00:0::5]").unwrap(), "fd00::5");
/// assert!(host_name("n2.node.kvd").is_err());
/// ```
///
/// # Errors
///
/// If the text is neither a DNS name nor the IP address of a machine, if it has a wildcard, or if
/// it is a name by which kvd recognises nodes.
pub fn host_name(text: &str) -> Result<String, IdentityError> {
    let wrong = |expected| Err(IdentityError::new(text, expected));
    let in_brackets = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    if let Ok(address) = in_brackets.unwrap_or(text).parse::<IpAddr>() {
        return if address.is_unspecified() {
            wrong("an address that a client can dial")
        } else {
            Ok(address.to_string())
        };
    }
    if DnsName::try_from(text).is_err() {
        return wrong("a DNS name or an IP address (without a port or a wildcard)");
    }
    let name = text.trim_end_matches('.').to_ascii_lowercase();
    if is_node_dns_name(&name) {
        wrong("a host: names that end in node.kvd identify the nodes")
    } else {
        Ok(name)
    }
}

/// The entry of a certificate for a host.
pub(super) fn host_entry(text: &str) -> Result<SanType, PkiError> {
    let host = host_name(text)?;
    Ok(match host.parse() {
        Ok(address) => SanType::IpAddress(address),
        Err(_) => SanType::DnsName(ia5(&host)?),
    })
}

/// The host in an entry of a certificate, if the entry is one.
pub(super) fn host_of(entry: &SanType) -> Option<String> {
    if let SanType::IpAddress(address) = entry {
        return Some(address.to_string());
    }
    let SanType::DnsName(name) = entry else {
        return None;
    };
    (!is_node_dns_name(name.as_str())).then(|| name.to_string())
}
