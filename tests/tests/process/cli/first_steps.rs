//! Tests what people type first: `set --ttl`, `check` alone, `compact`, and a read without a quorum.

use kvd_tests::{Cluster, Terminal, eventually};

fn leases(cluster: &Cluster) -> usize {
    cluster.kvctl_line("lease list").ok().lines().count()
}

#[test]
fn key_with_a_ttl_disappears_unless_it_is_written_again() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("put stays 1 --ttl 1s").ok();
    cluster.kvctl_line("put stays 2").ok();
    cluster.kvctl_line("put long 1 --ttl 1h").ok();
    cluster.kvctl_line("put short 1 --ttl 1s").ok();
    eventually("the short leases to end", || leases(&cluster) == 1);
    assert_eq!(cluster.kvctl_line("ls").ok(), "long\nstays\n");
}

#[test]
fn write_that_fails_leaves_no_lease() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set a old").ok();
    for (options, code) in [
        ("a new --if-absent".to_owned(), 1),
        ("a new --if-absent --request-id job".to_owned(), 1),
        ("a new --if-absent --request-id job".to_owned(), 1),
        ("a new --fence 12345".to_owned(), 1),
        (format!("{} new", "k".repeat(100_000)), 7),
    ] {
        cluster
            .kvctl_line(&format!("set {options} --ttl 1h"))
            .expect_code(code);
        assert_eq!(leases(&cluster), 0, "exit code {code}");
    }
    let written = cluster.kvctl_line("set a new --ttl 1h --if-value old --prev");
    assert!(written.ok().contains("previous\told"));
    assert_eq!(leases(&cluster), 1);
}

#[test]
fn repeated_write_with_a_ttl_has_no_further_effect() {
    let cluster = Cluster::builder().nodes(1).build();
    let line = "set a 1 --ttl 1h --if-absent --request-id job";
    assert_eq!(cluster.kvctl_line(line).ok(), cluster.kvctl_line(line).ok());
    // These get the lease of the first write, or none, and must leave it alone.
    for other in ["set a 2 --ttl 1h", "set a 1 --if-absent --ttl 2h"] {
        cluster
            .kvctl_line(&format!("{other} --request-id job"))
            .expect_code(7);
    }
    assert_eq!(cluster.kvctl_line("get a").ok().trim(), "1");
    assert_eq!(leases(&cluster), 1);
}

#[test]
fn check_alone_runs_the_harmless_checks() {
    let cluster = Cluster::builder().nodes(1).build();
    let revision = || cluster.kvctl_line("ls -o json").json()["revision"].clone();
    let before = revision();
    let ran = cluster.kvctl_line("check");
    // A busy machine can fail a check.
    assert_eq!(ran.code, i32::from(ran.text().contains("FAIL")), "{ran:?}");
    let text = ran.text();
    let subjects: Vec<&str> = text
        .lines()
        .filter_map(|it| it.split('\t').nth(1))
        .collect();
    assert_eq!(subjects, ["net n1", "disk n1", "data n1"]);
    assert_eq!(revision(), before);
}

#[test]
fn without_a_quorum_get_speaks_of_no_write_and_check_goes_on() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.nodes[1].kill();
    let mut message = String::new();
    eventually("a read to find no quorum", || {
        message = cluster.kvctl_line("get a --timeout 2s").stderr;
        message.contains("error: no quorum")
    });
    assert!(
        !message.contains("writes") && !message.contains("journalctl"),
        "{message}"
    );
    eventually("every check to have a result", || {
        let ran = cluster.kvctl_line("check --timeout 2s");
        let parts = ["FAIL\tnet n2\t", "FAIL\tdisk\t", "FAIL\tdata n2\t"];
        ran.code == 1 && parts.iter().all(|part| ran.text().contains(part))
    });
}

#[test]
fn compact_asks_on_a_terminal() {
    let cluster = Cluster::builder().nodes(1).build();
    let first = cluster.kvctl_line("set a 1 -o json").json()["revision"].clone();
    cluster.kvctl_line("set a 2").ok();
    cluster.kvctl_line("set a 3").ok();
    for (answer, code) in [("n\r", 1), ("y\r", 0)] {
        let mut terminal = Terminal::start(&cluster.kvctl_command(&["compact"]), 100, 30);
        terminal.wait_for(&["Drop ", "in cluster test? [y/N]"]);
        terminal.press(answer);
        assert_eq!(terminal.end().0, code);
        let past = cluster.kvctl_line(&format!("get a --rev {first}"));
        assert_eq!(past.code == 0, code == 1, "{past:?}");
    }
}

#[test]
fn set_prints_its_lease_which_incr_keeps_and_cas_leaves() {
    let cluster = Cluster::builder().nodes(1).build();
    for (key, write) in [("kept", "incr kept"), ("left", "cas left 1 2")] {
        let set = cluster.kvctl_line(&format!("set {key} 1 --ttl 1h -o json"));
        let lease = set.json()["lease"].as_u64().expect("the id of a lease");
        cluster.kvctl_line(write).ok();
        cluster
            .kvctl_line(&format!("lease revoke {lease} --yes"))
            .ok();
    }
    cluster.kvctl_line("get kept").expect_code(1);
    cluster.kvctl_line("get left").ok();
}
