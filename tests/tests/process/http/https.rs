//! Tests the HTTP endpoint beyond loopback: TLS, and the certificates that it accepts.

mod probes;

use std::net::{Ipv4Addr, SocketAddr};

use kvd_client::durable_file;
use kvd_tests::{Cluster, Https, Presented, eventually, free_port, http_request};
use raft_net::pki::{Authority, Validity, read_certificate};

/// Connections that a node serves at once in these tests.
const CLIENTS: usize = 2;

/// One node whose endpoint listens on all addresses.
fn node() -> (Cluster, SocketAddr) {
    first_node_of(1)
}

/// A cluster whose first node has such an endpoint.
fn first_node_of(nodes: usize) -> (Cluster, SocketAddr) {
    let mut cluster = Cluster::builder().nodes(nodes).build();
    let port = free_port();
    let listen = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).to_string();
    let node = &mut cluster.nodes[0];
    node.stop();
    node.configure(&[
        ("http", "listen", listen.into()),
        (
            "limits",
            "http_clients",
            toml::Value::Integer(CLIENTS as i64),
        ),
    ]);
    node.start();
    (cluster, (Ipv4Addr::LOCALHOST, port).into())
}

/// Everything that a client needs to ask the node.
struct Client {
    to: SocketAddr,
    ca: String,
    cert: String,
    key: String,
}

impl Client {
    fn new(cluster: &Cluster, to: SocketAddr, authority: &Authority, name: &str) -> Client {
        let issued = authority.issue_client(name, 9).expect("a certificate");
        Client {
            to,
            ca: cluster.authority().ca_pem().to_owned(),
            cert: issued.cert_pem,
            key: issued.key_pem,
        }
    }

    fn connect(&self) -> Option<Https> {
        let (cert, key) = (&*self.cert, &*self.key);
        Https::connect(self.to, &self.ca, Presented::Pem { cert, key }).ok()
    }

    /// Status and body; `None` if the connection is refused.
    fn ask(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Option<(u16, String)> {
        let answer = self.connect()?.last_request(method, path, headers, b"red");
        answer.ok().map(|answer| (answer.code, answer.text()))
    }
}

#[test]
fn only_client_certificates_of_the_cluster_are_served() {
    let (cluster, to) = node();
    let authority = cluster.authority();
    let good = Client::new(&cluster, to, &authority, "prometheus");
    eventually("a write over TLS", || {
        good.ask("PUT", "/set/color", &[])
            .is_some_and(|(code, _)| code == 200)
    });
    assert_eq!(
        good.ask("GET", "/get/color", &[]),
        Some((200, "red".into()))
    );
    let metrics = good.ask("GET", "/metrics", &[]).expect("an answer").1;
    assert!(metrics.contains("kvd_raft_term"), "{metrics}");
    // A browser with this certificate would send the request of any page.
    let page = good.ask("PUT", "/set/color", &[("Origin", "https://example.org")]);
    assert_eq!(page.map(|(code, _)| code), Some(403));

    let foreign = Authority::create(cluster.id, "foreign", 1).expect("an authority");
    let foreign = Client::new(&cluster, to, &foreign, "prometheus");
    assert_eq!(foreign.ask("GET", "/version", &[]), None);
    assert!(http_request(to, "GET", "/version", &[], b"").is_err());
    let tls = cluster.nodes[0].dir.join("tls");
    let read = |name: &str| std::fs::read_to_string(tls.join(name)).expect("a node has it");
    let node = Client {
        cert: read("node.pem"),
        key: read("node.key"),
        ..good
    };
    let (code, why) = node.ask("GET", "/version", &[]).expect("an answer");
    assert_eq!(code, 403, "{why}");
}

#[test]
fn denied_clients_are_refused_and_renewed_certificates_are_used() {
    let (cluster, to) = node();
    let authority = cluster.authority();
    let [denied, good] = ["mallory", "good"].map(|it| Client::new(&cluster, to, &authority, it));
    let is_served =
        |client: &Client| client.ask("GET", "/version", &[]).map(|it| it.0) == Some(200);
    eventually("the node to serve", || is_served(&denied));

    let mut open = denied.connect().expect("a connection");
    let first = open.status_line("/version").expect("an answer");
    assert!(first.contains("200"), "{first}");
    let tls = cluster.nodes[0].dir.join("tls");
    durable_file::replace(&tls.join("deny"), b"mallory\n", 0o644).expect("the test owns it");
    eventually("the client to be refused", || !is_served(&denied));
    // Its old connection has no rights either.
    let later = open.status_line("/version").unwrap_or_default();
    assert!(!later.contains("200"), "{later}");
    drop(open);
    assert!(is_served(&good));

    let shown = || {
        let mut connection = good.connect()?;
        connection.status_line("/version").ok()?;
        Some(connection.certificate())
    };
    let before = shown().expect("served");
    let file = tls.join("node.pem");
    let present = std::fs::read_to_string(&file).expect("a certificate");
    let present = read_certificate(&present).expect("a certificate");
    let renewed = authority.renew(&present, Validity::days(30));
    let renewed = renewed.expect("the authority signed it before");
    durable_file::replace(&file, renewed.as_bytes(), 0o644).expect("the test owns it");
    eventually("the renewed certificate", || {
        shown().is_some_and(|shown| shown != before)
    });
}

#[test]
fn open_watch_ends_when_its_certificate_is_revoked() {
    let (cluster, to) = node();
    let client = Client::new(&cluster, to, &cluster.authority(), "mallory");
    let code = || client.ask("GET", "/get/secret", &[]).map(|it| it.0);
    eventually("the node to serve", || code() == Some(404));
    let mut watch = client.connect().expect("a connection");
    let first = watch.status_line("/watch/secret").expect("an answer");
    assert!(first.contains("200"), "{first}");
    cluster.kvctl_line("cert revoke mallory --yes").ok();
    cluster.kvctl_line("set secret hunter2").ok();
    let read = watch.read_until("\n\n").expect("an event");
    assert!(
        read.contains("event: end") && !read.contains("hunter2"),
        "{read}"
    );
}
