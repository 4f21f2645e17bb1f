//! Tests who gets through to the etcd API: the port, TLS and the limits.

mod foreign;

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kvd_etcd_proto::{Method, PutRequest, PutResponse};
use kvd_tests::{
    Cluster, ClusterRef, EtcdAccess, HttpAnswer, Https, PATIENCE, Presented, SharedCluster,
    eventually, http_request, open_runtime, retry_for, wait_for,
};
use raft_net::Identity;
use raft_net::pki::{Authority, IssuedCertificate, Validity, read_certificate};

const PUT: (&str, &str) = ("/v3/kv/put", r#"{"key":"YQ==","value":"Yg=="}"#);
const WATCH: (&str, &str) = ("/v3/watch", r#"{"create_request":{"key":"cXVpZXQ="}}"#);
/// Only administrators get one.
const SNAPSHOT: (&str, &str) = ("/v3/maintenance/snapshot", "{}");

/// One node that serves TLS, and plain callers who are no administrators.
fn on_loopback() -> Cluster {
    Cluster::builder().nodes(1).etcd(EtcdAccess::Tls).build()
}

/// As [`on_loopback`], for tests that leave the node as it is, and use names of their own.
fn shared_on_loopback() -> ClusterRef {
    static SHARED: SharedCluster = SharedCluster::new();
    SHARED.get(on_loopback)
}

/// A client of the first node, with TLS.
struct Client {
    to: SocketAddr,
    ca: String,
    own: Option<IssuedCertificate>,
}

impl Client {
    fn new(cluster: &Cluster, own: Option<IssuedCertificate>) -> Client {
        Client {
            to: cluster.nodes[0].etcd(),
            ca: cluster.authority().ca_pem().to_owned(),
            own,
        }
    }

    fn named(cluster: &Cluster, authority: &Authority, name: &str) -> Client {
        let issued = authority.issue_client(name, 9).expect("a certificate");
        Client::new(cluster, Some(issued))
    }

    fn connect(&self) -> Option<Https> {
        let presented = self
            .own
            .as_ref()
            .map_or(Presented::Nothing, |own| Presented::Pem {
                cert: &own.cert_pem,
                key: &own.key_pem,
            });
        Https::connect(self.to, &self.ca, presented).ok()
    }

    /// `None` if the connection is refused.
    fn ask(&self, method: &str, (path, body): (&str, &str)) -> Option<HttpAnswer> {
        let answer = self
            .connect()?
            .last_request(method, path, &[], body.as_bytes());
        answer.ok()
    }

    fn may_write(&self) -> bool {
        self.ask("POST", PUT).is_some_and(|it| it.code == 200)
    }

    fn is_admin(&self) -> bool {
        is_snapshot(&self.ask("POST", SNAPSHOT).expect("an answer"))
    }

    /// A connection that stays busy; `None` if it is refused.
    fn watch(&self) -> Option<Https> {
        let (path, body) = WATCH;
        let length = body.len();
        let head = format!("POST {path} HTTP/1.1\r\nHost: node.kvd\r\nContent-Length: {length}");
        let mut connection = self.connect()?;
        connection.send(&format!("{head}\r\n\r\n{body}")).ok()?;
        connection.read_until("\"created\"").ok()?;
        Some(connection)
    }

    /// The certificate that the node shows.
    fn shown(&self) -> Option<Vec<u8>> {
        let mut connection = self.connect()?;
        connection.status_line("/version").ok()?;
        Some(connection.certificate())
    }
}

fn is_snapshot(answer: &HttpAnswer) -> bool {
    let text = answer.text();
    assert!(
        text.contains("\"blob\"") || text.contains("permission denied"),
        "{text}"
    );
    text.contains("\"blob\"")
}

fn post_plain(to: SocketAddr, (path, body): (&str, &str)) -> HttpAnswer {
    http_request(to, "POST", path, &[], body.as_bytes()).expect("an answer")
}

#[track_caller]
fn assert_closed(mut connection: Https) {
    let end = connection.read_until("never sent").expect_err("the end");
    assert_ne!(end.kind(), std::io::ErrorKind::WouldBlock, "it is open");
}

#[test]
fn a_busy_port_is_named_at_the_start() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let mut cluster = builder.not_started().build();
    let node = &mut cluster.nodes[0];
    let _taken = TcpListener::bind(node.etcd()).expect("a free port");
    let (_, line) = node.start_refused(&[]);
    let named = format!("etcd listener {}: Address already in use", node.etcd());
    assert!(line.contains(&named), "{line}");
}

#[test]
fn on_loopback_one_port_serves_each_caller_with_its_rights() {
    let mut cluster = on_loopback();
    let (to, authority) = (cluster.nodes[0].etcd(), cluster.authority());
    eventually("a plain write", || post_plain(to, PUT).code == 200);
    assert!(!is_snapshot(&post_plain(to, SNAPSHOT)));
    let client = Client::named(&cluster, &authority, "app");
    assert!(client.may_write() && !client.is_admin());
    let admin = authority.issue_admin("ops", 9).expect("a certificate");
    assert!(Client::new(&cluster, Some(admin)).is_admin());
    open_runtime().block_on(async {
        let put = PutRequest {
            key: "a".into(),
            ..PutRequest::default()
        };
        let client = cluster.etcd_client(0);
        let answer = client.call::<PutResponse>(Method::Put, put).await;
        answer.expect("gRPC with TLS");
    });

    let node = &mut cluster.nodes[0];
    node.stop();
    node.start_with(&["--etcd-anonymous-admin", "true"]);
    eventually("a write", || client.may_write());
    assert!(is_snapshot(&post_plain(to, SNAPSHOT)));
    assert!(!client.is_admin() && !Client::new(&cluster, None).may_write());
}

#[test]
fn beyond_loopback_the_api_needs_the_certificate_of_a_client() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let to = cluster.nodes[0].etcd();
    let everywhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, to.port())).to_string();
    cluster.nodes[0].start_with(&["--etcd-listen", &everywhere]);
    let (client, url) = (
        Client::named(&cluster, &cluster.authority(), "app"),
        format!("https://{to}"),
    );
    eventually("the published URL", || {
        let members = client.ask("POST", ("/v3/cluster/member/list", "{}"));
        members.is_some_and(|it| it.text().contains(&url))
    });
    let plain = post_plain(to, PUT);
    assert_eq!(
        (plain.code, &*plain.text()),
        (400, "this port requires TLS\n")
    );

    let anonymous = Client::new(&cluster, None);
    let code = |path| anonymous.ask("GET", (path, "")).expect("an answer").code;
    for path in ["/health", "/livez", "/readyz", "/version"] {
        eventually(path, || code(path) == 200);
    }
    assert!(code("/metrics") != 200 && !anonymous.may_write());
    let other = Authority::create(cluster.id, "other", 9).expect("an authority");
    assert!(Client::named(&cluster, &other, "app").shown().is_none());
    let node = cluster.authority().issue_node("n9", 9, 9, &[]);
    assert!(!Client::new(&cluster, Some(node.expect("a certificate"))).may_write());
    cluster.nodes[0].wait_logged("it is that of a node");
}

