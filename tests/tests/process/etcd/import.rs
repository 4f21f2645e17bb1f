//! Tests `kvctl import --from-etcd`. The source is a second cluster with its etcd API.

use std::net::{Ipv4Addr, TcpListener};

use kvd_tests::{Background, Cluster, EtcdAccess, eventually};
use rustix::process::Signal;
use serde_json::Value;

mod guards;
mod newer;

fn source(nodes: usize) -> Cluster {
    Cluster::builder()
        .nodes(nodes)
        .etcd(EtcdAccess::Plain)
        .build()
}

fn target() -> Cluster {
    Cluster::builder().nodes(1).build()
}

fn import_line(source: &Cluster, flags: &str) -> String {
    format!(
        "import --from-etcd {} {flags}",
        source.etcd_urls().join(",")
    )
}

/// Starts to follow. Returns when the copy is complete.
fn follow(source: &Cluster, target: &Cluster, flags: &str) -> Background {
    let line = import_line(source, &format!("--follow {flags}"));
    let import = Background::start(target.kvctl_command(&line.split(' ').collect::<Vec<_>>()));
    import.wait_for_note("following etcd");
    import
}

/// Ends the following, and returns its result.
fn stop(mut import: Background) -> Value {
    import.send(Signal::TERM);
    loop {
        let line: Value = serde_json::from_str(&import.line()).expect("an object");
        if line.get("lag_revisions").is_none() {
            assert_eq!(import.end(), Some(0), "{line}");
            return line;
        }
    }
}

/// Writes keys with a prefix, `batch` of them in each revision.
fn fill(cluster: &Cluster, prefix: &str, numbers: impl Iterator<Item = u32>, batch: &str) {
    let pairs: String = numbers.map(|n| format!("{prefix}{n:04}\t{n}\n")).collect();
    let words = ["import", "-", "--batch", batch];
    cluster.kvctl_with(&words, pairs.as_bytes()).ok();
}

fn export(cluster: &Cluster) -> String {
    cluster.kvctl_line("export").ok()
}

fn number(cluster: &Cluster, line: &str, field: &str) -> u64 {
    let object = cluster.kvctl_line(&format!("{line} -o json")).json();
    object[field].as_u64().expect("a number")
}

#[test]
fn keys_that_etcd_lacks_are_reported_or_pruned() {
    let (source, target) = (source(1), target());
    fill(&source, "app/", (0..5000).step_by(2), "128");
    fill(&target, "app/", (0..6000).step_by(3), "128");
    source.kvctl_line("set theirs 1").ok();
    target.kvctl_line("set ours 1").ok();
    let import = |flags| target.kvctl_line(&(import_line(&source, flags) + " --drop-history"));

    let before = export(&target);
    let preview = import("--prefix app/ --prune --dry-run -ojson").json();
    assert_eq!([&preview["keys"], &preview["pruned"]], [2500, 1166]);
    assert_eq!(export(&target), before);

    let warning = import("--prefix app/ --quiet").expect_code(0).stderr;
    let expected = "keeps 1166 keys that etcd does not have (such as app/0003)";
    assert!(warning.contains(expected), "{warning}");
    assert!(!warning.contains("users"), "{warning}");
    source.kvctl_line("user add app").ok();
    let warning = import("--prefix none/ --dry-run").expect_code(0).stderr;
    assert!(
        warning.contains("users and roles are not copied"),
        "{warning}"
    );

    assert_eq!(
        import("--prefix app/ --prune -ojson").json()["pruned"],
        1166
    );
    let expected = source.kvctl_line("export app/").ok() + "ours\t1\n";
    assert_eq!(export(&target), expected);
}

#[test]
fn revisions_only_rise_for_clients_that_move() {
    let (source, target) = (source(1), target());
    fill(&source, "other/", 0..50, "1");
    let old = number(&source, "set app/key 1", "revision");
    let import = follow(&source, &target, "--prefix app/ -ojson");
    assert!(number(&target, "get app/key", "mod_revision") > old);

    let steps = b"put app/a 1\nput app/b 2\n";
    source.kvctl_with(&["txn", "-"], steps).ok();
    fill(&source, "other/", 0..50, "1");
    let last = number(&source, "set other/last 1", "revision");
    assert_eq!(stop(import)["revision"], last);
    let [a, b] = ["get app/a", "get app/b"].map(|line| number(&target, line, "mod_revision"));
    assert_eq!(a, b, "one revision is one write");
    assert!(number(&target, "set new 1", "revision") > last + 1);
    assert_eq!(export(&target), "app/a\t1\napp/b\t2\napp/key\t1\nnew\t1\n");
}

