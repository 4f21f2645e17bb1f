//! Tests that the commands of `kvctl` that run for long leave in order at TERM, INT and HUP.

use std::io::{Read as _, Write as _};
use std::process::Stdio;

use kvd_tests::{Background, Cluster, eventually, is_running};
use rustix::process::Signal;

const SIGNALS: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::HUP];

fn start(cluster: &Cluster, line: &str) -> Background {
    Background::start(cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>()))
}

fn assert_leaves(mut kvctl: Background, signal: Signal, code: i32) {
    kvctl.send(signal);
    assert_eq!(kvctl.end(), Some(code), "{signal:?}");
}

#[test]
fn commands_that_print_leave() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    for line in [
        "watch color --initial",
        "top",
        "timeline --follow",
        "elect e",
    ] {
        for signal in SIGNALS {
            println!("{line}");
            let kvctl = start(&cluster, line);
            println!("{}", kvctl.line());
            assert_leaves(kvctl, signal, 0);
        }
    }
}

#[test]
fn commands_leave_during_an_outage() {
    let mut cluster = Cluster::builder().nodes(2).build();
    cluster.nodes[1].kill();
    let lines = ["watch color", "lease keep-alive 7", "elect e"];
    for signal in SIGNALS {
        let started = lines.map(|line| start(&cluster, &format!("{line} --timeout 2s")));
        for kvctl in started {
            // A node that is slow to answer is named by its address.
            kvctl.wait_for_note("  asked ");
            assert_leaves(kvctl, signal, 0);
        }
    }
}

/// The command has begun to print a line that is larger than the pipe.
#[test]
fn watch_leaves_while_nobody_reads_its_output() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster
        .kvctl_with(&["set", "big", "-"], &vec![b'x'; 500_000])
        .ok();
    for signal in SIGNALS {
        let (mut output, input) = std::io::pipe().expect("a pipe");
        let watch = cluster.kvctl_command(&["watch", "big", "--initial"]);
        let kvctl = Background::with_output(watch, input);
        output.read_exact(&mut [0]).expect("the first byte");
        assert_leaves(kvctl, signal, 0);
    }
}

#[test]
fn watch_ends_its_command_and_the_children_of_that() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    let script = "trap 'echo told; exit' TERM; sleep 90 & echo $!; wait";
    for signal in SIGNALS {
        let words = ["watch", "color", "--initial", "--", "sh", "-c", script];
        let mut kvctl = Background::start(cluster.kvctl_command(&words));
        let child = kvctl.line();
        kvctl.send(signal);
        assert_eq!(kvctl.end(), Some(0));
        assert!(!is_running(&child));
        assert_eq!(kvctl.line(), "told");
    }
    cluster
        .kvctl_line("watch color --initial -- no-such-program")
        .expect_code(2);
}

#[test]
fn check_removes_its_keys() {
    let cluster = Cluster::builder().nodes(1).build();
    let count = || cluster.kvctl_line("get kvctl-check/ --prefix --count").ok();
    let kvctl = start(&cluster, "check perf --duration 10m");
    eventually("its keys", || count() != "0\n");
    assert_leaves(kvctl, Signal::TERM, 143);
    assert_eq!(count(), "0\n");
}

#[test]
fn backup_leaves_no_partial_file() {
    let cluster = Cluster::builder().nodes(1).build();
    let dir = cluster.home().join("backups");
    std::fs::create_dir(&dir).expect("the test owns the directory");
    let files = || std::fs::read_dir(&dir).expect("it exists").count();
    cluster.nodes[0].pause();
    for signal in SIGNALS {
        let kvctl = start(&cluster, "backup save backups/b --timeout 10m");
        eventually("the partial file", || files() == 1);
        assert_leaves(kvctl, signal, 130);
        assert_eq!(files(), 0);
    }
}

#[test]
fn command_of_a_shell_ends_with_the_shell() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut shell = cluster.kvctl_command(&["shell"]);
    let mut shell = shell
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("kvctl starts");
    let input = shell.stdin.as_mut().expect("piped");
    input.write_all(b"elect e --ttl 1h\n").expect("it reads");
    let is_led = || cluster.kvctl_line("elect e --show").code == 0;
    eventually("a leader", is_led);
    shell.kill().expect("it runs");
    shell.wait().expect("it ends");
    eventually("its resignation", || !is_led());
}

#[test]
fn watch_that_has_not_reached_its_count_does_not_succeed() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    let kvctl = start(&cluster, "watch color --initial --count 2");
    println!("{}", kvctl.line());
    assert_leaves(kvctl, Signal::TERM, 143);
}

#[test]
fn other_signals_end_the_children_of_a_locked_command_too() {
    let cluster = Cluster::builder().nodes(1).build();
    for signal in [Signal::USR1, Signal::ALARM] {
        let words = ["lock", "job", "--", "sh", "-c", "sleep 90 & echo $!; wait"];
        let kvctl = Background::start(cluster.kvctl_command(&words));
        let child = kvctl.line();
        assert_leaves(kvctl, signal, 143);
        assert!(!is_running(&child));
    }
}
