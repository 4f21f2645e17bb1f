//! Runs `kvctl lock` with a command that starts a process of another user.

use std::process::Command;

use kvd_tests::{Cluster, is_running, run_command};
use rustix::process::{Pid, Signal, kill_process};
use test_tier::{need_programs, need_root, need_success, skip};

/// Runs a program as root, but without the right to signal the processes of other users.
fn without_right_to_kill() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--bounding-set=-kill", "--inh-caps=-kill"]);
    command
}

#[test]
fn process_of_another_user_is_named_and_not_waited_for() {
    let needs = need_root()
        .and_then(|()| need_programs(&["setpriv"]))
        .and_then(|()| need_success(without_right_to_kill().arg("true")));
    if let Err(missing) = needs {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let script = "setpriv --reuid 65534 sleep 600 >/dev/null 2>&1 & \
        while kill -0 $! 2>/dev/null; do sleep 0.05; done; echo $!; exit 9";
    let mut kvctl = without_right_to_kill();
    kvctl
        .arg(&cluster.programs.kvctl)
        .args(cluster.endpoint_flags(0));
    kvctl.args(["lock", "job", "--grace", "100ms", "--", "sh", "-c", script]);
    let ran = run_command(kvctl, b"").expect_code(9);
    let id = ran.text().trim().to_owned();
    assert!(is_running(&id));
    let process = id.parse().ok().and_then(Pid::from_raw).expect("an id");
    kill_process(process, Signal::KILL).expect("root may");
    assert!(
        ran.stderr.contains(&format!("another user go on: {id}")),
        "{ran:?}"
    );
}
