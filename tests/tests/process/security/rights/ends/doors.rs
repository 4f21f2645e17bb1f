//! Tests that the manual's clusters give a local user no key and no value.

use kvd_tests::{Cluster, NodeProcess, http_request};

const SERVERS: &str = include_str!("../../../../../../docs/guides/servers.md");
const FOR_KUBERNETES: &str = include_str!("../../../../../../docs/guides/etcd-clients.md");

/// Founds a cluster with the `init` of a page, at the addresses of the test.
fn found(page: &str) -> Cluster {
    let mut cluster = Cluster::builder().not_started().build();
    let page = page.replace("\\\n", "").replace(":7400", "");
    let mut line = page
        .lines()
        .find_map(|line| line.split_once("kvctl init prod"))
        .expect("an init")
        .1
        .to_owned();
    for (node, number) in cluster.nodes.iter().zip(1..) {
        line = line.replace(&format!("10.0.0.{number}"), &node.address.to_string());
        line = line.replace(
            &format!("n{number}=0.0.0.0:2379"),
            &format!("n{number}=0.0.0.0:{}", node.etcd().port()),
        );
        std::fs::remove_dir_all(&node.dir).expect("the test owns it");
    }
    std::fs::remove_dir_all(cluster.secrets()).expect("the test owns it");
    // On servers that is the default.
    let line = format!(
        "init test {line} --close-http --dir {}",
        cluster.secrets().display()
    );
    cluster
        .kvctl(&line.split_whitespace().collect::<Vec<_>>())
        .ok();
    for node in &cluster.nodes {
        cluster.join(node).ok();
        node.configure(&[("http", "listen", node.http.to_string().into())]);
    }
    cluster.start_all();
    cluster
        .kvctl_line("--timeout 60s set hidden/key hidden-value --ttl 1h")
        .ok();
    cluster
}

/// Tries every path that the node describes, with every method.
fn assert_closed(node: &NodeProcess) {
    let open = [
        "/",
        "/cluster",
        "/events",
        "/page.json",
        "/whoami",
        "/status",
        "/version",
        "/openapi.json",
        "/metrics",
        "/health",
        "/livez",
        "/readyz",
    ];
    let description = kvd_tests::wait_for("the node", kvd_tests::PATIENCE, || {
        node.get("/openapi.json")
    })
    .json();
    for (path, methods) in description["paths"].as_object().expect("paths") {
        let target = path.replace("{key}", "hidden/key").replace("{id}", "1");
        for method in methods
            .as_object()
            .expect("methods")
            .keys()
            .filter(|it| *it != "parameters")
        {
            let answer = http_request(node.http, &method.to_uppercase(), &target, &[], b"")
                .expect("an answer");
            let (code, text) = (answer.code, answer.text());
            assert!(
                if open.contains(&&**path) {
                    code != 403
                } else {
                    code >= 400
                },
                "{method} {target}: {code} {text}"
            );
            assert!(
                !text.contains("hidden/") && !text.contains("hidden-value"),
                "{target}: {text}"
            );
        }
    }
    for path in [
        "/get/?prefix",
        "/get/hidden/key?consistency=local",
        "/watch/?prefix",
    ] {
        assert_eq!(node.get(path).expect("an answer").code, 403, "{path}");
    }
}

#[test]
fn cluster_for_kubernetes_is_closed() {
    for node in &found(FOR_KUBERNETES).nodes {
        assert_closed(node);
        let plain = http_request(node.etcd(), "POST", "/v3/kv/range", &[], b"{}").unwrap();
        assert!(plain.text().contains("requires TLS"));
    }
}

#[test]
fn cluster_on_servers_is_closed_with_its_later_members_until_it_is_opened() {
    let mut cluster = found(SERVERS);
    cluster.add_node("n4", &["add"]);
    cluster.nodes[0].kill();
    cluster.start_all();
    cluster.nodes.iter().for_each(assert_closed);

    cluster.kvctl_line("--timeout 60s auth http open").ok();
    cluster.nodes.iter_mut().for_each(NodeProcess::kill);
    cluster.start_all();
    for node in &cluster.nodes {
        let answer = kvd_tests::wait_for("the value", kvd_tests::PATIENCE, || {
            node.get("/get/hidden/key").filter(|it| it.code == 200)
        });
        assert_eq!(answer.header("cache-control").unwrap(), "no-cache");
    }
}

#[test]
fn init_says_that_it_closes_plain_http_on_servers() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    for (words, closes) in [
        ("a n1=10.0.0.1", true),
        (
            "b n1=10.0.0.1 --etcd n1=0.0.0.0:2379 --http n1=127.0.0.1:80",
            true,
        ),
        ("c n1=127.0.0.1 --close-http", true),
        ("d n1=127.0.0.1", false),
    ] {
        let text = cluster.kvctl_line(&format!("init {words}")).ok();
        assert_eq!(text.contains("kvctl auth http open"), closes, "{text}");
    }
}
