//! Tests `node.access`: files that their group may access, as on the volume of a container.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use kvd_tests::{Cluster, run_command};

fn chmod(cluster: &Cluster, change: &str, below: &str) {
    let mut command = Command::new("chmod");
    command
        .args(["-R", change])
        .arg(cluster.nodes[0].dir.join(below));
    run_command(command, b"").ok();
}

#[test]
fn setting_allows_the_group_and_nobody_else() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    for below in ["data", "tls"] {
        chmod(&cluster, "g+rwX", below);
        let (code, line) = cluster.nodes[0].start_refused(&[]);
        assert_eq!(code, 77);
        assert!(
            line.contains(below) && line.contains("node.access"),
            "{line}"
        );
    }
    cluster.nodes[0].configure(&[("node", "access", "group".into())]);
    cluster.start_all();
    for line in [
        "set color red --timeout 60s",
        "node reload",
        "cert renew --authority",
    ] {
        cluster.kvctl_line(line).ok();
    }
    cluster.nodes[0].stop();
    for below in ["data", "tls"] {
        chmod(&cluster, "o+rX", below);
        let (code, line) = cluster.nodes[0].start_refused(&[]);
        assert_eq!(code, 77);
        assert!(
            line.contains(below) && !line.contains("node.access"),
            "{line}"
        );
    }
}

#[test]
fn mounted_bundle_may_be_read_by_its_group() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let bundle = cluster.secrets().join("n1.kvd");
    symlink(&bundle, cluster.home().join("mounted")).expect("a new link");
    for (mode, access, code) in [
        (0o440, "owner", 77),
        (0o444, "group", 77),
        (0o440, "all", 78),
        (0o440, "group", 0),
        (0o440, "group", 0),
    ] {
        set_permissions(&bundle, Permissions::from_mode(mode)).expect("our file");
        let mut join = cluster.kvd_command(&["join", "mounted", "--dir", "volume"]);
        join.env("KVD_NODE_ACCESS", access);
        run_command(join, b"").expect_code(code);
    }
}
