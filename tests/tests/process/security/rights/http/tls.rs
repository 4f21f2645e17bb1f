//! Tests tokens over TLS, with and without a client certificate.

use std::net::{Ipv4Addr, SocketAddr};

use kvd_tests::{Cluster, HttpAnswer, Https, Presented, free_port};

use super::{PASSWORD, bearer, enable_auth, login_body};

/// A node whose endpoint has TLS and two places for clients.
struct Site {
    cluster: Cluster,
    to: SocketAddr,
}

impl Site {
    fn start() -> Site {
        let mut cluster = Cluster::builder().nodes(1).build();
        let port = free_port();
        let listen = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).to_string();
        let node = &mut cluster.nodes[0];
        node.stop();
        node.configure(&[
            ("http", "listen", listen.into()),
            ("limits", "http_clients", 2.into()),
        ]);
        node.start();
        let to = (Ipv4Addr::LOCALHOST, port).into();
        Site { cluster, to }
    }

    fn connect(&self, presented: Presented<'_>) -> Https {
        let authority = self.cluster.authority();
        Https::connect(self.to, authority.ca_pem(), presented).expect("it listens")
    }

    fn get(&self, presented: Presented<'_>, path: &str, token: Option<&str>) -> HttpAnswer {
        let headers = Vec::from_iter(token.map(|token| ("Authorization", token)));
        let connection = self.connect(presented);
        let answer = connection.last_request("GET", path, &headers, b"");
        answer.expect("an answer")
    }

    fn log_in(&self) -> HttpAnswer {
        let (connection, body) = (
            self.connect(Presented::Nothing),
            login_body("ada", PASSWORD),
        );
        let answer = connection.last_request("POST", "/login", &[], body.as_bytes());
        answer.expect("an answer")
    }
}

#[test]
fn token_takes_the_place_of_a_certificate_only_while_auth_is_enabled() {
    let site = Site::start();
    enable_auth(&site.cluster);
    let token = bearer(&site.log_in());
    let code = |path, token| site.get(Presented::Nothing, path, token).code;
    assert_eq!(code("/get/app/1", Some(&*token)), 200);
    assert_eq!(code("/get/other/hidden", Some(&token)), 403);
    assert_eq!(code("/livez", None), 200);
    for path in ["/get/app/1", "/status", "/login", "/no-such-path"] {
        assert_eq!(code(path, None), 401, "{path}");
        assert_eq!(code(path, Some("Bearer 61.00")), 401, "{path}");
    }

    let (cert, key) = (
        site.cluster.secret("admin.pem"),
        site.cluster.secret("admin.key"),
    );
    let admin = Presented::Pem {
        cert: &cert,
        key: &key,
    };
    assert_eq!(site.get(admin, "/get/other/hidden", None).code, 200);
    assert_eq!(site.get(admin, "/get/other/hidden", Some(&token)).code, 403);
    assert_eq!(site.get(admin, "/status", Some("Bearer x")).code, 401);

    site.cluster.kvctl_line("auth disable").ok();
    assert_eq!(code("/get/app/1", Some(&token)), 403);
    assert_eq!(site.log_in().text(), "a client certificate is required\n");
}

#[test]
#[ignore = "slow"]
fn connections_with_a_token_count_as_clients_and_each_request_needs_it() {
    let site = Site::start();
    enable_auth(&site.cluster);
    let token = bearer(&site.log_in());
    let head =
        |request| format!("{request} HTTP/1.1\r\nHost: node.kvd\r\nAuthorization: {token}\r\n");
    let mut watcher = site.connect(Presented::Nothing);
    watcher.send(&(head("GET /watch/app/1") + "\r\n")).unwrap();
    watcher.read_until("200 OK").unwrap();

    // A request that waits for its body keeps its place.
    let mut writers = [(); 2].map(|()| {
        let mut writer = site.connect(Presented::Nothing);
        let waits = "Content-Length: 4\r\nExpect: 100-continue\r\n\r\n";
        writer.send(&(head("PUT /set/app/1") + waits)).unwrap();
        writer.read_until("100 Continue").unwrap();
        // The answer has made the connection idle, and this makes it busy again.
        writer.send("b").unwrap();
        writer
    });
    // Each refusal takes two seconds, so the others outlast a seat in the lobby.
    for _ in 0..3 {
        let answer = site.get(Presented::Nothing, "/get/app/1", Some(&token));
        assert_eq!(answer.code, 503, "{}", answer.text());
    }
    let [writer, _] = &mut writers;
    writer.send("lue").unwrap();
    writer.read_until("revision").unwrap();
    watcher.read_until("blue").unwrap();
    assert!(writer.status_line("/get/app/1").unwrap().contains("401"));
}
