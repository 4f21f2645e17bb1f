//! Tests what a caller without a certificate gets, and that it takes nothing from others.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, SystemTime};

use kvd_client::durable_file;
use kvd_tests::{Cluster, HttpAnswer, Https, PATIENCE, Presented, eventually, wait_for};
use raft_net::pki::{Authority, Validity, read_certificate};

use super::{CLIENTS, Client, first_node_of, node};

/// Connections without a certificate that a node holds at once.
const SEATS: usize = 64;

/// The head of a write whose body never comes.
const ENDLESS_WRITE: &str = "PUT /set/a HTTP/1.1\r\nHost: node.kvd\r\nContent-Length: 9\r\n\r\n";

/// A caller without a certificate.
struct Stranger {
    to: SocketAddr,
    ca: String,
}

impl Stranger {
    fn new(cluster: &Cluster, to: SocketAddr) -> Stranger {
        let ca = cluster.authority().ca_pem().to_owned();
        let stranger = Stranger { to, ca };
        eventually("the node to be ready", || {
            stranger.ask("GET", "/readyz").code == 200
        });
        stranger
    }

    /// A connection that has sent this text.
    fn send(&self, text: &str) -> Https {
        wait_for("a handshake", PATIENCE, || {
            let mut connection = Https::connect(self.to, &self.ca, Presented::Nothing).ok()?;
            connection.send(text).ok().map(|()| connection)
        })
    }

    fn ask(&self, method: &str, path: &str) -> HttpAnswer {
        wait_for("an answer without a certificate", PATIENCE, || {
            self.send("").last_request(method, path, &[], b"").ok()
        })
    }

    fn get(&self, path: &str) -> (u16, String) {
        let answer = self.ask("GET", path);
        (answer.code, answer.text())
    }
}

fn client(cluster: &Cluster, to: SocketAddr) -> Client {
    Client::new(cluster, to, &cluster.authority(), "client")
}

/// The first answer that a client gets.
fn answer(client: &Client, method: &str, path: &str) -> (u16, String) {
    wait_for("an answer", PATIENCE, || client.ask(method, path, &[]))
}

/// Everything that an answer tells, except the time.
fn told(answer: &HttpAnswer) -> (Vec<String>, String) {
    let lines = answer.head.lines().filter(|it| !it.starts_with("date:"));
    (lines.map(str::to_owned).collect(), answer.text())
}

fn descriptors(cluster: &Cluster) -> usize {
    let pid = cluster.nodes[0].pid().expect("the node runs");
    let open = fs::read_dir(format!("/proc/{pid}/fd"));
    open.expect("the node runs").count()
}

#[test]
fn a_probe_gets_the_status_and_one_word() {
    let (mut cluster, to) = first_node_of(2);
    let stranger = Stranger::new(&cluster, to);
    for path in ["/livez", "/readyz", "/readyz?verbose"] {
        eventually(path, || stranger.get(path) == (200, "ok\n".into()));
        eventually("HEAD", || stranger.ask("HEAD", path).code == 200);
        assert_eq!(stranger.ask("HEAD", path).text(), "");
    }

    cluster.nodes[1].kill();
    let client = client(&cluster, to);
    eventually("the reasons, for a client", || {
        let (code, text) = answer(&client, "GET", "/readyz");
        code == 503 && text.contains("[-] ")
    });
    for path in ["/readyz", "/readyz?verbose"] {
        assert_eq!(stranger.get(path), (503, "unavailable\n".into()));
        assert_eq!(stranger.ask("HEAD", path).code, 503);
    }
    assert_eq!(stranger.get("/livez"), (200, "ok\n".into()));
}

#[test]
#[ignore = "slow"]
fn every_other_request_without_a_certificate_gets_the_same_403() {
    let (cluster, to) = node();
    let stranger = Stranger::new(&cluster, to);
    cluster.kvctl_line("set secret hunter2").ok();
    let refusal = stranger.ask("GET", "/no/such/path");
    assert_eq!(refusal.code, 403);
    let paths = "/ /get/secret /get/?prefix /history/secret /watch/secret /set/secret /del/secret \
                 /txn /lease /status /cluster /events /page.json /metrics /version /openapi.json \
                 /livez/ //livez /livez/../status /%6civez /readyz/x /status?/livez";
    for path in paths.split(' ') {
        for method in ["GET", "PUT", "POST", "DELETE", "OPTIONS"] {
            let answer = stranger.ask(method, path);
            assert_eq!(told(&answer), told(&refusal), "{method} {path}");
        }
        assert_eq!(stranger.ask("HEAD", path).code, 403, "{path}");
    }
    for path in ["/livez", "/readyz"] {
        assert_eq!(told(&stranger.ask("POST", path)), told(&refusal), "{path}");
    }
    let head = stranger.send(ENDLESS_WRITE).read_until("\r\n\r\n");
    let head = head.expect("an answer that does not wait for the body");
    assert!(head.starts_with("HTTP/1.1 403"), "{head}");
    let kept = answer(&client(&cluster, to), "GET", "/get/secret");
    assert_eq!(kept, (200, "hunter2".into()));
}

