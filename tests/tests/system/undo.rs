//! Tests `kvctl undo` during an upgrade, and on a machine with a wrong clock.

use std::process::Command;

use kvd_tests::{Cluster, binaries, eventually, run_command};
use test_tier::{need_programs, skip};

use crate::released::with_0_1_4;
use crate::upgrade::upgrade;

#[test]
fn deletion_of_the_last_release_is_undone_after_the_upgrade() {
    with_0_1_4(|release| {
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        cluster.programs = binaries().clone();
        cluster.kvctl_line("set p/a 1").ok();
        let deletion = cluster.kvctl_line("del p/ --prefix -o json");
        assert!(!deletion.stderr.contains("undo"), "{}", deletion.stderr);
        let undo = format!("undo {}", deletion.json()["revision"]);
        let age_ms = |cluster: &Cluster| {
            let limits = cluster.kvctl_line("compact --max-bytes 1GiB --dry-run -o json");
            limits.json()["max_age_ms"].clone()
        };
        for node in 0..3 {
            assert_eq!(age_ms(&cluster), 3_600_000);
            cluster.kvctl_line(&undo).expect_code(7);
            upgrade(&mut cluster, node);
        }
        eventually("the undo", || cluster.kvctl_line(&undo).code == 0);
        assert_eq!(cluster.kvctl_line("get p/a").ok(), "1");
        assert_eq!(age_ms(&cluster), 7 * 24 * 3_600_000);
    });
}

#[test]
fn relative_time_counts_by_the_clock_of_the_cluster() {
    if let Err(missing) = need_programs(&["faketime"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set p/a 1").ok();
    let an_hour_ahead = |since: &str| {
        let kvctl = cluster.kvctl_command(&["history", "p/", "--prefix", "--since", since]);
        let mut command = Command::new("faketime");
        command.args(["-m", "--exclude-monotonic", "-f", "+1h"]);
        command.arg(kvctl.get_program()).args(kvctl.get_args());
        command.envs(
            kvctl
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        run_command(command, b"")
    };
    assert!(an_hour_ahead("30m").ok().contains("created p/a"));
    let warning = an_hour_ahead("2020-01-01").stderr;
    assert!(warning.contains("differs by"), "{warning}");
}
