//! Tests that no process of a command outlives its lock, or the `kvctl` that has started it.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use kvd_tests::{Background, Cluster, Terminal, eventually, is_running};
use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};

const LOCK: &[&str] = &["lock", "job", "--ttl", "1h", "--grace", "200ms"];
const WATCH: &[&str] = &["watch", "color", "--initial"];

/// Starts a child, an orphan, a process in another session and a daemon. Each prints its id, and
/// ignores TERM.
const FAMILY: &str = r#"work='trap "" TERM; echo $$; exec sleep 90'
    sh -c "$work" & (sh -c "$work" &); setsid -w sh -c "$work" & setsid -f sh -c "$work""#;

fn cluster() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    cluster
}

/// `kvctl` leads a process group, as under a shell with job control.
fn start(cluster: &Cluster, verb: &[&str], script: &str) -> Background {
    let mut command = cluster.kvctl_command(verb);
    command.args(["--", "sh", "-c", script]).process_group(0);
    Background::start(command)
}

fn start_family(cluster: &Cluster, verb: &[&str]) -> (Background, [String; 4]) {
    let kvctl = start(cluster, verb, &format!("{FAMILY}; wait"));
    let family = [(); 4].map(|()| kvctl.line());
    (kvctl, family)
}

fn pid(id: &str) -> Pid {
    Pid::from_raw(id.parse().expect("an id")).expect("not zero")
}

fn have_ended(ids: &[String]) -> bool {
    !ids.iter().any(|id| is_running(id))
}

fn status_of(process: Pid) -> String {
    std::fs::read_to_string(format!("/proc/{process}/status")).expect("it runs")
}

fn field_of(process: Pid, name: &str) -> String {
    let status = status_of(process);
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    value.expect("a field").trim().to_owned()
}

fn has_pending_chld(process: Pid) -> bool {
    let mask = u64::from_str_radix(&field_of(process, "ShdPnd:"), 16).expect("a number");
    mask >> (Signal::CHILD.as_raw() - 1) & 1 == 1
}

#[test]
fn descendants_end_when_kvctl_is_killed() {
    let cluster = cluster();
    for verb in [LOCK, WATCH] {
        let (mut kvctl, family) = start_family(&cluster, verb);
        kvctl.send(Signal::KILL);
        eventually("the end of all", || have_ended(&family));
    }
}

/// Chooses processes by name or command line, as `pkill` does. A real `pkill` would also hit other
/// tests, so this looks only at `kvctl`, its keeper and the command.
#[test]
fn descendants_end_when_a_pattern_kills_all_that_it_finds() {
    let cluster = cluster();
    let script = format!("echo $PPID; echo $$; {FAMILY}; wait # nightly.sh");
    for (file, pattern) in [
        ("comm", "kvctl"),
        ("cmdline", "kvctl"),
        ("cmdline", "lock"),
        ("cmdline", "job"),
        ("cmdline", "nightly.sh"),
    ] {
        let kvctl = start(&cluster, &["lock", pattern, "--ttl", "1h"], &script);
        let mut all = [(); 6].map(|()| kvctl.line()).to_vec();
        all.insert(0, field_of(pid(&all[0]), "PPid:"));
        let is_found = |id: &&String| {
            let text = std::fs::read_to_string(format!("/proc/{id}/{file}")).expect("it runs");
            text.contains(pattern)
        };
        let found: Vec<Pid> = all[..3].iter().filter(is_found).map(|id| pid(id)).collect();
        // None may act between the kills.
        for signal in [Signal::STOP, Signal::KILL] {
            for process in found.iter().rev() {
                kill_process(*process, signal).expect("it runs");
            }
        }
        eventually(pattern, || have_ended(&all));
        cluster.kvctl(&["del", pattern, "--prefix", "--yes"]).ok();
    }
}

/// As `kill -9 %1` and `timeout --signal KILL` do it.
#[test]
fn descendants_end_when_the_group_of_kvctl_is_killed() {
    let cluster = cluster();
    let kvctl = start(&cluster, LOCK, &format!("echo $$; {FAMILY}; wait"));
    let family = [(); 5].map(|()| kvctl.line());
    let group = getpgid(Some(pid(&family[0]))).expect("it runs");
    kill_process_group(group, Signal::KILL).expect("it runs");
    eventually("the end of all", || have_ended(&family));
}

#[test]
fn descendants_end_before_kvctl_at_a_signal_or_a_lost_lock() {
    let cluster = cluster();
    for (verb, code) in [(LOCK, 143), (WATCH, 0)] {
        let (mut kvctl, family) = start_family(&cluster, verb);
        kvctl.send(Signal::TERM);
        assert_eq!(kvctl.end(), Some(code));
        assert!(have_ended(&family), "{verb:?}");
    }
    let (mut kvctl, family) = start_family(&cluster, LOCK);
    cluster.kvctl_line("del job/ --prefix").ok();
    assert_eq!(kvctl.end(), Some(5));
    assert!(have_ended(&family));
}

