//! Tests `etcdctl` in the set-ups without TLS and without client certificates.

use std::process::Command;

use kvd_tests::{Cluster, Ran, etcdctl_command, eventually, http_request, run_command};

use super::passwords;
use crate::namespaces::with_namespaces;

const HOST: &str = "10.9.0.1";

#[test]
fn plain_connections_need_their_setting() {
    serve("allow_without_tls", "http");
}

#[test]
fn tls_for_the_server_only_needs_its_setting() {
    serve("allow_without_cert", "https");
}

fn serve(setting: &str, scheme: &str) {
    with_namespaces(crate::need_etcd, || {
        let mut ip = Command::new("ip");
        ip.args(["address", "add", HOST, "dev", "lo"]);
        run_command(ip, b"").ok();
        let mut cluster = Cluster::builder()
            .nodes(1)
            .set("etcd", "listen", "0.0.0.0:2379")
            .build();
        cluster.kvctl(&["cert", "renew", "--host", HOST]).ok();
        let ca = cluster.etcd_files().ca;
        let ctl = |host: &str, line: &str| -> Ran {
            let mut command = etcdctl_command(
                &format!("{scheme}://{host}:2379"),
                &line.split(' ').collect::<Vec<_>>(),
            );
            command.arg("--cacert").arg(&ca);
            run_command(command, b"")
        };
        eventually("the log to name the setting", || {
            assert_ne!(
                ctl(HOST, "put app/a 1 --command-timeout=1s --dial-timeout=1s").code,
                0
            );
            cluster.nodes[0].log().contains(setting)
        });

        cluster.nodes[0].stop();
        cluster.nodes[0].configure(&[
            ("etcd", setting, true.into()),
            ("etcd", "anonymous_admin", true.into()),
        ]);
        cluster.start_all();
        ctl(HOST, "put app/a 1").ok();
        ctl(HOST, "role add r").expect_code(1);
        ctl("127.0.0.1", "role add r").ok();
        eventually("the warning", || {
            cluster
                .kvctl_line("status -o table")
                .text()
                .contains(setting)
        });
        let metrics = http_request(cluster.nodes[0].http, "GET", "/metrics", &[], b"");
        assert!(
            metrics
                .expect("an answer")
                .text()
                .contains("etcd_mvcc_put_total 1\n")
        );

        passwords::require(&cluster, 1);
        ctl(HOST, "get app/a").expect_code(1);
        ctl("127.0.0.1", "get app/a").expect_code(1);
        assert_eq!(
            ctl(HOST, "get app/a --user user0:password0").ok(),
            "app/a\n1\n"
        );
        ctl(HOST, "get other --user user0:password0").expect_code(1);
    });
}

#[test]
fn streamed_range_is_sorted_as_a_whole_one() {
    if let Err(missing) = crate::need_etcd() {
        return test_tier::skip(&missing);
    }
    let cluster = Cluster::builder()
        .nodes(1)
        .etcd(kvd_tests::EtcdAccess::Plain)
        .build();
    let pairs: String = (0..5_000)
        .map(|number| format!("k{number}\t{}\n", number % 7))
        .collect();
    cluster
        .kvctl_with(&["import", "-", "--batch=128"], pairs.as_bytes())
        .ok();
    let get = |flag| {
        run_command(
            etcdctl_command(
                &cluster.etcd_url(0),
                &["get", "k", "--prefix", "--sort-by=VALUE", flag],
            ),
            b"",
        )
        .ok()
    };
    assert!(get("--stream") == get("--stream=false"));
}
