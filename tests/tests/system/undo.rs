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
            cluster.kvctl_line("set q/a 1").ok();
            let notes = cluster.kvctl_at(0, &["del", "q/", "--prefix"]).stderr;
            assert!(!notes.contains("undo"), "{notes}");
            upgrade(&mut cluster, node);
        }
        eventually("the undo", || cluster.kvctl_line(&undo).code == 0);
        assert_eq!(cluster.kvctl_line("get p/a").ok(), "1");
        assert_eq!(age_ms(&cluster), 7 * 24 * 3_600_000);
    });
}

#[test]
fn undo_refuses_a_time_for_which_the_clocks_give_two_revisions() {
    if let Err(missing) = need_programs(&["faketime"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set p/a 1").ok();
    let an_hour_ahead = |line: &str| {
        let kvctl = cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>());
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
    let list = an_hour_ahead("history p/ --prefix --since 30m");
    assert!(
        list.text().contains("created p/a") && list.stderr.contains("differs by"),
        "{}",
        list.stderr
    );
    an_hour_ahead("undo --prefix p/ --to 30m").expect_code(7);
    // Both clocks give the same revision.
    an_hour_ahead("undo --prefix p/ --to 2h").ok();
}
