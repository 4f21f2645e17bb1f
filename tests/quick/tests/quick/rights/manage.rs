//! Tests `kvctl auth`, `user`, `role` and `whoami`.

use std::process::Command;

use kvd_tests::{Cluster, Terminal, run_command};
use serde_json::json;

use super::{Owner, assert_says, guarded};

/// Runs the commands that a refusal suggests, in a shell.
fn follow_advice(cluster: &Cluster, refusal: &str) {
    let first = refusal.lines().next().expect("a line");
    let (_, commands) = first.split_once(": kvctl ").expect("advice");
    let kvctl = cluster.kvctl_command(&[]);
    let mut shell = Command::new("sh");
    let script = format!("kvctl() {{ \"$0\" \"$@\"; }}; kvctl {commands}");
    shell.args(["-c", &script]).arg(kvctl.get_program());
    for (name, value) in kvctl.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    run_command(shell, b"").ok();
}

#[test]
fn commands_that_refusals_suggest_work_as_printed() {
    let cluster = guarded();
    cluster.kvctl_line("cert issue app").ok();
    let app = Owner(&cluster, "app");
    // The first line needs the user with the right to write, and then the right to read.
    for (line, refusals) in [
        ("incr it's$(odd)", 2),
        ("set -- -dash 1", 1),
        ("get app/ --prefix --count", 1),
        ("get m --range=p --count", 1),
        ("get  --range=c --count", 1),
    ] {
        for _ in 0..refusals {
            follow_advice(&cluster, &app.run(line).expect_code(6).stderr);
        }
        app.run(line).ok();
    }
    for line in ["ls", "user list"] {
        let refusal = app.run(line).expect_code(6).stderr;
        assert!(!refusal.contains(" grant "), "too wide a cure: {refusal}");
    }
}

#[test]
fn grant_adds_to_a_right_and_revoke_takes_only_its_part() {
    let cluster = Cluster::builder().nodes(1).build();
    let run = |line: &str| cluster.kvctl_line(line);
    run("role add r").ok();
    let granted = run("role grant r a/ --prefix --read").expect_code(0);
    assert!(!granted.stderr.contains("auth"), "{granted:?}");
    run("role grant r a/ --prefix --write").ok();
    assert_eq!(
        run("role show r").ok(),
        "r\t\nr\tread-write\tprefix\ta/\t\n"
    );
    run("role revoke r a/ --prefix --write").ok();
    assert_eq!(run("role show r").ok(), "r\t\nr\tread\tprefix\ta/\t\n");
    run("role revoke r a/ --prefix --write").expect_code(1);
    assert_says(
        &run("role revoke r a/b").expect_code(1),
        "it may read the keys under `a/`",
    );
    run("role grant r a/b").ok();
    assert_says(
        &run("role revoke r a/b"),
        "may still read the keys under `a/`",
    );
    run("role revoke r a/ --prefix").ok();
    for empty in [
        "role grant r  --prefix",
        "role grant r  --from-key",
        "role grant r --prefix",
    ] {
        run(empty).expect_code(2);
    }
    assert_eq!(run("role show r").ok(), "r\t\n");
    for (line, error) in [
        ("role add r", "name_taken"),
        ("role grant nope k", "no_such_role"),
        ("user grant nobody r", "no_such_user"),
    ] {
        let text = run(&format!("-o json {line}")).expect_code(1).text();
        assert!(text.contains(error), "{line}: {text}");
    }
}

