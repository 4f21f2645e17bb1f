//! The URLs in etcd's flags.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use kvd_api::etcd::URL_BYTES_MAX;
use kvd_api::names::check_address;

use super::given::Given;
use crate::exit::Failure;

#[derive(Clone)]
pub(super) struct Url {
    pub(super) text: String,
    pub(super) is_tls: bool,
    /// An IPv6 address has its brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl Url {
    /// The URLs of a flag, or else its default.
    pub(super) fn all(
        given: &Given,
        flag: &str,
        default: Option<&str>,
    ) -> Result<Vec<Url>, Failure> {
        let mut texts = given.list(flag);
        texts.extend(default.filter(|_| texts.is_empty()).map(str::to_owned));
        let wrong = |text| {
            given.wrong(
                flag,
                format!("has {text:?}; kvd takes http://HOST:PORT and https://HOST:PORT"),
            )
        };
        texts
            .iter()
            .map(|text| Url::parse(text).ok_or_else(|| wrong(text)))
            .collect()
    }

    pub(super) fn parse(text: &str) -> Option<Url> {
        let (scheme, address) = text
            .split_once("://")
            .filter(|_| text.len() <= URL_BYTES_MAX)?;
        let (host, port) = address.rsplit_once(':')?;
        // The port may be 0.
        check_address(&format!("{host}:1")).ok()?;
        let is_tls = scheme.eq_ignore_ascii_case("https");
        (is_tls || scheme.eq_ignore_ascii_case("http")).then_some(Url {
            text: text.to_owned(),
            is_tls,
            host: host.to_owned(),
            port: port.parse().ok()?,
        })
    }

    pub(super) fn ip(&self) -> Option<IpAddr> {
        match self.host.as_str() {
            "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
            host => host.trim_matches(['[', ']']).parse().ok(),
        }
    }

    /// The `HOST:PORT` to dial.
    pub(super) fn address(&self) -> String {
        match self.ip() {
            Some(ip) if ip.is_unspecified() => format!("localhost:{}", self.port),
            _ => format!("{}:{}", self.host, self.port),
        }
    }

    /// The address to listen on. `0.0.0.0` means both families.
    pub(super) fn listen(&self, given: &Given, flag: &str) -> Result<SocketAddr, Failure> {
        match self.ip() {
            Some(ip) if ip.is_unspecified() => Ok((Ipv6Addr::UNSPECIFIED, self.port).into()),
            Some(ip) => Ok((ip, self.port).into()),
            None => Err(given.wrong(
                flag,
                format!("has {}, but needs an IP address or localhost", self.text),
            )),
        }
    }
}

pub(super) fn texts(urls: &[Url]) -> Vec<String> {
    let mut texts: Vec<_> = urls.iter().map(|it| it.text.clone()).collect();
    texts.sort();
    texts.dedup();
    texts
}
