//! Tests that an import undoes no newer data unasked, and finds what would stop it.

use super::*;

#[test]
fn later_import_takes_etcds_changes_but_undoes_none_of_the_cluster() {
    let (source, mut target) = (source(1), target());
    let import = |target: &Cluster, flags: &str| target.kvctl_line(&import_line(&source, flags));
    fill(&source, "shop/", 0..4, "1");
    fill(&source, "mail/", 0..1, "1");
    import(&target, "--prefix shop/").ok();
    for line in ["set shop/0000 later", "del shop/0001", "set shop/later 1"] {
        source.kvctl_line(line).ok();
    }
    import(&target, "--prefix shop/ --prune").ok();
    for line in ["set shop/0002 ours", "del shop/0003", "set shop/ours 1"] {
        target.kvctl_line(line).ok();
    }
    source.kvctl_line("set shop/0002 theirs").ok();
    // This drops the history, and the records must come from a snapshot.
    import(&target, "--prefix mail/ --drop-history").ok();
    target.kvctl_line("node discard-log").ok();
    target.nodes[0].stop();
    target.start_all();
    let before = export(&target);
    for (flags, count) in [
        ("--yes", "2 keys"),
        ("--prefix shop/ --dry-run", "2 keys"),
        ("--prune --yes", "3 keys"),
        ("--prefix shop/0003", "1 key"),
    ] {
        let refusal = import(&target, flags).expect_code(7).stderr;
        assert!(refusal.contains(count), "{flags}: {refusal}");
    }
    assert_eq!(
        import(&target, "--overwrite --dry-run -ojson").json()["overwritten"],
        2
    );
    assert_eq!(export(&target), before);
    import(&target, "--overwrite --prune").ok();
    assert_eq!(export(&target), export(&source));
}

#[test]
fn write_during_the_copy_stops_it_and_a_second_run_completes_it() {
    let (source, target) = (source(1), target());
    fill(&source, "a", 0..100, "128");
    let line = import_line(&source, "--rate 30");
    let mut import = Background::start(target.kvctl_command(&line.split(' ').collect::<Vec<_>>()));
    eventually("the first key", || target.kvctl_line("get a0000").code == 0);
    import.send(Signal::STOP);
    target.kvctl_line("set a0099 ours").ok();
    import.send(Signal::CONT);
    assert_eq!(import.end(), Some(7));
    assert_eq!(target.kvctl_line("get a0099").ok().trim(), "ours");
    target.kvctl_line("del a0099").ok();
    target.kvctl_line(&import_line(&source, "--prune")).ok();
    assert_eq!(export(&target), export(&source));
}

#[test]
fn dry_run_finds_a_large_value_and_a_lack_of_memory() {
    let source = Cluster::builder()
        .nodes(1)
        .etcd(EtcdAccess::Plain)
        .set("limits", "value_bytes", "2MiB")
        .build();
    let target = Cluster::builder()
        .nodes(1)
        .set("limits", "memory_bytes", "64MiB")
        .build();
    let pair = |key: String, bytes| format!("{key}\t{}\n", "v".repeat(bytes));
    let pairs: String = (0..24)
        .map(|number| pair(format!("many/{number}"), 1 << 20))
        .chain([pair("one".into(), 2 << 20)])
        .collect();
    source
        .kvctl_with(&["import", "-", "--batch=1"], pairs.as_bytes())
        .ok();
    for (flags, why) in [
        ("--dry-run --prefix one", "value of one"),
        ("--dry-run --prefix many/", "has room for"),
        ("--yes", "no key was written"),
    ] {
        let refusal = target
            .kvctl_line(&import_line(&source, flags))
            .expect_code(7)
            .stderr;
        assert!(refusal.contains(why), "{refusal}");
    }
}

