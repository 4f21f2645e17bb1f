//! The name and the addresses of this member.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use kvd_api::names::NAME_BYTES_MAX;

use super::directory::Directory;
use super::given::Given;
use super::url::{self, Url};
use crate::exit::Failure;

const DEFAULT_URL: &str = "http://localhost:2380";

pub(super) struct Member {
    /// kvd's name for the node. It lasts as long as the data.
    pub(super) node: String,
    pub(super) listen: SocketAddr,
    pub(super) address: String,
    pub(super) urls: Vec<String>,
}

impl Member {
    pub(super) fn of(given: &Given, dir: &Directory) -> Result<Member, Failure> {
        check_cluster(given, dir)?;
        let flag = "listen-peer-urls";
        let mut listen = used(&Url::all(given, flag, Some(DEFAULT_URL))?).listen(given, flag)?;
        if listen.port() == 0 {
            let free = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|it| it.local_addr());
            listen.set_port(
                free.map_err(|error| Failure::start("a port for peers", &error))?
                    .port(),
            );
        }
        let urls = Url::all(given, "initial-advertise-peer-urls", Some(DEFAULT_URL))?;
        let url = used(&urls);
        let host = match url.ip() {
            Some(ip) if ip.is_unspecified() => "localhost",
            _ => &url.host,
        };
        let port = if url.port == 0 {
            listen.port()
        } else {
            url.port
        };
        Ok(Member {
            node: dir.owner.clone().unwrap_or_else(|| node_name(given.name())),
            listen,
            address: format!("{host}:{port}"),
            urls: url::texts(&urls),
        })
    }
}

/// A node has one address for its peers.
fn used(urls: &[Url]) -> &Url {
    let is_outer = |url: &&Url| !url.ip().is_some_and(|it| it.is_loopback());
    urls.iter().find(is_outer).unwrap_or(&urls[0])
}

fn check_cluster(given: &Given, dir: &Directory) -> Result<(), Failure> {
    let state = given.one_of("initial-cluster-state", &["new", "existing"])?;
    if dir.has_etcd && given.list("initial-cluster").len() > 1 {
        tracing::warn!(
            "--initial-cluster is not used: the data of etcd decides who the members are"
        );
    }
    if dir.owner.is_some() || dir.has_etcd {
        return Ok(());
    }
    let (name, entries) = (given.name(), given.list("initial-cluster"));
    let mut names = Vec::from_iter(entries.iter().filter_map(|it| it.split('=').next()));
    names.dedup();
    if names.len() > 1 {
        return Err(given
            .wrong(
                "initial-cluster",
                "lists several members, but `kvd etcd` starts only a single one",
            )
            .with_help("docs/guides/containers.md starts a cluster"));
    }
    if state == Some("existing") {
        return Err(given
            .wrong(
                "initial-cluster-state",
                "is `existing`, but the directory has no data",
            )
            .in_file(&dir.path));
    }
    match names.iter().all(|it| *it == name) || entries == [format!("default={DEFAULT_URL}")] {
        true => Ok(()),
        false => Err(given.wrong(
            "initial-cluster",
            format!("does not list this member, {name:?}"),
        )),
    }
}

/// The nearest name that kvd allows.
fn node_name(given: &str) -> String {
    let letter = |it: char| {
        if it.is_ascii_alphanumeric() {
            it.to_ascii_lowercase()
        } else {
            '-'
        }
    };
    match String::from_iter(given.chars().take(NAME_BYTES_MAX).map(letter)).trim_matches('-') {
        "" => "default".to_owned(),
        name => name.to_owned(),
    }
}
