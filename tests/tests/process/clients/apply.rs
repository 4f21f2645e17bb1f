//! Tests `kvctl apply` with a cluster.

use std::collections::BTreeSet;
use std::fs;

use kvd_tests::{Background, Cluster};
use serde_json::Value;

/// Writes 60 files with 4,000 keys. The first `changed` keys have the value `new`, and the others `old`.
fn write_tree(cluster: &Cluster, name: &str, changed: usize) {
    let dir = cluster.home().join(name);
    fs::create_dir(&dir).expect("a new directory");
    for file in 0..60 {
        let line = |key| format!("k{key}: {}\n", if key < changed { "new" } else { "old" });
        let text: String = (file..4_000).step_by(60).map(line).collect();
        fs::write(dir.join(format!("f{file}.yaml")), text).expect("a new file");
    }
}

fn apply(cluster: &Cluster, line: &str) -> Value {
    cluster.kvctl_line(&format!("apply {line} -o json")).json()
}

fn revision(answer: &Value) -> u64 {
    answer["revision"].as_u64().expect("a revision")
}

#[test]
fn tree_is_one_revision_and_only_its_differences_are_written() {
    let cluster = Cluster::builder().nodes(1).build();
    write_tree(&cluster, "former", 0);
    write_tree(&cluster, "later", 28);
    fs::write(cluster.home().join("later/logo"), b"\xff\0").expect("a new file");
    let before = revision(
        &cluster
            .kvctl_line("set shop/lock held --ttl 1h -o json")
            .json(),
    );
    let first = apply(&cluster, "former --prefix shop/ --expand");
    assert_eq!(
        (revision(&first), &first["created"]),
        (before + 1, &4_000.into())
    );
    let former = cluster.kvctl_line("export").ok();
    let line = "watch shop/ --prefix --batch -- printenv KVD_REVISION";
    let batches = Background::start(cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>()));
    assert_eq!(batches.line(), (before + 1).to_string());

    let plan = cluster
        .kvctl_line("apply later --prefix shop/ --expand --check")
        .expect_code(1)
        .text();
    assert!(
        plan.starts_with("-\tshop/f0/k0\told\n+\tshop/f0/k0\tnew\n"),
        "{plan}"
    );
    for format in ["plain", "json"] {
        let quiet = cluster
            .kvctl_line(&format!(
                "apply later --prefix shop/ --expand --dry-run -q -o {format}"
            ))
            .ok();
        assert!(!quiet.contains("old"), "{quiet}");
    }
    for _ in 0..2 {
        assert_eq!(
            revision(&apply(&cluster, "later --prefix shop/ --expand")),
            before + 2
        );
    }
    assert_eq!(batches.line(), (before + 2).to_string());
    cluster
        .kvctl_line("apply later --prefix shop/ --expand --check")
        .ok();
    assert_eq!(
        apply(&cluster, "former --prefix shop/ --expand --dry-run")["extra"],
        1
    );
    assert_eq!(
        apply(&cluster, "former --prefix shop/ --expand --prune")["deleted"],
        1
    );
    assert_eq!(batches.line(), (before + 3).to_string());
    assert_eq!(cluster.kvctl_line("export").ok(), former);

    let changes = cluster
        .kvctl_line(&format!(
            "watch shop/ --prefix --rev {} --count 30",
            before + 2
        ))
        .ok();
    let of_push = changes
        .lines()
        .filter(|line| line.starts_with(&format!("{}\t", before + 2)));
    assert_eq!(of_push.count(), 29);

    fs::write(cluster.home().join("later/lock"), "mine").expect("a new file");
    let refused = cluster
        .kvctl_line("apply later --prefix shop/ --expand")
        .expect_code(7);
    assert!(refused.stderr.contains("shop/lock"), "{refused:?}");
    assert_eq!(cluster.kvctl_line("export").ok(), former);
}

#[test]
fn two_pushes_at_once_leave_no_mixture() {
    let cluster = Cluster::builder().nodes(1).build();
    // A mixture needs no common key: each push would miss the keys that the other one creates.
    for (name, keys) in [("a.env", "a1=a\na2=a\n"), ("b.env", "b1=b\nb2=b\n")] {
        fs::write(cluster.home().join(name), keys).expect("a new file");
    }
    for round in 0..20 {
        let prefix = format!("p{round}/");
        let push = |file| {
            Background::start(
                cluster.kvctl_command(&["apply", file, "--prefix", &prefix, "--prune", "--yes"]),
            )
        };
        let codes = [push("a.env"), push("b.env")].map(|mut push| push.end());
        assert!(
            matches!(codes, [Some(0), Some(0 | 1)] | [Some(1), Some(0)]),
            "{codes:?}"
        );
        let keys = cluster.kvctl(&["export", &prefix]).ok();
        let values: BTreeSet<_> = keys.lines().map(|line| line.split('\t').nth(1)).collect();
        assert_eq!((keys.lines().count(), values.len()), (2, 1), "{keys}");
    }
}

#[test]
fn push_beyond_one_write_needs_a_flag() {
    let cluster = Cluster::builder()
        .nodes(1)
        .set("limits", "value_bytes", 500_000)
        .build();
    let write = |keys: usize, value_bytes: usize| {
        let text: String = (0..keys)
            .map(|key| format!("k{key}={}\n", "v".repeat(value_bytes)))
            .collect();
        fs::write(cluster.home().join("a.env"), text).expect("our directory");
    };
    write(10_000, 1);
    assert_eq!(revision(&apply(&cluster, "a.env --prefix p/")), 1);
    for (keys, value_bytes) in [(10_001, 2), (12, 400_000)] {
        write(keys, value_bytes);
        let refused = cluster
            .kvctl_line("apply a.env --prefix p/ --prune")
            .expect_code(7);
        assert!(refused.stderr.contains("--in-parts"), "{refused:?}");
        apply(&cluster, "a.env --prefix p/ --prune --in-parts");
        cluster
            .kvctl_line("apply a.env --prefix p/ --prune --check")
            .ok();
    }
    write(1, 500_001);
    let refused = cluster.kvctl_line("apply a.env --prefix p/").expect_code(7);
    assert!(refused.stderr.contains("p/k0"), "{refused:?}");
}

#[test]
#[ignore = "slow"]
fn push_compares_a_prefix_up_to_its_limit() {
    let cluster = Cluster::builder().nodes(1).build();
    let lines: String = (0..1 << 18).map(|key| format!("p/{key}\t1\n")).collect();
    cluster
        .kvctl_with(&["import", "-", "--batch", "128"], lines.as_bytes())
        .ok();
    fs::write(cluster.home().join("one.env"), "more=1\n").expect("a new file");
    let line = "apply one.env --prefix p/ --timeout 60s";
    cluster.kvctl_line(line).ok();
    let refusal = cluster.kvctl_line(line).expect_code(7).stderr;
    assert!(refusal.contains("more than 262144 keys"), "{refusal}");
}