#[test]
fn an_open_connection_ends_when_its_certificate_is_revoked() {
    let cluster = shared_on_loopback();
    let authority = cluster.authority();
    let [denied, good] = ["mallory", "good"].map(|it| Client::named(&cluster, &authority, it));
    let open = wait_for("a watch", PATIENCE, || denied.watch());
    let mut stays = good.watch().expect("a watch");
    cluster.kvctl_line("cert revoke mallory --yes").ok();
    assert_closed(open);
    let refused = denied.ask("POST", PUT).expect("an answer");
    assert_eq!(refused.code, 401);
    assert!(
        refused.text().contains("certificate refused"),
        "{}",
        refused.text()
    );
    cluster.kvctl_line("set quiet no").ok();
    stays.read_until("\"events\"").expect("it is open");
}

#[test]
fn an_open_connection_ends_when_its_certificate_expires() {
    let cluster = shared_on_loopback();
    let (name, authority) = ("app".to_owned(), cluster.authority());
    let identity = Identity::Client {
        cluster: cluster.id,
        name,
    };
    // On a busy machine a certificate may end before it was used.
    let open = retry_for("a watch", || {
        let mut validity = Validity::days(1);
        validity.not_after = SystemTime::now() + Duration::from_secs(3);
        let issued = authority.issue(&identity, validity, &[]);
        Client::new(&cluster, Some(issued.expect("a certificate"))).watch()
    });
    assert_closed(open);
    cluster.nodes[0].wait_logged("it has expired");
}

#[test]
fn a_renewed_certificate_of_the_node_is_shown() {
    let cluster = on_loopback();
    let client = Client::new(&cluster, None);
    let file = cluster.nodes[0].certificate_file();
    cluster.set_validity(&file, Validity::days(40));
    let text = std::fs::read_to_string(file).expect("a certificate");
    let renewed = read_certificate(&text).expect("a certificate").to_vec();
    eventually("the renewed certificate", || {
        client.shown().as_ref() == Some(&renewed)
    });
}

#[test]
fn clients_with_tls_1_2_are_served() {
    let cluster = shared_on_loopback();
    let mut roots = rustls::RootCertStore::empty();
    let ca = read_certificate(&cluster.secret("ca.pem")).expect("a certificate");
    roots.add(ca).expect("an authority");
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS12])
        .expect("ring has TLS 1.2")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = raft_net::ANY_NODE_NAME.try_into().expect("a DNS name");
    let tls = rustls::ClientConnection::new(Arc::new(config), name).expect("a client");
    let socket = TcpStream::connect(cluster.nodes[0].etcd()).expect("it listens");
    let mut stream = rustls::StreamOwned::new(tls, socket);
    let request = b"GET /version HTTP/1.1\r\nHost: node.kvd\r\n\r\n";
    stream.write_all(request).expect("a handshake");
    let mut status = [0; 12];
    stream.read_exact(&mut status).expect("an answer");
    assert_eq!(&status, b"HTTP/1.1 200");
}

/// There are more of them than the lobby has seats.
#[test]
#[ignore = "slow"]
fn silent_connections_are_closed_and_keep_no_client_out() {
    let cluster = on_loopback();
    let client = Client::named(&cluster, &cluster.authority(), "app");
    let connect = |number: usize| {
        let mut stream = TcpStream::connect(client.to).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("a socket");
        // Every second one begins a handshake.
        stream.write_all(&[0x16][..number % 2]).expect("it is open");
        stream
    };
    let silent: Vec<TcpStream> = (0..100).map(connect).collect();
    eventually("a write", || client.may_write());
    for mut stream in silent {
        let end = stream.read(&mut [0]).map_err(|error| error.kind());
        assert!(
            matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)),
            "{end:?}"
        );
    }
}

#[test]
fn an_open_call_gets_an_answer_when_the_node_stops() {
    let mut cluster = on_loopback();
    let client = Client::named(&cluster, &cluster.authority(), "app");
    let mut watch = wait_for("a watch", PATIENCE, || client.watch());
    cluster.nodes[0].stop();
    watch.read_until("server stopped").expect("the reason");
}
