//! `kvd wal dump` shows commands, and `kvctl txn --each` applies them to another cluster.

use kvd::client::Client;
use kvd::kv::command::{Command, KeyRange, Op, Txn};
use kvd_tests::{Cluster, PATIENCE, client_options, open_runtime};
use serde_json::Value;

fn wal_dump(cluster: &Cluster, flags: &[&str]) -> String {
    let data = cluster.nodes[0].data_dir().display().to_string();
    cluster.kvd(&[&["wal", "dump", &data], flags].concat()).ok()
}

fn txn(cluster: &Cluster, text: &str) -> i32 {
    cluster.kvctl_with(&["txn"], text.as_bytes()).code
}

fn put(key: &[u8], value: &[u8]) -> Op {
    Op::Put {
        key: key.to_vec().into(),
        value: value.to_vec().into(),
        want_previous: false,
    }
}

fn write_odd_keys(cluster: &Cluster) {
    let all: Vec<u8> = (0..=255).collect();
    let keys = [
        "a b",
        "*",
        "x*",
        ";",
        "#",
        "else",
        "'\"\\",
        "\n\r",
        "gr\u{fc}n",
        "r1",
        "r2",
        "r3",
    ];
    let keys = keys.iter().map(|key| key.as_bytes()).chain([&all[..]]);
    let mut commands: Vec<Command> = keys.map(|key| put(key, &all).into()).collect();
    let range = KeyRange::Between {
        start: "r1".into(),
        end: "r3".into(),
    };
    let delete = |range| Op::Delete {
        range,
        want_previous: false,
    };
    commands.extend([delete(range), delete(KeyRange::Key("*".into()))].map(Command::Op));
    commands.push(Command::Txn(Txn {
        then: vec![put(b"twice", b"first"), put(b"twice", b"")],
        ..Txn::default()
    }));
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        for command in commands {
            client.write(command).await.expect("written");
        }
    });
}

#[test]
fn dumped_writes_make_another_cluster_equal() {
    let [mut lost, other] = [(); 2].map(|()| Cluster::builder().nodes(1).build());
    // The revisions of the two clusters differ.
    other.kvctl_line("set visits 5").ok();
    other.kvctl_line("del visits").ok();
    write_odd_keys(&lost);
    let revision = lost.kvctl_line("set color red -o json").json()["revision"].clone();
    assert_eq!(
        txn(
            &lost,
            &format!("if modified color = {revision} ; put color blue")
        ),
        0
    );
    assert_eq!(txn(&lost, "if modified color = 1 ; put color green"), 1);
    assert_eq!(
        txn(
            &lost,
            "if absent color ; put never 1 ; else ; incr visits 2"
        ),
        1
    );
    assert_eq!(txn(&lost, "incr color"), 7);
    let lease = lost.kvctl_line("lease grant").ok();
    assert_eq!(
        txn(
            &lost,
            &format!("put stays 1 ; put leased 1 {}", lease.trim())
        ),
        0
    );
    lost.kvctl(&["lease", "revoke", lease.trim()]).ok();
    let expected = lost.kvctl_line("export").ok();
    lost.nodes[0].stop();

    let script = wal_dump(&lost, &["-o", "txn"]);
    assert!(script.contains(" by admin\nput color red\n"), "{script}");
    other.kvctl_with(&["txn", "--each"], script.as_bytes()).ok();
    assert_eq!(other.kvctl_line("export").ok(), expected);

    let entries = wal_dump(&lost, &[]);
    let mut entries = entries
        .lines()
        .map(|it| serde_json::from_str::<Value>(it).expect("JSON"));
    let red = entries
        .find(|it| it["command"] == "put color red")
        .expect("it is shown");
    assert_eq!(
        (&red["what"], &red["client"]),
        (&"entry".into(), &"admin".into())
    );
    assert!(red["hex"].is_string() || red["text"].is_string(), "{red}");
    let index = red["index"].to_string();
    let one = wal_dump(&lost, &["--from", &index, "--to", &index, "-o", "txn"]);
    assert_eq!(writes(&one), ["put color red"]);
}

fn writes(script: &str) -> Vec<&str> {
    script.lines().filter(|it| !it.starts_with('#')).collect()
}

#[test]
fn outcomes_after_a_discarded_log_come_from_the_snapshot() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    cluster.kvctl_line("node discard-log --timeout 60s").ok();
    let from = (cluster.view(0).expect("it runs").commit_index + 1).to_string();
    assert_eq!(txn(&cluster, "if value color = green ; put color black"), 1);
    assert_eq!(txn(&cluster, "if value color = red ; put color blue"), 0);
    let script = wal_dump(&cluster, &["--from", &from, "-o", "txn"]);
    assert_eq!(writes(&script), ["if value color = red ; put color blue"]);
}

#[test]
fn each_line_is_checked_first_and_reported_by_its_number() {
    let cluster = Cluster::builder().nodes(1).build();
    let each = |text: &str| cluster.kvctl_with(&["txn", "--each"], text.as_bytes());
    let wrong = each("put a 1\n\nput b\n").expect_code(2);
    assert!(wrong.stderr.contains("line 3"), "{wrong:?}");
    let conflict = each("# first\nif exists a ; put b 1\nput c x\n").expect_code(1);
    assert!(conflict.text().starts_with("2\tfailed\t"), "{conflict:?}");
    let stopped = each("put d 1\nincr c\nput e 1\n").expect_code(7);
    assert!(stopped.stderr.contains("tail -n +2"), "{stopped:?}");
    assert_eq!(cluster.kvctl_line("export").ok(), "c\tx\nd\t1\n");
    assert_eq!(each("# nothing\n").ok(), "");
}
