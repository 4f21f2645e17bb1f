//! Tests contexts of `kvctl` after all members of the cluster have been replaced.

use std::path::Path;

use kvd_tests::{Cluster, Ran, run_command};

use crate::cluster::rolling::replace_oldest;

/// Runs `kvctl` as another user, whose contexts are in this file.
fn kvctl_of(cluster: &Cluster, contexts: &Path, words: &[&str]) -> Ran {
    let mut command = cluster.kvctl_command(words);
    command.env("KVCTL_CONFIG", contexts);
    run_command(command, b"")
}

/// All founding members are replaced one by one. A context that was used meanwhile still works. One
/// that was not used fails with advice, and works again after following it.
#[test]
fn a_context_in_use_outlives_the_members_that_it_was_made_with() {
    let mut cluster = Cluster::start();
    let unused = cluster.home().join("unused");
    std::fs::copy(cluster.home().join("kvctl-config"), &unused).expect("init made a context");
    for name in ["n4", "n5", "n6"] {
        cluster.kvctl(&["set", "newest", name]).ok();
        replace_oldest(&mut cluster, name);
    }
    assert_eq!(cluster.kvctl(&["get", "newest"]).ok(), "n6");
    let listed = cluster.kvctl(&["context", "list"]).ok();
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|it| it.address.to_string())
        .collect();
    for address in &addresses {
        assert!(listed.contains(address), "{address} is not in {listed}");
    }
    // Removed members are not listed, and not reported as missing.
    let status = cluster.kvctl(&["status", "-o", "json"]).json();
    assert_eq!(status["nodes"].as_array().map(Vec::len), Some(3));
    let well = ["health", "--require-all", "--wait", "30s"];
    cluster.kvctl(&well).ok();

    let lost = kvctl_of(&cluster, &unused, &["get", "newest", "--timeout", "1s"]);
    let message = lost.expect_code(3).stderr;
    assert!(message.contains("nobody could be reached"), "{message}");
    let advice = "kvctl --context test -e HOST:PORT status";
    assert!(message.contains(advice), "{message}");
    let advised = ["--context", "test", "-e", &addresses[1], "status"];
    kvctl_of(&cluster, &unused, &advised).ok();
    assert_eq!(kvctl_of(&cluster, &unused, &["get", "newest"]).ok(), "n6");
}
