//! Tests `--authors` of `history` and `watch`.

use std::process::Command;

use kvd_tests::{eventually, run_command};

use super::{Owner, guarded};

/// A time near the present, in the form of RFC 3339.
fn utc(offset: &str) -> String {
    let mut date = Command::new("date");
    date.args(["-u", "-d", offset, "+%FT%T"]);
    run_command(date, b"").ok()
}

#[test]
fn history_and_watch_name_the_author_and_the_time() {
    let cluster = guarded();
    let app = Owner::with_right(&cluster, "app", "app/ --prefix");
    let first = app.run("-o json set app/k 1").json()["revision"].clone();
    cluster.kvctl_line("set app/k 2 --ttl 1s").ok();
    eventually("the end of the lease", || app.run("get app/k").code == 1);

    let history = app.run("history app/k --authors").ok();
    let rows: Vec<Vec<&str>> = history.lines().map(|it| it.split('\t').collect()).collect();
    assert_eq!(rows[0][2..], ["client", "app", "put", "app/k", "1"]);
    assert_eq!(
        rows[1][2..],
        ["administrator", "admin", "put", "app/k", "2"]
    );
    assert_eq!([rows[2][2], rows[2][4]], ["cluster", "delete"]);
    let time = rows[0][1].to_owned();
    assert!((utc("-10 min")..utc("10 min")).contains(&time), "{history}");

    let watch = format!("watch app/ --prefix --rev {first} --authors");
    assert_eq!(app.run(&format!("{watch} --count 3")).ok(), history);
    let event = app.run(&format!("{watch} --count 1 -o json")).json();
    assert_eq!(event["author"], "app");
    let command = format!("{watch} --count 2 -- printenv KVD_AUTHOR");
    assert_eq!(app.run(&command).ok(), "app\nadmin\n");
    let released = app.run("history app/k").ok();
    assert!(
        released.starts_with(&format!("{first}\tput\tapp/k\t1\n")),
        "{released}"
    );
}