#[test]
fn dry_run_counts_the_leases_of_both_sides() {
    let source = source(1);
    let target = Cluster::builder()
        .nodes(1)
        .set("limits", "leases", 4_i64)
        .build();
    let import = |flags| target.kvctl_line(&(import_line(&source, flags) + " --drop-history"));
    target.kvctl_line("set own 1 --ttl 1h").ok();
    for key in ["a/1", "a/2", "b/1"] {
        source.kvctl_line(&format!("set {key} 1 --ttl 1h")).ok();
    }
    import("--dry-run").ok();

    source.kvctl_line("lease grant --ttl 1h").ok();
    for flags in ["--dry-run", "--yes"] {
        let refusal = import(flags).expect_code(7).stderr;
        assert!(
            refusal.contains("5 leases, and limits.leases is 4"),
            "{refusal}"
        );
    }
    assert_eq!(export(&target).lines().count(), 1);

    // The leases that the first import has copied count once.
    import("--prefix a/").ok();
    import("--prefix a/ --dry-run").ok();

    import("--prefix b/").ok();
    let refusal = import("--prefix b/ --dry-run").expect_code(7).stderr;
    assert!(refusal.contains("one lease for itself"), "{refusal}");
}

#[test]
fn own_values_stay_the_clusters_through_imports_and_following() {
    let (source, target) = (source(1), target());
    let import = |flags| target.kvctl_line(&import_line(&source, flags));
    fill(&source, "a", 0..2, "1");
    import("--yes").ok();
    target.kvctl_line("set own ours").ok();
    import("--drop-history").ok();
    import("--prune").expect_code(7);
    let mut following = follow(&source, &target, "-ojson");
    source.kvctl_line("set own theirs").ok();
    assert_eq!(following.end(), Some(7));
    import("--yes").expect_code(7);
    assert_eq!(target.kvctl_line("get own").ok().trim(), "ours");
}

#[test]
fn interrupted_import_tells_etcds_changes_from_deletions_in_the_cluster() {
    let (source, target) = (source(1), target());
    fill(&source, "a", 0..1_000, "128");
    let line = import_line(&source, "--rate 30");
    let mut import = Background::start(target.kvctl_command(&line.split(' ').collect::<Vec<_>>()));
    eventually("the first key", || target.kvctl_line("get a0000").code == 0);
    import.send(Signal::TERM);
    import.end();
    source.kvctl_line("set a0000 later").ok();
    source.kvctl_line("del a0001").ok();
    let again = import_line(&source, "--prune --dry-run");
    target.kvctl_line(&again).ok();
    target.kvctl_line("del a0002").ok();
    target.kvctl_line(&again).expect_code(7);
}

#[test]
fn neither_another_etcd_nor_following_brings_a_deleted_key_back() {
    let (source, other, target) = (source(1), source(1), target());
    fill(&source, "a", 0..1, "1");
    let mut following = follow(&source, &target, "-ojson");
    target.kvctl_line("del a0000").ok();
    source.kvctl_line("set a0000 later").ok();
    assert_eq!(following.end(), Some(7));
    target
        .kvctl_line(&import_line(&other, "--yes"))
        .expect_code(7);
    target
        .kvctl_line(&import_line(&other, "--prefix b --drop-history"))
        .ok();
    assert_eq!(export(&target), "");
}

#[test]
#[ignore = "slow"]
fn expired_lease_is_copied_again_and_a_revoked_one_is_not() {
    let (source, target) = (source(1), target());
    let [_short, long] = ["4s", "1h"].map(|ttl| {
        let lease = source
            .kvctl(&["lease", "grant", "--ttl", ttl])
            .ok()
            .trim()
            .to_owned();
        let owner = Background::start(source.kvctl_command(&["lease", "keep-alive", &lease]));
        source.kvctl(&["set", ttl, "1", "--lease", &lease]).ok();
        (lease, owner)
    });
    let import = || target.kvctl_line(&import_line(&source, "--yes"));
    import().ok();
    eventually("the copy to expire", || {
        target.kvctl_line("get 4s").code == 1
    });
    import().ok();
    target.kvctl(&["lease", "revoke", &long.0]).ok();
    import().expect_code(7);
}