#[test]
fn a_bad_certificate_does_not_count_as_none() {
    let (cluster, to) = node();
    Stranger::new(&cluster, to);
    let foreign = Authority::create(cluster.id, "foreign", 1).expect("an authority");
    let foreign = Client::new(&cluster, to, &foreign, "client");
    assert_eq!(foreign.ask("GET", "/livez", &[]), None);

    let mut expired = client(&cluster, to);
    let past = Validity {
        not_after: SystemTime::now() - Duration::from_secs(60),
        ..Validity::days(1)
    };
    let present = read_certificate(&expired.cert).expect("a certificate");
    let renewed = cluster.authority().renew(&present, past);
    expired.cert = renewed.expect("the authority signed it before");
    assert_eq!(expired.ask("GET", "/livez", &[]), None);

    let denied = client(&cluster, to);
    let list = cluster.nodes[0].dir.join("tls/deny");
    durable_file::replace(&list, b"client\n", 0o644).expect("the test owns it");
    eventually("the client to be refused", || {
        let (code, why) = answer(&denied, "GET", "/livez");
        code == 403 && why.starts_with("certificate refused")
    });
}

#[test]
fn hanging_strangers_are_bounded_and_keep_nobody_out() {
    let (cluster, to) = node();
    let stranger = Stranger::new(&cluster, to);
    let client = client(&cluster, to);
    let before = descriptors(&cluster);
    let (mut silent, mut unfinished) = (Vec::new(), Vec::new());
    for _ in 0..4 {
        silent.extend((0..SEATS / 2).map(|_| TcpStream::connect(to).expect("it listens")));
        unfinished.extend((0..SEATS / 2).map(|_| stranger.send("GET /livez HTTP/1.1\r\n")));
        // The node also opens files for a moment.
        let taken = descriptors(&cluster).saturating_sub(before);
        assert!(taken <= SEATS + 16, "{taken} descriptors");
        assert_eq!(answer(&client, "PUT", "/set/color").0, 200);
        assert_eq!(stranger.get("/livez").0, 200);
    }
}

#[test]
#[ignore = "slow"]
fn a_stranger_cannot_keep_its_connection() {
    let (cluster, to) = node();
    let stranger = Stranger::new(&cluster, to);
    let mut answered = stranger.send("GET /livez HTTP/1.1\r\nHost: node.kvd\r\n\r\n");
    let head = answered.read_until("\r\n\r\n").expect("an answer");
    assert!(head.contains("connection: close"), "{head}");
    let mut endless = stranger.send("GET /livez HTTP/1.1\r\nPadding: ");
    eventually("the end of a request that is never idle", || {
        endless.send("x").is_err()
    });
}

#[test]
fn probes_are_answered_while_clients_take_all_places() {
    let (cluster, to) = node();
    let stranger = Stranger::new(&cluster, to);
    let client = client(&cluster, to);
    let hang = |_| {
        let mut connection = client.connect().expect("a connection");
        connection.send(ENDLESS_WRITE).expect("a handshake");
        connection
    };
    let mut busy = Vec::new();
    eventually("all places to be taken", || {
        busy.extend((0..CLIENTS).map(hang));
        answer(&client, "GET", "/version").0 == 503
    });
    assert_eq!(stranger.get("/livez"), (200, "ok\n".into()));
    assert_eq!(stranger.get("/readyz"), (200, "ok\n".into()));
}

#[test]
fn a_probe_may_speak_http_1_0() {
    let (cluster, to) = node();
    let stranger = Stranger::new(&cluster, to);
    let connection = Https::connect_with(to, &stranger.ca, Presented::Nothing, b"http/1.0");
    let mut connection = connection.expect("it listens");
    connection
        .send("GET /livez HTTP/1.0\r\n\r\n")
        .expect("a handshake");
    let head = connection.read_until("\r\n\r\n").expect("an answer");
    assert!(head.starts_with("HTTP/1.0 200"), "{head}");
}

/// The writes wait for a quorum, longer than an idle connection may keep its place.
#[test]
fn requests_that_take_all_places_are_not_closed_as_idle() {
    let (mut cluster, to) = first_node_of(2);
    let stranger = Stranger::new(&cluster, to);
    cluster.nodes[1].kill();
    eventually("the loss of the quorum", || {
        stranger.get("/readyz").0 == 503
    });
    let client = client(&cluster, to);
    let connections = [(); CLIENTS].map(|()| {
        let mut connection = client.connect().expect("a connection");
        let write = "PUT /set/a HTTP/1.1\r\nHost: node.kvd\r\n\r\n";
        connection.send(write).expect("a handshake");
        connection
    });
    for mut connection in connections {
        let head = connection.read_until("\r\n\r\n").expect("an answer");
        assert!(head.starts_with("HTTP/1.1 50"), "{head}");
    }
}