#[test]
#[ignore = "slow"]
fn a_short_lease_lives_as_long_as_in_etcd() {
    let (source, target) = (source(1), target());
    let lease = source.kvctl_line("lease grant --ttl 4s").ok();
    let lease = lease.trim();
    let _owner = Background::start(source.kvctl_command(&["lease", "keep-alive", lease]));
    source
        .kvctl_line(&format!("set leased 1 --lease {lease}"))
        .ok();
    let import = follow(&source, &target, "-ojson");
    let created = number(&target, "get leased", "create_revision");

    target.kvctl_line("set clock 1 --ttl 5s").ok();
    eventually("5 s to pass", || target.kvctl_line("get clock").code == 1);
    assert_eq!(number(&target, "get leased", "create_revision"), created);

    target.kvctl_line(&format!("lease show {lease}")).ok();
    source.kvctl_line(&format!("lease revoke {lease}")).ok();
    assert_eq!(stop(import)["leases"], 0);
    assert_eq!(target.kvctl_line("lease list").ok() + &export(&target), "");
}

#[test]
fn a_key_whose_lease_ends_during_the_copy_is_deleted() {
    let (source, target) = (source(1), target());
    fill(&source, "a", 0..100, "128");
    let lease = source.kvctl_line("lease grant --ttl 1h").ok();
    source
        .kvctl_line(&format!("set z 1 --lease {}", lease.trim()))
        .ok();
    let line = import_line(&source, "--rate 30 -ojson");
    let mut import = Background::start(target.kvctl_command(&line.split(' ').collect::<Vec<_>>()));
    eventually("the first key", || target.kvctl_line("get a0000").code == 0);
    import.send(Signal::STOP);
    source
        .kvctl_line(&format!("lease revoke {}", lease.trim()))
        .ok();
    import.send(Signal::CONT);
    let result: Value = serde_json::from_str(&import.line()).expect("an object");
    assert_eq!([&result["keys"], &result["expired"]], [101, 1], "{result}");
    assert_eq!(export(&target), export(&source));
}

#[test]
#[ignore = "slow"]
fn following_outlasts_a_hanging_member_and_the_leader_of_the_target() {
    let (mut source, mut target) = (source(3), Cluster::start());
    source.leader();
    let import = follow(&source, &target, "--timeout 15s -ojson");
    fill(&source, "a", 0..200, "1");
    target.kill_leader();
    source.nodes[0].pause();
    import.wait_for_note(&format!("etcd at {}: ", source.etcd_url(0)));
    fill(&source, "b", 0..200, "1");
    assert_eq!(stop(import)["changes"], 400);
    source.nodes[0].resume();
    assert_eq!(export(&target), export(&source));
}

#[test]
fn tls_needs_the_authority_and_a_certificate() {
    let source = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls).build();
    let target = target();
    source.kvctl_line("set a 1").ok();
    let import = |flags: String| target.kvctl_line(&import_line(&source, &flags));
    let (files, other) = (source.etcd_files(), target.etcd_files());
    let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(|file| file.display());
    let identity = format!("--etcd-cert {cert} --etcd-key {key}");
    import(format!("--etcd-ca {} {identity}", other.ca.display())).expect_code(3);
    import(format!("--etcd-ca {ca} {identity}")).ok();
    assert_eq!(export(&target), "a\t1\n");
}

#[test]
fn wrong_sources_and_options_are_refused() {
    let cluster = source(1);
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let silent = silent.local_addr().expect("its address");
    let own = cluster.nodes[0].etcd();
    for (flags, code, expected) in [
        (format!("{own}"), 2, "into itself"),
        (format!("{silent} --timeout 1s"), 3, "no answer within"),
        (
            format!("{silent} --timeout 1s"),
            3,
            "help: check the addresses",
        ),
        (format!("https://{own}"), 2, "needs --etcd-ca"),
        (format!("{own},"), 2, "expected HOST:PORT"),
        (format!("{own} --prefix="), 2, "the prefix is empty"),
        (format!("{own} --etcd-user ann"), 2, "needs a password"),
        (format!("{own} pairs.tsv"), 2, "cannot be used with"),
        (format!("{own} --format csv"), 2, "cannot be used with"),
    ] {
        let ran = cluster.kvctl_line(&format!("import --from-etcd {flags}"));
        let message = ran.expect_code(code).stderr;
        assert!(message.contains(expected), "{flags}: {message}");
    }
    cluster
        .kvctl_line("import pairs.tsv --follow")
        .expect_code(2);
    assert_eq!(cluster.kvctl_line("lease list").ok(), "");
}

/// Ctrl-C ends the reader of a pipeline too.
#[test]
fn following_catches_up_although_nobody_reads_its_output() {
    let (source, target) = (source(1), target());
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let line = import_line(&source, "--follow");
    let command = target.kvctl_command(&line.split(' ').collect::<Vec<_>>());
    let mut import = Background::with_output(command, writer);
    import.wait_for_note("following etcd");
    fill(&source, "k", 0..50, "1");
    import.send(Signal::TERM);
    assert_eq!(import.end(), Some(141));
    assert_eq!(export(&target), export(&source));
}
