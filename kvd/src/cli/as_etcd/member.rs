//! The name and the addresses of this member, and the others that it starts with.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

use kvd_api::names::NAME_BYTES_MAX;

use super::directory::Directory;
use super::given::Given;
use super::url::{self, Url};
use crate::exit::Failure;

const LIST: &str = "initial-cluster";
const DEFAULT_URL: &str = "http://localhost:2380";

pub(super) struct Member {
    /// kvd's name for the node. It lasts as long as the data.
    pub(super) node: String,
    pub(super) listen: SocketAddr,
    pub(super) has_tls: bool,
    /// The names and addresses that a newcomer begins with, its own among them.
    pub(super) listed: BTreeMap<String, String>,
    pub(super) may_found: bool,
    pub(super) urls: Vec<String>,
}

impl Member {
    pub(super) fn of(given: &Given, dir: &Directory) -> Result<Member, Failure> {
        let flag = "listen-peer-urls";
        let listened = Url::all(given, flag, Some(DEFAULT_URL))?;
        let listen = with_port(used(&listened).listen(given, flag)?)?;
        let urls = Url::all(given, "initial-advertise-peer-urls", Some(DEFAULT_URL))?;
        let (name, entries) = entries(given, dir);
        let (mut node, mut listed) = (node_name(&name), addresses(given, &name, &entries)?);
        let state = given.one_of("initial-cluster-state", &["new", "existing"])?;
        let may_found = state != Some("existing") || dir.etcd.is_some();
        if listed.len() <= 1 {
            if !may_found && dir.owner.is_none() {
                return Err(given.wrong("initial-cluster-state", "is `existing`, but the directory has no data, and no other member is listed").in_file(&dir.path));
            }
            node = dir.owner.clone().unwrap_or(node);
            let mut own = used(&urls).clone();
            own.port = if own.port == 0 {
                listen.port()
            } else {
                own.port
            };
            listed = [(node.clone(), own.address())].into();
        }
        Ok(Member {
            node,
            listen,
            listed,
            may_found,
            has_tls: listened.iter().any(|it| it.is_tls),
            urls: url::texts(&urls),
        })
    }
}

fn with_port(mut listen: SocketAddr) -> Result<SocketAddr, Failure> {
    if listen.port() == 0 {
        let free = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|it| it.local_addr());
        listen.set_port(
            free.map_err(|error| Failure::start("a port for peers", &error))?
                .port(),
        );
    }
    Ok(listen)
}

/// A node has one address for its peers.
fn used(urls: &[Url]) -> &Url {
    let is_outer = |url: &&Url| !url.ip().is_some_and(|it| it.is_loopback());
    urls.iter().find(is_outer).unwrap_or(&urls[0])
}

/// The name of this member and the entries that it starts with. Data goes before the flags.
fn entries(given: &Given, dir: &Directory) -> (String, Vec<String>) {
    let (name, entries) = (given.name().to_owned(), given.list(LIST));
    match dir.etcd.as_ref().map(|it| &it.founders) {
        Some(Some(restored)) => (restored.own.clone(), restored.entries.clone()),
        Some(None) => {
            if entries.len() > 1 {
                tracing::warn!("--{LIST} is not used: the data of etcd is that of a single member");
            }
            (name, Vec::new())
        }
        None if dir.has_data || entries == [format!("default={DEFAULT_URL}")] => (name, Vec::new()),
        None => (name, entries),
    }
}

/// The address of each entry, by kvd's name for it.
fn addresses(
    given: &Given,
    own: &str,
    entries: &[String],
) -> Result<BTreeMap<String, String>, Failure> {
    let mut urls = BTreeMap::<&str, Vec<Url>>::new();
    for entry in entries {
        let parsed = entry
            .split_once('=')
            .and_then(|(name, url)| Some((name, Url::parse(url)?)));
        let (name, url) = parsed.ok_or_else(|| {
            given.wrong(
                LIST,
                format!("has {entry:?}, which is not NAME=http[s]://HOST:PORT"),
            )
        })?;
        urls.entry(name).or_default().push(url);
    }
    if !urls.is_empty() && !urls.contains_key(own) {
        return Err(given.wrong(LIST, format!("does not list this member, {own:?}")));
    }
    let mut addresses = BTreeMap::new();
    // `member add` prints no name for the members that have not started.
    for (name, urls) in urls.iter().filter(|(name, _)| !name.is_empty()) {
        if addresses
            .insert(node_name(name), used(urls).address())
            .is_some()
        {
            return Err(given.wrong(LIST, format!("has {name:?} and a name with the same first {NAME_BYTES_MAX} letters and digits")));
        }
    }
    Ok(addresses)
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
