//! The URL that a node publishes for clients of the etcd API.

use std::net::SocketAddr;

use crate::config::EtcdConfig;

/// The URL of a listener that is bound to `address`. Clients dial it, so a wildcard is replaced by
/// the host of the member's address.
pub(super) fn client_url(config: &EtcdConfig, address: SocketAddr, member: Option<&str>) -> String {
    if let Some(url) = &config.advertise {
        return url.clone();
    }
    let has_own_tls =
        config.certificate.is_some() || config.client_ca.is_some() || config.allow_without_cert;
    let scheme = if config.allow_without_tls || config.allows_plain() && !has_own_tls {
        "http"
    } else {
        "https"
    };
    match member.and_then(|it| it.rsplit_once(':')) {
        Some((host, _)) if address.ip().is_unspecified() => {
            format!("{scheme}://{host}:{}", address.port())
        }
        _ => format!("{scheme}://{address}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_names_a_host_that_clients_can_dial() {
        for (listen, member, url) in [
            ("127.0.0.1:2379", "a.example:7400", "http://127.0.0.1:2379"),
            ("10.0.0.1:2379", "a.example:7400", "https://10.0.0.1:2379"),
            ("0.0.0.0:2379", "a.example:7400", "https://a.example:2379"),
            ("[::]:2379", "[fd00::5]:7400", "https://[fd00::5]:2379"),
        ] {
            let config = EtcdConfig::new(listen.parse().unwrap());
            assert_eq!(client_url(&config, config.listen, Some(member)), url);
        }
    }
}
