//! The commands for keys, leases, locks and elections.

use kvd_tests::eventually;

use super::output::Varies;
use super::session::Session;

const FORMS: &[&str] = &["simple", "json", "fields"];

pub(super) fn reads_and_writes(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "version
        get a -w json
        put a 1
        put a 2 --prev-kv
        put b/1 z -w json
        put b/2 y -w fields
        put b/2 x --prev-kv -w json
        put b/3 ''
        put a --ignore-value
        put a 3 --ignore-lease
        put missing --ignore-value
        put '' 1
        put a 1 --lease=1234
        get a --print-value-only
        get a --hex
        get a --rev=2
        get a --rev=99
        get a --consistency=s
        get a b/2
        get b/2 a
        get b/2 --from-key --keys-only
        get '' --prefix --limit=2 -w json
        get '' --prefix --count-only -w fields
        get b/ --prefix --order=DESCEND
        get b/ --prefix --sort-by=VALUE
        get '' --from-key --sort-by=MODIFY --order=DESCEND --limit=1
        get ''
        del missing
        del b/3 -w json",
    );
    session.run_as(Varies::Nothing, "get b/ --prefix", FORMS);
    session.run_with_input("put c/1", "two\nlines");
    session.run(
        Varies::Nothing,
        "put c/2 2
        put d 4
        del c/ --prefix --prev-kv
        del d --from-key --prev-kv -w fields",
    );
}

pub(super) fn transactions(session: &mut Session) {
    for form in FORMS {
        let input =
            "value(\"a\") = \"3\"\nmod(\"a\") > \"0\"\n\nput t 1\nget t\ndel b/1\n\nget a\n\n";
        session.run_with_input(&format!("txn -w {form}"), input);
    }
    for input in [
        "version(\"t\") < \"3\"\n\nput t 2\n\nget b/ --prefix\n\n",
        "create(\"new\") = \"0\"\n\ndel t --prev-kv\n\n\n",
        "\nput t 1\nput t 2\n\n\n",
        "\nget a --rev=99\n\n\n",
    ] {
        session.run_with_input("txn", input);
    }
    session.run_with_input("txn --interactive", "\nput t 3\n\n\n");
}

pub(super) fn history(session: &mut Session) {
    let watch = session.start("watch b/ --prefix --rev=1 --prev-kv");
    session.read("watch of the past", &watch, 24);
    session.run(Varies::Nothing, "put b/4 live");
    session.read("watch of a new key", &watch, 3);
    for (line, lines) in [
        ("watch b/4 --rev=1 -w json", 1),
        ("watch b/4 --rev=1 -w fields", 11),
        ("watch b/4 b/5 --rev=1 --hex", 3),
        ("watch b/4 --rev=1 -- /usr/bin/printenv ETCD_WATCH_KEY", 4),
    ] {
        session.read(line, &session.start(line), lines);
    }
    session.run(
        Varies::Nothing,
        "compaction 3
        compaction 3
        compaction 5 --physical
        compaction 99
        get a --rev=4
        get a --rev=5
        watch a --rev=4
        watch a --rev=4 -w json
        watch b a",
    );
}

pub(super) fn leases(session: &mut Session) {
    let granted = session.try_out("lease grant 600");
    session.record("lease grant 600", Varies::Nothing, &granted);
    session.define("LEASE", granted.ok().split(' ').nth(1).expect("an id"));
    session.run(
        Varies::Nothing,
        "put leased 1 --lease=LEASE\nget leased -w json",
    );
    session.run_as(Varies::Nothing, "lease list", FORMS);
    session.run_as(Varies::Nothing, "lease keep-alive LEASE --once", FORMS);
    session.run_as(
        Varies::Nothing,
        "lease timetolive LEASE --keys",
        &FORMS[..2],
    );
    session.run(Varies::Figures, "lease timetolive LEASE -w fields");
    let renewals = session.start("lease keep-alive LEASE");
    session.read("lease keep-alive", &renewals, 1);
    session.run(
        Varies::Nothing,
        "lease revoke LEASE
        lease revoke LEASE
        lease timetolive LEASE
        lease keep-alive LEASE
        lease keep-alive LEASE --once
        lease list
        get leased -w json
        lease grant 9000000001
        lease grant 600 -w json
        lease grant 600 -w fields",
    );
}

pub(super) fn locks(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "lock job --ttl=600 /usr/bin/printenv ETCD_LOCK_KEY ETCD_LOCK_REV
        lock job --ttl=600 /bin/false",
    );
    take_turns(session, "lock door --ttl=600", "door/");
}

pub(super) fn elections(session: &mut Session) {
    take_turns(session, "elect mayor proposal", "mayor/");
    let leader = session.start("elect chair first");
    session.read("elect", &leader, 2);
    session.read("elect --listen", &session.start("elect chair --listen"), 2);
    session.interrupt("elect", leader);
}

/// The second command waits until the first one is interrupted. Each prints a key and its value.
fn take_turns(session: &mut Session, line: &str, prefix: &str) {
    let first = session.start(line);
    session.read(line, &first, 2);
    let second = session.start(line);
    eventually("the second one to wait", || {
        session
            .try_out(&format!("get {prefix} --prefix -w json"))
            .json()["count"]
            == 2
    });
    session.run(Varies::Nothing, &format!("get {prefix} --prefix"));
    session.interrupt(line, first);
    session.read(line, &second, 2);
    session.interrupt(line, second);
    session.run(Varies::Nothing, &format!("get {prefix} --prefix -w json"));
}

/// The cluster is both the source and the destination.
pub(super) fn mirror(session: &mut Session) {
    let wait_for_copy = |session: &Session, key: &str| {
        eventually(key, || {
            !session.try_out(&format!("get {key}")).ok().is_empty()
        });
    };
    let _mirror = session.start("make-mirror URL1 --prefix=b/ --dest-prefix=copy/");
    wait_for_copy(session, "copy/4");
    session.run(Varies::Nothing, "del b/2\nput b/5 later");
    wait_for_copy(session, "copy/5");
    session.run(Varies::Nothing, "get copy/ --prefix");
}

/// `check perf` takes a minute.
pub(super) fn checks(session: &mut Session) {
    session.run(
        Varies::Verdicts,
        "check datascale
        check perf --auto-compact --auto-defrag",
    );
}
