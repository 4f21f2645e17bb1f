//! Tests the commands for data as a user with few rights.

use kvd_tests::{Background, eventually, run_command};

use super::{Owner, assert_says, guarded, write};

/// What every user may run.
const STATE: [&str; 8] = [
    "status",
    "health",
    "check ping --count 1",
    "check latency --duration 1ms",
    "top --count 1",
    "timeline --list",
    "member list",
    "lease list",
];

/// Commands that only read, and those that only write. `app/` stands for any prefix.
const READS: [&str; 11] = [
    "get app/k",
    "get app/ --prefix",
    "ls app/ --tree",
    "history app/k",
    "history app/ --prefix --since 1h",
    "export app/ --at 0s",
    "watch app/k --initial --count 1",
    "watch app/ --prefix --batch --count 1 -- true",
    "export app/",
    "del app/ --prefix --dry-run",
    "txn app/get.txn",
];
const WRITES: [&str; 6] = [
    "set app/w 1",
    "set app/t 1 --ttl 1h",
    "del app/w",
    "del app/t --prefix",
    "import app/pairs.tsv",
    "txn app/put.txn",
];
const BOTH: [&str; 8] = [
    "incr app/n",
    "cas app/k 1 1",
    "set app/k 1 --prev",
    "edit app/e",
    "lock app/job -- true",
    "lock app/cron --at-least 1h -- true",
    "register app/service here -- true",
    "apply app/tree.env --prefix app/tree/ --prune",
];

#[test]
fn commands_work_within_the_right_and_name_it_outside() {
    let cluster = guarded();
    for prefix in ["app", "other"] {
        std::fs::create_dir(cluster.home().join(prefix)).unwrap();
        write(
            &cluster,
            &format!("{prefix}/get.txn"),
            &format!("get {prefix}/k\n"),
        );
        write(
            &cluster,
            &format!("{prefix}/put.txn"),
            &format!("put {prefix}/p 1\n"),
        );
        write(
            &cluster,
            &format!("{prefix}/pairs.tsv"),
            &format!("{prefix}/i\t1\n"),
        );
        write(&cluster, &format!("{prefix}/tree.env"), "A=1\n");
        cluster.kvctl_line(&format!("set {prefix}/k 1")).ok();
    }
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    let reader = Owner::with_right(&cluster, "reader", "app/ --prefix --read");
    let writer = Owner::with_right(&cluster, "writer", "app/ --prefix --write");
    let mut wrong = Vec::new();
    let mut expect = |owner: &Owner<'_>, line: &str, is_allowed: bool| {
        let ran = owner.run(line);
        let names_right = ran.code == 6 && ran.stderr.contains("kvctl role grant");
        if !(if is_allowed {
            ran.code == 0
        } else {
            names_right
        }) {
            wrong.push(format!("{}: {line}: {}{}", owner.1, ran.text(), ran.stderr));
        }
    };
    for line in STATE {
        expect(&reader, line, true);
        expect(&writer, line, true);
    }
    for line in [&READS[..], &WRITES, &BOTH].concat() {
        expect(&app, line, true);
        expect(&app, &line.replace("app/", "other/"), false);
        // An edit or a push that changes nothing writes nothing, so the reader takes new keys.
        expect(
            &reader,
            &line.replace("app/e", "app/f").replace("tree/", "new/"),
            READS.contains(&line),
        );
        expect(&writer, line, WRITES.contains(&line));
    }
    expect(&app, "check perf --duration 5s", false);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    app.is_refused("lock job -- true", "role grant app job/ --write --prefix");
    app.is_refused("get other/k", "kvctl whoami");
}

#[test]
fn completion_leads_to_the_keys_that_may_be_read_and_to_users_and_roles() {
    let cluster = guarded();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    cluster.kvctl_line("set app/key 1").ok();
    cluster.kvctl_line("set apple 1").ok();
    let complete = |mut command: std::process::Command| {
        command.env("KVCTL_COMPLETE", "words");
        run_command(command, b"").ok()
    };
    assert_eq!(complete(app.command("-- kvctl get a")), "app/\t\n");
    assert_eq!(complete(app.command("-- kvctl get app/")), "app/key\t\n");
    for group in ["user", "role"] {
        let words = ["--", "kvctl", group, "show", "a"];
        assert_eq!(complete(cluster.kvctl_command(&words)), "app\t\n");
    }
}

#[test]
fn import_with_a_forbidden_key_stops_and_says_what_it_has_written() {
    let cluster = guarded();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    let prefix = |number| if number == 250 { "other" } else { "app" };
    let lines = (0..600).map(|number| format!("{}/{number:03}\t1\n", prefix(number)));
    write(&cluster, "pairs.tsv", &lines.collect::<String>());
    let ran = app.run("import pairs.tsv --batch 10").expect_code(6);
    assert_says(&ran, "may not write the key `other/250`");
    assert_says(&ran, "certainly written before: 250;");
    assert_says(&ran, "may be written too");
    assert_eq!(app.run("get app/ --range app/260 --count").ok(), "250\n");
    cluster.kvctl_line("role grant app other/250").ok();
    app.run("import pairs.tsv --batch 10 --resume").ok();
    assert_eq!(app.run("get app/ --prefix --count").ok(), "599\n");
}

#[test]
fn watch_and_lock_end_with_their_right_and_top_with_its_certificate() {
    let cluster = guarded();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    app.run("set app/k 1").ok();
    write(&cluster, "job", "echo begun; exec sleep 600");
    let running = [
        "watch app/k --initial",
        // Its first renewal is minutes away.
        "lock app/job --ttl 1h -- sh job",
        "top --interval 200ms",
        "timeline --follow",
    ];
    let running = running.map(|line| Background::start(app.command(line)));
    running.iter().for_each(|it| drop(it.line()));
    let [mut watch, mut lock, mut top, mut events] = running;
    cluster.kvctl_line("role revoke app app/ --prefix").ok();
    assert_eq!(watch.end(), Some(6));
    watch.wait_for_note("kvctl role grant app app/k --read");
    assert_eq!(lock.end(), Some(5));
    lock.wait_for_note("its right has ended");
    cluster.kvctl_line("cert revoke app").ok();
    assert_eq!((top.end(), events.end()), (Some(6), Some(6)));
    let health = app.run("health").expect_code(1).text();
    assert!(
        health.contains("not authorised") && !health.contains("recover"),
        "{health}"
    );
}

#[test]
fn lock_stays_held_when_its_lease_gets_a_key_that_the_rival_may_not_read() {
    let cluster = guarded();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    let _holder =
        Background::start(cluster.kvctl_command(&["elect", "app/job", "me", "--ttl", "1h"]));
    eventually("the holder", || app.run("elect app/job --show").code == 0);
    let leases = cluster.kvctl_line("lease list").ok();
    let lease = leases.split('\t').next().unwrap();
    for key in ["a-secret", "secret"] {
        cluster.kvctl(&["set", key, "1", "--lease", lease]).ok();
    }
    app.run("lock app/job --no-wait -- true").expect_code(4);
    assert!(app.run("lease list").ok().starts_with(lease));
    assert!(
        app.run(&format!("lease show {lease}"))
            .ok()
            .ends_with("\t1\n")
    );
    let other = Owner::with_right(&cluster, "other", "secret");
    assert_eq!(other.run("lease list").ok(), "");
}
