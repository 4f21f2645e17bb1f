//! Holds up the syncs of a node with `strace`, until the result is dropped.

use std::fs;
use std::process::Command;

use kvd_tests::{Background, Cluster};

/// Holds up the syncs of all threads.
pub(crate) fn hang_syncs(cluster: &Cluster, node: usize) -> Background {
    let pid = cluster.nodes[node].pid().expect("it runs");
    attach(&["-f", "-p", &pid.to_string()])
}

/// Holds up only the syncs of the log. The other threads run at their full speed.
pub(crate) fn hang_log(cluster: &Cluster, node: usize) -> Background {
    let pid = cluster.nodes[node].pid().expect("it runs");
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("it runs");
    let mut threads = threads.flatten();
    let log =
        threads.find(|it| fs::read(it.path().join("comm")).is_ok_and(|it| it == b"kvd-log\n"));
    let id = log.expect("a log thread").file_name();
    attach(&["-p", &id.to_string_lossy()])
}

fn attach(target: &[&str]) -> Background {
    let mut strace = Command::new("strace");
    strace.args(target).args(["-e", "trace=fsync,fdatasync"]);
    strace.args(["-e", "inject=fsync,fdatasync:delay_enter=120s"]);
    let strace = Background::start(strace);
    strace.wait_for_note("attached");
    strace
}
