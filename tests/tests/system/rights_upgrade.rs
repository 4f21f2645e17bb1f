//! Tests revocations and rights during an upgrade.

use kvd_tests::{Cluster, Load, binaries, dump, eventually};

use crate::released::{with_0_1_1, with_each_0_1_0, with_each_since_0_1_1};
use crate::upgrade::upgrade;

/// Number of answers that each client gets between two steps.
const SETTLED: u64 = 5;

fn is_refused(cluster: &Cluster, node: usize, name: &str) -> bool {
    let address = cluster.nodes[node].address;
    let line = format!("-e {address} --cert {name}.pem --key {name}.key ls --consistency local");
    cluster.kvctl_line(&line).code == 6
}

#[test]
fn deny_files_hold_throughout_and_are_replicated_after_the_last_upgrade() {
    with_each_0_1_0(|release| {
        if release.is_first() {
            // It has no `cert revoke`.
            return;
        }
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        for name in ["ann", "bob", "cay"] {
            cluster.kvctl(&["cert", "issue", name]).ok();
        }
        cluster.kvctl_line("cert revoke ann").ok();
        cluster.nodes[2].stop();
        cluster.kvctl_line("cert revoke bob").expect_code(1);
        cluster.nodes[2].start();
        cluster.nodes[2].wait_listening();
        cluster.programs = binaries().clone();

        let load = Load::writing(&cluster, 2, "upgrade");
        for node in 0..3 {
            load.wait_for_each(SETTLED);
            let early = cluster.kvctl_line("role add early").expect_code(7);
            assert!(early.stderr.contains("upgrade"), "{early:?}");
            let files = cluster.kvctl_line("cert revoke cay").expect_code(0);
            assert!(files.stderr.contains("older release"), "{files:?}");
            upgrade(&mut cluster, node);
            for node in 0..3 {
                assert!(is_refused(&cluster, node, "ann") && is_refused(&cluster, node, "cay"));
                assert_eq!(is_refused(&cluster, node, "bob"), node != 2);
            }
        }
        eventually("a change of the rights", || {
            cluster.kvctl_line("role add late").code == 0
        });
        let revoked = cluster.kvctl_line("cert revoke ann -o json").json();
        assert_eq!(revoked["copied"], serde_json::json!(["bob", "cay"]));
        assert!(is_refused(&cluster, 2, "bob"));
        // The sessions were opened on the release, without credentials.
        load.wait_for_each(SETTLED);
        let acknowledged = load.finish();
        assert_eq!(acknowledged.failures(), Vec::<String>::new());
        acknowledged.check(&dump(&cluster));
    });
}

#[test]
fn rights_and_revocations_hold_and_change_throughout() {
    with_each_since_0_1_1(|release| {
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        cluster.kvctl_line("cert issue app --prefix app/").ok();
        cluster.kvctl_line("cert issue ann --prefix app/").ok();
        cluster.kvctl_line("cert revoke ann").ok();
        cluster.kvctl_line("auth enable").ok();
        cluster.programs = binaries().clone();
        for upgraded in 0..3 {
            upgrade(&mut cluster, upgraded);
            let granted = format!("granted/{upgraded}");
            cluster
                .kvctl_line(&format!("role grant app {granted}"))
                .ok();
            cluster.wait_converged();
            for node in 0..3 {
                let address = cluster.nodes[node].address;
                let set = |key: &str| {
                    let line = format!("-e {address} --cert app.pem --key app.key set {key} v");
                    cluster.kvctl_line(&line).code
                };
                assert_eq!(["app/k", &granted, "other"].map(set), [0, 0, 6]);
                let line = format!("-e {address} --cert ann.pem --key ann.key get app/k");
                cluster.kvctl_line(&line).expect_code(6);
            }
        }
    });
}

#[test]
fn no_name_is_freed_before_the_last_upgrade_and_new_rules_need_no_write() {
    with_0_1_1(|release| {
        let mut cluster = Cluster::builder()
            .nodes(2)
            .programs(&release.programs)
            .build();
        for line in [
            "cert issue app",
            "cert issue gone --prefix a",
            "cert issue job --role root",
            "cert revoke app",
        ] {
            cluster.kvctl_line(line).ok();
        }
        upgrade(&mut cluster, 0);
        cluster.programs = binaries().clone();
        cluster.kvctl_line("cert allow app").expect_code(1);
        cluster.kvctl_line("user remove gone").expect_code(1);
        assert!(is_refused(&cluster, 0, "app"));
        upgrade(&mut cluster, 1);
        eventually("root to count", || {
            cluster
                .kvctl_line("auth admins")
                .text()
                .contains("user\tjob")
        });
        cluster.kvctl_line("cert allow app").ok();
        assert!(is_refused(&cluster, 0, "app"));
    });
}
