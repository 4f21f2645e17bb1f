//! `http.metrics_listen`.

use std::net::SocketAddr;

use kvd_tests::{SelfStarted, free_port, http_request};

#[test]
fn port_serves_probes_and_metrics_and_nothing_else() {
    let port = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let mut all = SelfStarted::alone();
    all.settings
        .insert("KVD_HTTP_METRICS_LISTEN", port.to_string());
    all.start(&[1]);
    all.wait_whole();
    all.run(1, "kvctl set color red").ok();
    let ask = |method, path| http_request(port, method, path, &[], b"").unwrap();
    let check = || {
        assert!(
            ask("GET", "/metrics")
                .text()
                .contains("\nkvd_raft_has_leader 1")
        );
        assert_eq!(ask("GET", "/health").json()["health"], "true");
        for path in ["/livez", "/readyz?verbose"] {
            assert_eq!(ask("GET", path).text(), "ok\n");
        }
        for path in [
            "/",
            "/get/color",
            "/set/color",
            "/status",
            "/page.json",
            "/login",
        ] {
            assert_eq!(
                ["GET", "POST"].map(|method| ask(method, path).code),
                [404; 2],
                "{path}"
            );
        }
    };
    check();
    all.run(1, "kvctl auth enable --yes").ok();
    check();
}
