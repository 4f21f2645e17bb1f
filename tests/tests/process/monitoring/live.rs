//! `kvctl top`, in a terminal and in a pipe.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use kvd_tests::{Cluster, Load, Terminal, dump};

/// A shell that runs `kvctl` and then prints the settings of the terminal.
fn kvctl_in_shell(cluster: &Cluster, words: &str) -> Command {
    let kvctl = cluster.kvctl_command(&[]);
    let line = format!(
        "echo before; '{}' {words}; echo \"code $?\"; stty -a",
        kvctl.get_program().display()
    );
    let mut shell = Command::new("sh");
    shell.args(["-c", &line]);
    for (name, value) in kvctl.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    shell.current_dir(cluster.home());
    shell
}

/// Checks that the terminal is as before.
fn check_restored(terminal: Terminal) {
    terminal.wait_for(&["before", "code 0", " icanon", " echo "]);
    assert!(terminal.look(|screen| !screen.alternate_screen() && !screen.hide_cursor()));
    assert_eq!(terminal.end().0, 0);
}

#[test]
fn top_shows_the_cluster_live_and_restores_the_terminal() {
    let mut cluster = Cluster::steady();
    let old = cluster.leader();
    let mut terminal = Terminal::start(&kvctl_in_shell(&cluster, "top --interval 200ms"), 80, 24);
    let leads = |node: usize| format!("3 of 3 voters, leader n{}", node + 1);
    terminal.wait_for(&[
        "cluster test",
        &leads(old),
        "EVENTS",
        "elected",
        "no writes",
    ]);
    let load = Load::writing(&cluster, 2, "live");
    let shown = terminal.wait_for(&[" writes/s", " log ", " quorum "]);
    println!("{shown}");
    assert!(!shown.contains("before"), "{shown}");
    load.finish().check(&dump(&cluster));

    cluster.nodes[old].kill();
    let lost = format!("n{}: connection refused", old + 1);
    terminal.wait_for(&["2 of 3 voters, leader n", &lost, "follows n"]);
    // The head stays, and nothing is wrapped.
    terminal.resize(40, 8);
    let shown = terminal.wait_for(&["cluster test", "NODE"]);
    println!("{shown}");
    assert!(shown.lines().count() <= 8, "{shown}");
    terminal.resize(120, 40);
    let shown = terminal.wait_for(&["EVENTS", "STORAGE", "elected"]);
    println!("{shown}");
    terminal.press("q");
    check_restored(terminal);

    let quiet = "top --color never --node n1";
    let mut terminal = Terminal::start(&kvctl_in_shell(&cluster, quiet), 80, 24);
    terminal.wait_for(&["cluster test", "n1 "]);
    let is_plain = |screen: &vt100::Screen| !screen.contents_formatted().contains("\x1b[3");
    assert!(terminal.look(is_plain), "{}", terminal.text());
    terminal.press("\x03");
    check_restored(terminal);
}

#[test]
fn in_a_pipe_each_interval_is_a_block_of_records() {
    let cluster = Cluster::builder().nodes(1).build();
    let words = ["top", "--interval", "100ms"];
    let mut command = cluster.kvctl_command(&words);
    let mut top = command.stdout(Stdio::piped()).spawn().expect("it starts");
    let lines = BufReader::new(top.stdout.take().expect("piped")).lines();
    let lines = lines.map(|line| line.expect("text"));
    let mut blocks = vec![Vec::new()];
    for line in lines {
        match line.is_empty() {
            true if blocks.len() == 3 => break,
            true => blocks.push(Vec::new()),
            false => blocks.last_mut().expect("one").push(line),
        }
    }
    for block in &blocks {
        let first: Vec<&str> = block
            .iter()
            .filter_map(|it| it.split('\t').next())
            .collect();
        assert_eq!(first[..3], ["time", "cluster", "node"], "{blocks:?}");
    }
    assert!(blocks[2].iter().any(|it| it.starts_with("writes\t")));
    // Its reader is gone.
    assert_eq!(top.wait().expect("it ends").code(), Some(141));

    let one = cluster.kvctl(&["status", "--node", "n1"]).ok();
    assert!(one.starts_with("n1\t"), "{one}");
    cluster.kvctl(&["status", "--node", "n9"]).expect_code(2);
    cluster.kvctl(&["top", "--interval", "1ms"]).expect_code(2);
}
