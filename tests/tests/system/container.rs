//! Runs `kvd` and `kvctl` as process 1 of a namespace, as a container does.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use kvd_tests::{Background, Cluster, PATIENCE, eventually, run_command, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use test_tier::need_programs;

use crate::namespaces::{need_inside, with_namespaces};

fn with_containers(test: impl FnOnce()) {
    let needs = || {
        need_programs(&["setpriv"])?;
        need_inside("unshare --pid --fork true")
    };
    with_namespaces(needs, test);
}

/// A program that is process 1. It is killed when this is dropped.
struct Container {
    unshare: Background,
    init: String,
}

impl Container {
    fn start(command: &Command) -> Container {
        let mut wrapped = Command::new("sh");
        let script = r#"echo $$; exec unshare --pid --fork --kill-child --mount-proc "$@""#;
        wrapped
            .args(["-c", script, "sh"])
            .arg(command.get_program());
        wrapped.args(command.get_args());
        wrapped.envs(
            command
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        wrapped.current_dir(command.get_current_dir().expect("the home of a cluster"));
        let unshare = Background::start(wrapped);
        let parent = unshare.line();
        let init = wait_for("process 1", PATIENCE, || children(&parent).pop());
        Container { unshare, init }
    }

    fn terminate(mut self) -> Option<i32> {
        let init = self.init.parse().ok().and_then(Pid::from_raw);
        kill_process(init.expect("an id"), Signal::TERM).expect("it runs");
        self.unshare.end()
    }
}

/// The children of the main thread of a process, with zombies.
fn children(process: &str) -> Vec<String> {
    let list = fs::read_to_string(format!("/proc/{process}/task/{process}/children"));
    let list = list.expect("it runs");
    list.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn node_reaps_the_children_of_its_hooks_and_still_hears_how_a_hook_ends() {
    with_containers(|| {
        let cluster = Cluster::builder()
            .nodes(1)
            .set("backup", "dir", "backups")
            .set("backup", "every", "1s")
            .set("backup", "hook", "hook")
            .not_started()
            .build();
        let hook = cluster.nodes[0].dir.join("hook");
        fs::write(&hook, "#!/bin/sh\nsleep 0.1 &\necho ran\n").expect("our directory");
        fs::set_permissions(&hook, fs::Permissions::from_mode(0o700)).expect("our file");
        let node = Container::start(&cluster.kvd_command(&["run", "--config", "n1/kvd.toml"]));
        for _ in 0..3 {
            node.unshare.wait_for_note(r#"line="ran""#);
        }
        eventually("no zombies", || children(&node.init).is_empty());
        let health = cluster.kvctl(&["health"]).ok();
        assert!(!health.contains("backup"), "{health}");
        assert_eq!(node.terminate(), Some(0));
    });
}

#[test]
fn commands_of_kvctl_end_at_term() {
    with_containers(|| {
        let cluster = Cluster::builder().nodes(1).build();
        cluster.kvctl_line("set color red").ok();
        let start = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            Container::start(&cluster.kvctl_command(&words))
        };
        for line in ["elect e", "watch color --initial"] {
            let kvctl = start(line);
            println!("{line}: {}", kvctl.unshare.line());
            assert_eq!(kvctl.terminate(), Some(0), "{line}");
        }
        // This one has nothing to leave in order.
        let kvctl = start("check ping --count 10000 --verbose");
        kvctl.unshare.wait_for_note("asking");
        assert_eq!(kvctl.terminate(), Some(143));
        cluster.kvctl_line("elect e --show").expect_code(1);
    });
}

#[test]
fn user_joins_on_a_volume_that_only_its_group_may_write() {
    with_containers(|| {
        let cluster = Cluster::builder().nodes(1).not_started().build();
        // Everything is below a new file system, which this user can reach.
        let script = r#"mount -t tmpfs tmpfs /mnt; cp "$0" "$1" /mnt; cd /mnt; chown 4711 n1.kvd
            mkdir -p n1/data; chgrp -R 4712 n1; chmod -R 2770 n1
            exec setpriv --reuid 4711 --regid 4712 --clear-groups ./kvd join n1.kvd --dir n1"#;
        let mut join = Command::new("sh");
        join.args(["-ec", script]).arg(&cluster.programs.kvd);
        join.arg(cluster.secrets().join("n1.kvd"));
        let report = run_command(join, b"").ok();
        assert!(report.starts_with("Joined n1"), "{report}");
    });
}
