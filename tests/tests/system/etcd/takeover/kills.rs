//! etcd is killed before a takeover, or kvd during one.

use std::net::TcpStream;
use std::time::Duration;

use kvd_tests::etcd_calls::{put_of, try_put};
use kvd_tests::{EtcdHome, PATIENCE, open_runtime, wait_for};
use test_tier::{long, need_programs};

use super::{ETCD, KVD, client, home, session, within};

/// Returns the number of acknowledged writes.
fn kill_under_writer(home: &EtcdHome, round: u64) -> usize {
    let etcd = home.start(ETCD);
    open_runtime().block_on(async {
        let (client, mut acknowledged) = (client(home), 0);
        let writing = async {
            while try_put(&client, put_of(&format!("k/{acknowledged}"), "v"))
                .await
                .is_ok()
            {
                acknowledged += 1;
                // etcd commits every 100 ms, so its database often has all of a slow writer.
                tokio::time::sleep(Duration::from_millis(round % 2 * 200)).await;
            }
        };
        let killing = async {
            tokio::time::sleep(Duration::from_millis(350 + 7 * round)).await;
            drop(etcd);
        };
        tokio::join!(writing, killing);
        acknowledged
    })
}

#[test]
fn killed_etcd_is_refused_or_has_every_write() {
    within(home(), |home| {
        let (rounds, mut refused) = (if long() { 50 } else { 3 }, 0);
        for round in 0..rounds {
            let acknowledged = kill_under_writer(home, round);
            let mut kvd = home.spawn(KVD);
            let serves =
                || home.file("d/member/snap").is_file() && TcpStream::connect(home.clients).is_ok();
            if wait_for("a decision", PATIENCE, || {
                kvd.status().map(|_| true).or(serves().then_some(false))
            }) {
                kvd.wait_for_note("start etcd here once more");
                refused += 1;
                session(home, ETCD, "ctl get k/");
                kvd = home.start(KVD);
            }
            let found = home
                .run("ctl get k/ --prefix --print-value-only")
                .ok()
                .lines()
                .count();
            assert!(found >= acknowledged, "{found} of {acknowledged}");
            drop(kvd);
            home.run("rm -r d").ok();
        }
        println!("{refused} of {rounds} directories were refused");
    });
}

/// kvd is killed at its first call that makes or moves one of these paths.
const STEPS: [(&str, &str); 5] = [
    ("mkdir", "d/data/draft.tmp"),
    ("open", "d/data/from-etcd.tmp"),
    ("rename", "d/member/snap"),
    ("write", "d/member/snap"),
    ("rename", "d/member/wal"),
];

#[test]
fn killed_takeover_is_repeated_with_the_newest_data() {
    within(need_programs(&["strace"]).and_then(|()| home()), |home| {
        session(home, ETCD, "ctl put a old");
        home.run("mv d first").ok();
        for (call, path) in STEPS {
            home.run(&format!(
                "rm -rf d; cp -r first d
                strace -f -P $PWD/{path} -e inject=/^{call}:signal=KILL timeout 30 etcd $PORTS --data-dir $PWD/d || [ $? = 137 ]"
            ))
            .ok();
            let mut value = "old";
            if home.file("d/member/snap").is_dir() {
                value = "new";
                session(home, ETCD, "ctl put a new");
            }
            assert_eq!(
                session(home, KVD, "ctl get a"),
                format!("a\n{value}\n"),
                "{call} {path}"
            );
            assert!(home.file("d/member/etcd/wal").is_dir());
        }
    });
}
