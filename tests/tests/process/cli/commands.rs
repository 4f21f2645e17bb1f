//! Commands of `kvctl` for people: `edit`, `ls --tree`, and `check`.

mod key_leases;

use kvd_tests::{Cluster, PATIENCE, Ran, Terminal, run_command, wait_for};

/// Runs `kvctl edit` with a shell command as the editor, which gets the file as `$1`.
fn edit(cluster: &Cluster, key: &str, editor: &str) -> Ran {
    let mut command = cluster.kvctl_command(&["edit", key]);
    command.env("EDITOR", format!("edit() {{ {editor}; }}; edit"));
    run_command(command, b"")
}

#[test]
fn edit_writes_the_new_text_unless_the_key_has_changed() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl(&["set", "motd", "one"]).ok();
    edit(&cluster, "motd", "echo two > \"$1\"").ok();
    assert_eq!(cluster.kvctl(&["get", "motd"]).ok(), "two");
    let same = edit(&cluster, "motd", ":").ok();
    assert!(same.contains("was not changed"), "{same}");
    edit(&cluster, "new", "echo three > \"$1\"").ok();
    assert_eq!(cluster.kvctl(&["get", "new"]).ok(), "three");

    // Somebody else writes the key while the editor is open.
    let kvctl = cluster.kvctl_command(&[]);
    let other = format!(
        "echo mine > \"$1\"; '{}' set motd theirs",
        kvctl.get_program().display()
    );
    let refused = edit(&cluster, "motd", &other).expect_code(1);
    assert_eq!(cluster.kvctl(&["get", "motd"]).ok(), "theirs");
    let (_, file) = refused
        .stderr
        .split_once("your text is in ")
        .expect("a file");
    let file = file.lines().next().expect("a file");
    let kept = std::fs::read_to_string(file).expect("the text is kept");
    std::fs::remove_file(file).expect("it is ours");
    assert_eq!(kept, "mine\n");

    edit(&cluster, "motd", "false").expect_code(1);
    cluster
        .kvctl(&["edit", "motd", "--no-input"])
        .expect_code(2);

    // A real editor needs the terminal.
    let mut command = cluster.kvctl_command(&["edit", "motd"]);
    command.env("EDITOR", "read line; echo \"$line\" >");
    let mut terminal = Terminal::start(&command, 80, 24);
    terminal.press("typed\r");
    let (code, shown) = terminal.end();
    assert_eq!(code, 0, "{shown}");
    assert_eq!(cluster.kvctl(&["get", "motd"]).ok(), "typed");
}

#[test]
#[ignore = "slow"]
fn checks_pass_on_a_sound_cluster_and_name_a_dead_node() {
    let mut cluster = Cluster::start();
    for key in ["user/1/name", "user/1/mail", "user/2", "x"] {
        cluster.kvctl(&["set", key, "v"]).ok();
    }
    let tree = cluster.kvctl(&["ls", "--tree", "-o", "table"]).ok();
    assert!(
        tree.starts_with("user/  3 keys\n  1/  2 keys\n    mail\n"),
        "{tree}"
    );
    let times = cluster
        .kvctl(&["check", "latency", "--duration", "200ms"])
        .ok();
    assert_eq!(times.lines().count(), 3, "{times}");

    let linearizable = wait_for("enough requests", PATIENCE, || {
        let ran = cluster.kvctl(&["check", "linearizable", "--duration", "2s"]);
        (!ran.text().contains("too few to tell")).then_some(ran)
    });
    println!("{}", linearizable.text());
    assert!(linearizable.ok().starts_with("PASS\tlinearizable\t"));
    println!("{}", cluster.kvctl(&["check", "data"]).ok());
    // Whether this machine is fast enough is not of interest here.
    for check in [
        ["check", "disk"].as_slice(),
        &["check", "perf", "--duration", "1s"],
    ] {
        let ran = cluster.kvctl(check);
        println!("{}", ran.text());
        assert!(ran.code <= 1, "{ran:?}");
        assert!(ran.text().lines().count() >= 2, "{ran:?}");
    }
    let left = cluster.kvctl(&["get", "kvctl-check/", "--prefix", "--count"]);
    assert_eq!(left.ok(), "0\n");

    let leader = cluster.leader();
    let dead = (leader + 1) % 3;
    cluster.nodes[dead].kill();
    let name = format!("n{}", dead + 1);
    for command in [
        ["check", "net"].as_slice(),
        &["check", "data"],
        &["check", "ping", "-n", "2"],
    ] {
        let ran = cluster.kvctl(command).expect_code(1);
        println!("{}", ran.text());
        let text = ran.text();
        let mut lines = text.lines();
        let of_dead = lines.find(|line| line.split('\t').any(|field| field == name));
        assert!(
            of_dead.is_some_and(|it| it.contains("connection refused")),
            "{text}"
        );
    }
    cluster.kvctl(&["check", "ping", "n9"]).expect_code(2);
}