#[test]
fn enabling_names_who_loses_access_and_dangerous_commands_ask() {
    let cluster = Cluster::builder().nodes(1).build();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    for line in [
        "cert issue stray --timeout 60s",
        "cert issue boss --admin --timeout 60s",
        "user add idle",
    ] {
        cluster.kvctl_line(line).ok();
    }
    let plan = cluster.kvctl_line("-o json auth enable --dry-run").json();
    assert_eq!(plan["without_access"], json!(["idle", "stray"]));
    let answer = |line: &str, keys: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let mut terminal = Terminal::start(&cluster.kvctl_command(&words), 120, 30);
        terminal.wait_for(&["in cluster test? [y/N]"]);
        terminal.press(keys);
        terminal.end().0
    };
    assert_eq!(answer("auth enable", "n\r"), 1);
    assert_eq!(
        Owner(&cluster, "stray").run("whoami").ok(),
        "stray\tclient\tall-keys\n"
    );
    assert_eq!(answer("auth enable", "y\r"), 0);
    for line in ["auth disable", "user remove app", "role remove app"] {
        cluster.kvctl_line(&format!("{line} --dry-run")).ok();
        assert_eq!(answer(line, "n\r"), 1);
    }
    let rights = "app\tclient\troles\napp\tread-write\tprefix\tapp/\t\n";
    assert_eq!(app.run("whoami").ok(), rights);
    assert_eq!(
        Owner(&cluster, "stray").run("whoami").ok(),
        "stray\tclient\tstatus\n"
    );
    app.is_refused("auth disable", "only administrators");
}

#[test]
fn password_is_never_shown_and_never_an_argument() {
    let cluster = Cluster::builder().nodes(1).build();
    let add = cluster.kvctl_command(&["user", "add", "ann", "--password"]);
    for (again, code) in [("sesame2\r", 2), ("ses\x03", 130), ("sesame1\r", 0)] {
        let mut terminal = Terminal::start(&add, 120, 30);
        terminal.wait_for(&["New password of ann:"]);
        terminal.press("sesame1\r");
        terminal.wait_for(&["The same again:"]);
        terminal.press(again);
        let (ended, screen) = terminal.end();
        assert_eq!(ended, code, "{screen}");
        assert!(!screen.contains("sesame"), "{screen}");
    }
    assert_eq!(cluster.kvctl_line("user list").ok(), "ann\t\tpassword\t-\n");
    for line in [
        "user add bob --password sesame",
        "user add bob --password=sesame",
        "-o json user password ann sesame",
        "user password ann",
    ] {
        let ran = cluster.kvctl_line(line).expect_code(2);
        assert!(!(ran.text() + &ran.stderr).contains("sesame"), "{ran:?}");
        assert_says(&ran, "--password-stdin");
    }
    let change = ["user", "password", "ann", "--password-stdin"];
    for (input, why) in [
        (&b"\n"[..], "empty"),
        (b"a\nb\n", "lines"),
        (&[b'x'; 1025], "1024"),
    ] {
        assert_says(&cluster.kvctl_with(&change, input).expect_code(2), why);
    }
    cluster.kvctl_line("user password ann --remove").ok();
    assert_eq!(cluster.kvctl_line("user list").ok(), "ann\t\t-\t-\n");
}

#[test]
fn shell_forgets_a_wrong_line_with_a_password() {
    let cluster = Cluster::builder().nodes(1).build();
    let mut terminal = Terminal::start(&cluster.kvctl_command(&["shell"]), 120, 30);
    terminal.wait_for(&["kvctl>"]);
    terminal.press("user add ann\r");
    terminal.wait_for(&["ann is added\nkvctl>"]);
    terminal.press("user password ann sesame\r");
    terminal.wait_for(&["reads it\nkvctl>"]);
    // The arrow key recalls the last line that was kept.
    terminal.press("\x1b[A\r");
    terminal.wait_for(&["there is a user \"ann\" already"]);
}

#[test]
fn steps_of_a_playbook_can_be_repeated() {
    let cluster = Cluster::builder().nodes(1).build();
    for noun in ["user", "role"] {
        for (verb, flag) in [("add", "--if-not-exists"), ("remove", "--if-exists")] {
            cluster.kvctl(&[noun, verb, "app", flag]).ok();
            assert!(
                cluster
                    .kvctl(&[noun, verb, "app", flag])
                    .ok()
                    .contains("nothing was changed")
            );
            cluster.kvctl(&[noun, verb, "app"]).expect_code(1);
        }
    }
    assert_ne!(cluster.kvctl_line("user add uid-0 --if-not-exists").code, 0);
}
