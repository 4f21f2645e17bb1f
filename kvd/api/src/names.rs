//! Checks the names of nodes, clients and clusters, and the form of addresses.

use std::net::Ipv6Addr;

use crate::auth::Credential;

/// The longest name, in bytes. The name of a node is one label of the DNS name `NAME.node.kvd` in
/// its certificate.
pub const NAME_BYTES_MAX: usize = 63;

/// The longest name of a client, in bytes.
const CLIENT_NAME_BYTES_MAX: usize = 64;

/// Checks a name: lower-case letters, digits and inner dashes, at most [`NAME_BYTES_MAX`] bytes.
///
/// # Errors
/// What is wrong, as a sentence without its subject: "is empty".
pub fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("is empty".to_owned());
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("is longer than {NAME_BYTES_MAX} bytes"));
    }
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if let Some(bad) = name.chars().find(|c| !allowed(*c)) {
        return Err(format!(
            "has `{}`; names are lower-case letters, digits and dashes",
            bad.escape_debug()
        ));
    }
    if name.starts_with('-') || name.ends_with('-') {
        return Err("begins or ends with a dash".to_owned());
    }
    Ok(())
}

/// Checks that a text has the form of a client's name or of a serial number. Names from other
/// authorities may have colons, as those of Kubernetes do.
///
/// # Errors
/// A sentence that says so.
pub fn check_client_or_serial(who: &str) -> Result<(), String> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-_.@:".contains(c);
    let is_in_serial = |c: char| c.is_ascii_hexdigit() || c == ':';
    let is_name = (1..=CLIENT_NAME_BYTES_MAX).contains(&who.len()) && who.chars().all(is_in_name);
    let is_serial = who.contains(':') && who.chars().all(is_in_serial);
    if is_name || is_serial {
        Ok(())
    } else {
        Err(format!(
            "`{}` is neither the name of a client nor a serial number",
            who.escape_debug()
        ))
    }
}

/// Whether two entries of a deny list are the same name, or spellings of one serial number.
///
/// Names such as `ada` and `Ada` consist of hexadecimal digits too, and are different clients. So
/// one of the spellings must have a colon, or more digits than a word has.
#[must_use]
pub fn is_same_client(one: &str, other: &str) -> bool {
    let is_hexadecimal = |text: &str| text.chars().all(|c| c.is_ascii_hexdigit() || c == ':');
    let is_no_word = |text: &str| text.contains(':') || text.len() >= 16;
    let are_serials =
        is_hexadecimal(one) && is_hexadecimal(other) && (is_no_word(one) || is_no_word(other));
    one == other || are_serials && Credential::of_serial(one) == Credential::of_serial(other)
}

/// Whether a node gives this name to a caller without a certificate: on the admin socket, or inside
/// its process. Such a name cannot be revoked, so no certificate should have it.
#[must_use]
pub fn is_reserved_name(name: &str) -> bool {
    let uid = name.strip_prefix("uid-");
    uid.is_some_and(|uid| uid.parse::<u32>().is_ok())
        || matches!(name, "embedded" | "etcd listener")
}

/// Whether a text looks like the name of a file with a certificate or a key.
#[must_use]
pub fn is_certificate_file_name(text: &str) -> bool {
    let endings = ["pem", "key", "crt", "cer", "cert", "der", "p12", "pfx"];
    let ending = text.rsplit_once('.').map_or("", |(_, ending)| ending);
    text.contains('/') || endings.iter().any(|it| it.eq_ignore_ascii_case(ending))
}

/// Checks `HOST:PORT`, where HOST is a name, an IPv4 address or an IPv6 address in brackets. Host
/// names are not resolved: an address is a hint, and its name may be created later.
///
/// # Errors
/// What is wrong, as a sentence without its subject: "has no port; expected HOST:PORT".
pub fn check_address(address: &str) -> Result<(), String> {
    if address.contains("://") {
        return Err("is a URL; expected HOST:PORT".to_owned());
    }
    if address.contains(char::is_whitespace) {
        return Err("has a space; commas separate addresses".to_owned());
    }
    if let Some(right) = bracketed(address) {
        return Err(format!(
            "has an IPv6 address without brackets: write {right}"
        ));
    }
    let Some((host, port)) = address.rsplit_once(':') else {
        return Err("has no port; expected HOST:PORT".to_owned());
    };
    match port.parse::<u16>() {
        Ok(0) | Err(_) => return Err(format!("has no usable port (`{port}`)")),
        Ok(_) => {}
    }
    let fault = "is not HOST:PORT (an IPv6 address stands in brackets)";
    if let Some(inner) = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')) {
        return inner
            .parse::<Ipv6Addr>()
            .map(|_| ())
            .map_err(|_| fault.to_owned());
    }
    let allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.' || c == '_';
    if host.is_empty() || !host.chars().all(allowed) {
        return Err(fault.to_owned());
    }
    Ok(())
}

/// Adds the missing brackets to an IPv6 address. If the last group may also be a port, the result
/// shows both readings.
///
/// ```
/// use kvd_api::names::bracketed;
///
/// let both = Some("[fd00::5]:7400 (or [fd00::5:7400]:PORT)".to_owned());
/// assert_eq!(bracketed("fd00::5:7400"), both);
/// assert_eq!(bracketed("fd00::5").as_deref(), Some("[fd00::5]:PORT"));
/// assert_eq!(bracketed("[fd00::5]:7400"), None);
/// ```
#[must_use]
pub fn bracketed(address: &str) -> Option<String> {
    let whole = address.parse::<Ipv6Addr>().is_ok();
    match (before_port(address), whole) {
        (Some((host, port)), false) => Some(format!("[{host}]:{port}")),
        (Some((host, port)), true) => Some(format!("[{host}]:{port} (or [{address}]:PORT)")),
        (None, true) => Some(format!("[{address}]:PORT")),
        (None, false) => None,
    }
}

/// Splits an IPv6 address without brackets from the port that seems to follow it.
pub fn before_port(address: &str) -> Option<(Ipv6Addr, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    Some((host.parse().ok()?, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_address_without_brackets_is_refused_with_the_right_form() {
        for (address, right) in [
            (
                "fd00::5:7400",
                "write [fd00::5]:7400 (or [fd00::5:7400]:PORT)",
            ),
            ("::1:7400", "write [::1]:7400 (or [::1:7400]:PORT)"),
            ("1:2:3:4:5:6:7:8:7400", "write [1:2:3:4:5:6:7:8]:7400"),
            ("fd00::5", "write [fd00::5]:PORT"),
        ] {
            let why = check_address(address).unwrap_err();
            assert!(why.ends_with(right), "{address} {why}");
        }
    }

    #[test]
    fn names_are_dns_labels() {
        for good in ["n1", "node-7", "a"] {
            assert_eq!(check_name(good), Ok(()));
        }
        for bad in [
            "",
            "-n",
            "n-",
            "N1",
            "n.1",
            "n/1",
            "caf\u{e9}",
            &"x".repeat(64),
        ] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for good in [
            "10.0.0.1:7400",
            "node-1.example.org:1",
            "[::1]:7400",
            "localhost:65535",
        ] {
            assert_eq!(check_address(good), Ok(()));
        }
        for bad in [
            "10.0.0.1", ":7400", "h:0", "h:65536", "h:", "::1:7400", "[::g]:1", "a b:1",
        ] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
    }
}
