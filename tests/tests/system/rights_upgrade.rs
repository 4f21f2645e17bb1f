//! Tests revocations and rights during an upgrade.

use kvd_tests::{Cluster, binaries};

use crate::released::with_0_1_4;
use crate::upgrade::upgrade;

#[test]
fn rights_and_revocations_hold_and_change_throughout() {
    with_0_1_4(|release| {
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
