//! Tests `kvctl shell`, and the completion of keys, members and contexts.

use kvd_tests::{Cluster, Terminal, eventually, run_command};

#[test]
fn completion_knows_keys_members_and_contexts() {
    let cluster = Cluster::builder().nodes(1).build();
    for key in ["user/ann", "user/bob", "user/$(date)", "user/a b", "up"] {
        cluster.kvctl(&["set", key, "1"]).ok();
    }
    cluster.kvctl_line("init other n7=127.0.0.1:9").ok();
    cluster.kvctl_line("context use other").ok();
    let complete = |line: &str| {
        let mut command = cluster.kvctl_command(&["--", "kvctl"]);
        command.args(line.split(' ')).env("KVCTL_COMPLETE", "words");
        let ran = run_command(command, b"");
        assert_eq!(ran.stderr, "");
        ran.ok().replace("\t\n", "\n")
    };
    assert_eq!(complete("--context test get u"), "up\nuser/\n");
    assert_eq!(
        complete("del --context test up user/"),
        "user/ann\nuser/bob\n"
    );
    assert_eq!(complete("--context test node drain n"), "n1\n");
    assert_eq!(complete("--context test status --node "), "n1\n");
    assert_eq!(complete("context use t"), "test\n");
    assert_eq!(complete("--context "), "other\ntest\n");
    assert_eq!(complete("get u"), "", "that cluster does not run");
}

#[test]
fn shell_stops_a_script_at_its_first_failure() {
    let cluster = Cluster::builder().nodes(1).build();
    let script = b"# it's a comment\r\nset a 'x y' -q -o plain\n\nget a\nget absent\nset b 1\n";
    let ran = cluster
        .kvctl_with(&["shell", "-o", "json"], script)
        .expect_code(1);
    assert!(ran.text().contains(r#""value":"x y""#), "{ran:?}");
    assert!(ran.stderr.contains("line 5 failed"), "{ran:?}");
    cluster.kvctl_line("get b").expect_code(1);
}

#[test]
fn shell_completes_and_outlives_an_interrupted_command() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color purple").ok();
    let mut terminal = Terminal::start(&cluster.kvctl_command(&["shell"]), 100, 30);
    terminal.wait_for(&["kvctl>"]);
    terminal.press("wat\t--initial col\t\r");
    terminal.wait_for(&["watch --initial color", "purple"]);
    terminal.press("\x03");
    eventually("the next prompt", || {
        terminal.text().matches("kvctl>").count() == 2
    });
    terminal.press("exit\r");
    assert_eq!(terminal.end().0, 0);
}
