//! Tests logins and rights at the HTTP endpoint.

mod logins;
mod routes;
mod tls;

use std::net::SocketAddr;

use kvd_tests::{Cluster, HttpAnswer, http_request};
use serde_json::json;

const PASSWORD: &str = "correct horse: battery";

/// One node with auth, the keys `app/1` and `other/hidden`, and the user `ada`. Its role `app` may
/// read and write `app/`.
fn cluster() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    enable_auth(&cluster);
    cluster
}

fn enable_auth(cluster: &Cluster) {
    let add = ["user", "add", "ada", "--password-stdin"];
    cluster.kvctl_with(&add, PASSWORD.as_bytes()).ok();
    for line in [
        "put app/1 red",
        "put other/hidden hidden-value",
        "role add app",
        "role grant app app/ --prefix",
        "user grant ada app",
        "auth enable",
    ] {
        cluster.kvctl_line(line).ok();
    }
}

fn login_body(user: &str, password: &str) -> String {
    json!({ "user": user, "password": password }).to_string()
}

fn log_in(to: SocketAddr, user: &str, password: &str) -> HttpAnswer {
    let body = login_body(user, password);
    http_request(to, "POST", "/login", &[], body.as_bytes()).expect("an answer")
}

/// The value of `Authorization` for the answer to a login.
fn bearer(answer: &HttpAnswer) -> String {
    assert_eq!(answer.code, 200, "{}", answer.text());
    let json = answer.json();
    format!("Bearer {}", json["token"].as_str().expect("a token"))
}

/// A client of a plain endpoint.
struct Caller {
    to: SocketAddr,
    authorization: Option<String>,
}

impl Caller {
    fn ada(cluster: &Cluster) -> Caller {
        let to = cluster.nodes[0].http;
        let authorization = Some(bearer(&log_in(to, "ada", PASSWORD)));
        Caller { to, authorization }
    }

    fn anonymous(cluster: &Cluster) -> Caller {
        Caller {
            to: cluster.nodes[0].http,
            authorization: None,
        }
    }

    fn headers(&self) -> Vec<(&str, &str)> {
        let values = self.authorization.iter();
        values.map(|it| ("Authorization", it.as_str())).collect()
    }

    /// `request` is the method, the path and maybe a body, with a space between them.
    fn ask_with(&self, request: &str, more: &[(&str, &str)]) -> HttpAnswer {
        let mut parts = request.splitn(3, ' ');
        let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let headers = [&self.headers()[..], more].concat();
        http_request(self.to, method, path, &headers, body.as_bytes()).expect(request)
    }

    fn ask(&self, request: &str) -> HttpAnswer {
        self.ask_with(request, &[])
    }

    /// Checks the status, and that the answer has nothing of `other/hidden`.
    #[track_caller]
    fn expect_with(&self, code: u16, request: &str, more: &[(&str, &str)]) -> HttpAnswer {
        let answer = self.ask_with(request, more);
        let text = answer.text();
        assert_eq!(answer.code, code, "{request} {more:?}: {text}");
        assert!(!text.contains("hidden-value"), "{request}: {text}");
        let has_name = |text: &str| text.contains("other/hidden");
        assert!(has_name(request) || !has_name(&text), "{request}: {text}");
        answer
    }

    #[track_caller]
    fn expect(&self, code: u16, request: &str) -> HttpAnswer {
        self.expect_with(code, request, &[])
    }
}
