//! Tests the version that programs and nodes report.

use std::path::Path;

use kvd_tests::{Cluster, build_tool};

/// The version of the workspace, with the commit if this is a checkout.
fn expected(cluster: &Cluster) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.git");
    if !repository.exists() {
        return version.to_owned();
    }
    match build_tool("git").args(["rev-parse", "HEAD"]).output() {
        Ok(git) if git.status.success() => {
            format!("{version}+{}", String::from_utf8_lossy(&git.stdout[..7]))
        }
        // Git refuses the checkout of another user, who may have built the programs with a commit.
        _ => match cluster.kvd(&["version"]).ok().trim_end().split_once('+') {
            Some((_, commit)) => format!("{version}+{commit}"),
            None => version.to_owned(),
        },
    }
}

#[test]
fn programs_and_nodes_name_their_commit() {
    let cluster = Cluster::builder().nodes(1).build();
    let version = expected(&cluster);
    for word in ["version", "--version"] {
        assert_eq!(cluster.kvd(&[word]).ok(), format!("kvd {version}\n"));
    }
    assert_eq!(
        cluster.kvctl(&["--version"]).ok(),
        format!("kvctl {version}\n")
    );
    assert_eq!(
        cluster.kvctl_line("version -o json").json()["version"],
        version
    );
    assert_eq!(
        cluster.kvctl_line("status -o json").json()["nodes"][0]["version"],
        version
    );
    let answer = cluster.nodes[0].get("/version").expect("it runs");
    assert_eq!(answer.json()["version"], version);
}
