//! Runs `kvctl lock` on a terminal.

use std::process::Command;

use kvd_tests::{Cluster, Terminal};

const CTRL_C: &str = "\x03";

fn locked(cluster: &Cluster, command: &[&str]) -> Terminal {
    let mut kvctl = cluster.kvctl_command(&["lock", "job", "--ttl", "1h", "--"]);
    kvctl.args(command);
    Terminal::start(&kvctl, 80, 24)
}

fn assert_free(cluster: &Cluster) {
    assert_eq!(cluster.kvctl_line("get job/ --prefix --count").ok(), "0\n");
}

#[test]
fn command_reads_the_terminal_and_decides_about_ctrl_c() {
    let cluster = Cluster::builder().nodes(1).build();
    let script = "trap 'echo caught' INT; echo ready; \
        until read word; do :; done; echo got $word; trap - INT; echo asleep; exec sleep 90";
    let mut terminal = locked(&cluster, &["sh", "-c", script]);
    terminal.wait_for(&["ready"]);
    terminal.press(CTRL_C);
    terminal.wait_for(&["caught"]);
    terminal.press("this\n");
    terminal.wait_for(&["got this", "asleep"]);
    terminal.press(CTRL_C);
    assert_eq!(terminal.end().0, 130);
    assert_free(&cluster);
}

#[test]
fn ctrl_c_reaches_a_command_in_another_group_and_ends_a_waiter() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut holder = locked(
        &cluster,
        &["timeout", "90", "sh", "-c", "echo ready; exec sleep 90"],
    );
    holder.wait_for(&["ready"]);
    let mut waiter = locked(&cluster, &["true"]);
    kvd_tests::eventually("the waiter's key", || {
        cluster.kvctl_line("get job/ --prefix --count").ok() == "2\n"
    });
    waiter.press(CTRL_C);
    assert_eq!(waiter.end().0, 130);
    holder.press(CTRL_C);
    assert_eq!(holder.end().0, 130);
    assert_free(&cluster);
}

#[test]
fn int_from_another_process_stops_the_command() {
    let cluster = Cluster::builder().nodes(1).build();
    let terminal = locked(&cluster, &["sh", "-c", "kill -INT $PPID; exec sleep 90"]);
    assert_eq!(terminal.end().0, 143);
    assert_free(&cluster);
}

/// A shell starts a command with `&` in this way.
#[test]
fn ignored_ctrl_c_stays_ignored_but_kill_is_heard() {
    let cluster = Cluster::builder().nodes(1).build();
    // The kernel drops a signal while one of its kind is pending.
    let script = "echo ready; read word; echo got $word; kvctl=$(cut -d' ' -f4 /proc/$PPID/stat); \
        while grep -q '^ShdPnd:.*2$' /proc/$kvctl/status; do sleep 0.1; done; \
        kill -INT $PPID; exec sleep 90";
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"trap '' INT; exec "$@""#, "sh"]);
    shell
        .arg(&cluster.programs.kvctl)
        .args(cluster.endpoint_flags(0));
    shell.args(["lock", "job", "--", "sh", "-c", script]);
    let mut terminal = Terminal::start(&shell, 80, 24);
    terminal.wait_for(&["ready"]);
    terminal.press(CTRL_C);
    terminal.wait_for(&["^C"]);
    terminal.press("this\n");
    let (code, screen) = terminal.end();
    assert!(
        code == 143 && screen.contains("got this"),
        "{code}: {screen}"
    );
}