/// `timeout` and service managers signal the command too, so it may exit before `kvctl` has noticed
/// anything. A pause of `kvctl` lets it find both events at once.
#[test]
fn descendants_end_if_the_command_exits_at_a_signal_for_the_group() {
    let cluster = cluster();
    let script = format!("trap 'exit 0' TERM; echo $$; {FAMILY}; wait");
    for verb in [LOCK, WATCH].repeat(2) {
        let mut kvctl = start(&cluster, verb, &script);
        let all = [(); 5].map(|()| kvctl.line());
        let group = getpgid(Some(pid(&all[0]))).expect("it runs");
        kvctl.send(Signal::STOP);
        eventually("the pause", || status_of(group).contains("(stopped)"));
        kill_process_group(group, Signal::TERM).expect("it runs");
        eventually("the news of the command's end", || has_pending_chld(group));
        kvctl.send(Signal::CONT);
        assert_eq!(kvctl.end(), Some(0));
        assert!(have_ended(&all), "{verb:?}");
    }
}

#[test]
fn descendants_end_if_the_command_exits_at_ctrl_c() {
    let cluster = cluster();
    let script = "trap 'exit 130' INT; setsid -f sh -c 'echo $$ >daemon; echo ready; exec sleep 90 <&- >&- 2>&-'; sleep 90";
    let mut command = cluster.kvctl_command(LOCK);
    command.args(["--", "sh", "-c", script]);
    let mut terminal = Terminal::start(&command, 80, 24);
    terminal.wait_for(&["ready"]);
    terminal.press("\x03");
    assert_eq!(terminal.end().0, 130);
    let daemon = std::fs::read_to_string(cluster.home().join("daemon")).expect("it was written");
    assert!(!is_running(daemon.trim()));
}

/// Such a signal stays pending for ever.
#[test]
fn signal_that_is_ignored_and_blocked_does_not_keep_the_lock() {
    let cluster = cluster();
    let line = "exec env --ignore-signal=HUP --block-signal=HUP \"$@\" -- sh -c \"kill -HUP $$\"";
    let kvctl = cluster.kvctl_command(LOCK);
    let mut command = Command::new("sh");
    command
        .args(["-c", line, "sh"])
        .arg(kvctl.get_program())
        .args(kvctl.get_args());
    command.envs(
        kvctl
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    assert_eq!(Background::start(command).end(), Some(0));
}

/// A supervisor sends KILL if TERM takes too long. By then the command itself may have left.
#[test]
fn descendants_end_when_kvctl_is_killed_while_it_stops_them() {
    let cluster = cluster();
    let script = format!("trap 'exit 1' TERM; echo $$; {FAMILY}; wait");
    let mut kvctl = start(&cluster, &["lock", "job", "--ttl", "1h"], &script);
    let all = [(); 5].map(|()| kvctl.line());
    kvctl.send(Signal::TERM);
    eventually("the end of the command", || !is_running(&all[0]));
    kvctl.send(Signal::KILL);
    eventually("the end of all", || have_ended(&all));
}

#[test]
fn descendants_end_when_the_command_or_its_parent_is_killed() {
    let cluster = cluster();
    for victim in ["$$", "$PPID"] {
        let mut kvctl = start(&cluster, LOCK, &format!("echo {victim}; {FAMILY}; wait"));
        let all = [(); 5].map(|()| kvctl.line());
        kill_process(pid(&all[0]), Signal::KILL).expect("it runs");
        assert_eq!(kvctl.end(), Some(137));
        assert!(have_ended(&all), "{victim}");
    }
}

#[test]
fn daemon_stays_after_the_own_end_of_the_command() {
    let cluster = cluster();
    let script = "setsid -f sh -c 'echo $$; exec sleep 90 >/dev/null 2>&1' | cat; exit 3";
    for (verb, code) in [(LOCK, 3), (&[WATCH, &["--count", "1"]].concat(), 0)] {
        let mut kvctl = start(&cluster, verb, &format!("echo $PPID; {script}"));
        let (parent, daemon) = (kvctl.line(), kvctl.line());
        assert_eq!(kvctl.end(), Some(code));
        assert!(!is_running(&parent) && is_running(&daemon), "{verb:?}");
        kill_process(pid(&daemon), Signal::KILL).expect("it runs");
    }
}

/// The value is larger than a pipe, so no other process may keep that open.
#[test]
fn command_of_a_watch_need_not_read_its_input() {
    let cluster = cluster();
    let value = vec![b'x'; 500_000];
    cluster.kvctl_with(&["set", "color", "-"], &value).ok();
    cluster
        .kvctl_line("watch color --initial --count 1 -- true")
        .ok();
}
