//! Files as people save them.

use kvd_tests::EtcdHome;
use serde_json::json;

use super::post;

/// Starts a node with this file, and returns the name of its member.
fn name_under(home: &EtcdHome, encode: fn(&str) -> Vec<u8>, lines: &str) -> String {
    let EtcdHome { clients, peers, .. } = home;
    let text = format!(
        "listen-client-urls: http://{clients}\nlisten-peer-urls: http://{peers}\ndata-dir: d\n{lines}"
    );
    std::fs::write(home.file("f"), encode(&text)).expect("the directory is ours");
    let _node = home.start("etcd --config-file f");
    let members = post(home, "cluster/member/list", &json!({})).json();
    let name = members["members"][0]["name"].as_str();
    name.expect("a member").to_owned()
}

fn utf8(text: &str) -> Vec<u8> {
    text.into()
}

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(to_bytes).collect()
}

#[test]
fn files_that_etcd_reads_have_the_same_meaning() {
    let little = |text: &str| utf16(text, u16::to_le_bytes);
    let big = |text: &str| utf16(text, u16::to_be_bytes);
    for (encode, lines) in [
        (little as fn(&str) -> Vec<u8>, "name: bär\n"),
        (big, "name: bär\n"),
        (utf8, "name:\tbär\n"),
        (
            utf8,
            "a: &a {name: bär}\nb: &b {name: other}\n<<: [*a, *b]\n",
        ),
        (
            utf8,
            "name: bär\ndry-run: no\nmax-request-bytes: 10_485_760\n",
        ),
        (
            utf8,
            "name: bär\ninitial-cluster:\npeer-transport-security:\n  allowed-cn:\n  allowed-hostname: []\n",
        ),
    ] {
        assert_eq!(name_under(&EtcdHome::of_kvd(), encode, lines), "bär");
    }
}

#[test]
fn lines_for_several_releases_of_etcd_are_taken() {
    let home = EtcdHome::of_kvd();
    let node = home.spawn(
        "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL=5s ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s
        etcd $PORTS --log-output stdout",
    );
    node.wait_for_line("the ready line", |line| line.contains(EtcdHome::READY));
}

#[test]
fn file_beyond_its_bounds_is_refused() {
    let home = EtcdHome::of_kvd();
    let doubling = (1..40).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let chain = (1..40).map(|n| format!("a{n}: &a{n} [*a{}]\n", n - 1));
    for (text, cause) in [
        (
            format!("a0: &a0 x\n{}", doubling.collect::<String>()),
            "aliases",
        ),
        (
            format!("a0: &a0 x\n{}", chain.collect::<String>()),
            "32 levels",
        ),
        ("- ".repeat(100_000), "32 levels"),
        ("#".repeat((1 << 20) + 1), "1 MiB"),
    ] {
        std::fs::write(home.file("f"), text).unwrap();
        // The limit keeps a fault from taking the memory of the machine.
        let ran = home.run("ulimit -d 2000000; etcd --config-file f");
        let error = ran.expect_code(78).stderr;
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn each_flag_and_variable_that_a_file_displaces_is_named() {
    let home = EtcdHome::of_kvd();
    let log = home
        .run(
            "printf 'listen-client-urls: http://%s\\nlisten-peer-urls: http://%s' $CLIENTS $PEERS >f
            ETCD_CONFIG_FILE=f ETCD_INITIAL_CLUSTER=secret ETCD_PORT=1 etcd -name a 2>log &
            until grep -q 'ready to serve' log; do kill -0 $!; sleep 0.05; done; kill $!; wait; cat log",
        )
        .ok();
    let displaced: Vec<_> = log
        .lines()
        .filter(|line| line.contains("has no effect"))
        .collect();
    assert_eq!(displaced.len(), 2, "{log}");
    assert!(displaced[0].contains("-name "), "{log}");
    assert!(displaced[1].contains("ETCD_INITIAL_CLUSTER "), "{log}");
    assert!(!log.contains("secret"), "{log}");
}

#[test]
fn password_from_a_file_is_the_one_that_bitnamis_image_sets() {
    for content in [r"secret\r\n", r" secret \n\n", r"s\0e\0c\0r\0e\0t\0\n\0"] {
        let home = EtcdHome::of_kvd();
        home.run(&format!("printf '{content}' >p")).ok();
        let _node = home.start("ETCD_ROOT_PASSWORD_FILE=p etcd $PORTS --data-dir d");
        let login = json!({ "name": "root", "password": "secret" });
        assert_eq!(post(&home, "auth/authenticate", &login).code, 200);
    }
}
