//! Tests disks that are full of keys: deleting and compacting gives the room back.

use std::time::Duration;

use kvd::client::Client;
use kvd::kv::command::{Command, KeyRange, Op};
use kvd_tests::{PATIENCE, binaries, client_options, eventually, open_runtime};
use test_tier::{need_long, skip};

use super::disks::with_own_mounts;
use super::{Small, VALUE_BYTES};
use crate::released::with_0_1_4;

/// Writes in flight: more than a segment holds, so that followers get entries that do not fit.
const IN_FLIGHT: usize = 64;
/// More keys than fit on a disk.
const KEYS_MAX: usize = 4000;

impl Small {
    /// Writes keys until the cluster refuses them for good. Half of them begin with `old/`, the
    /// others with `new/`.
    fn fill_with_keys(&self) {
        let options = client_options(&self.cluster, PATIENCE);
        let runtime = open_runtime();
        let client = runtime.block_on(async { Client::new(options) });
        let mut numbers = 0..KEYS_MAX;
        while self.cluster.kvctl_line("set probe v --timeout 60s").code != 7 {
            assert!(!numbers.is_empty(), "there is room for everything");
            runtime.block_on(put_many(&client, numbers.by_ref().take(IN_FLIGHT)));
        }
        runtime.block_on(client.close());
    }

    fn count(&self, prefix: &str) -> u64 {
        let line = format!("del --prefix {prefix} --dry-run --timeout 60s -o json");
        let count = self.cluster.kvctl_line(&line).json()["count"].as_u64();
        count.expect("a number")
    }

    fn run(&self, line: &str) {
        self.cluster
            .kvctl_line(&format!("{line} --timeout 60s"))
            .ok();
    }

    fn assert_takes_writes(&self) {
        eventually("writes to resume", || self.write(0).code == 0);
        self.assert_recovers();
    }
}

/// Some of the writes may be refused.
async fn put_many(client: &Client, numbers: impl Iterator<Item = usize>) {
    let mut pending = Vec::new();
    for number in numbers {
        let op = Op::Put {
            key: format!("{}/{number}", ["old", "new"][number % 2]).into(),
            value: vec![b'x'; VALUE_BYTES].into(),
            want_previous: false,
        };
        let write = client.submit(Command::Op(op)).await;
        pending.push(write.expect("the client is open"));
    }
    for write in pending {
        if let Err(error) = write.result().await {
            println!("{error}");
        }
    }
}

#[test]
fn deleting_revoking_and_compacting_give_the_room_back() {
    with_own_mounts(|| {
        let small = Small::start();
        let granted = small
            .cluster
            .kvctl_line("lease grant --ttl 1h -o json")
            .json();
        let lease = granted["id"].to_string().replace('"', "");
        small.fill_with_keys();
        let kept = small.count("new/");
        assert!(kept > 300, "only {kept} of the keys with new/ fit");
        let free = [0, 1, 2].map(|node| small.disks.free_bytes(node));

        small.run(&format!("lease revoke {lease}"));
        small.run("del --prefix old/");
        small.run("compact");
        small.run("compact");
        small.assert_takes_writes();
        let freed = kept * VALUE_BYTES as u64 / 2;
        for (node, free) in free.into_iter().enumerate() {
            eventually("free space", || small.disks.free_bytes(node) > free + freed);
        }
        assert_eq!((small.count("old/"), small.count("new/")), (0, kept));
    });
}

/// Each such deletion takes room in the log and gives none back. The reserve is one segment, as by
/// default.
#[test]
fn deletions_that_find_nothing_do_not_use_up_the_way_out() {
    with_own_mounts(|| {
        let mut small = Small::start();
        for node in &mut small.cluster.nodes {
            node.stop();
            node.configure(&[("log", "reserve_bytes", "256KiB".into())]);
        }
        small.cluster.start_all();
        small.cluster.leader();
        small.fill_with_keys();
        let options = client_options(&small.cluster, PATIENCE);
        open_runtime().block_on(async {
            let client = Client::new(options);
            // Together more than the free half of the disk.
            let delete = |number| Op::Delete {
                range: KeyRange::Key(format!("{number:01000}").into()),
                want_previous: false,
            };
            for _ in 0..500 {
                let txn = Command::Txn(kvd::kv::command::Txn {
                    compare: Vec::new(),
                    then: (0..25).map(delete).collect(),
                    otherwise: Vec::new(),
                });
                if let Err(error) = client.write(txn).await {
                    return println!("{error}");
                }
            }
        });
        small.run("del --prefix old/");
        small.run("compact");
        small.assert_takes_writes();
    });
}

/// n3 is full first, and falls behind by more than its disk holds. Then n2 is full too.
#[test]
fn nodes_with_smaller_disks_get_their_room_back() {
    with_own_mounts(|| {
        let small = Small::start();
        small.disks.shrink(1, 4 << 20);
        small.disks.shrink(2, 8 << 20);
        small.run("leader transfer n1");
        small.fill_with_keys();
        small.run("del --prefix old/ new/1 new/2 new/3");
        small.run("compact");
        small.assert_takes_writes();
    });
}

#[test]
fn nodes_that_are_killed_while_they_free_space_lose_nothing() {
    with_own_mounts(|| {
        let mut small = Small::start();
        small.fill_with_keys();
        let kept = small.count("new/");
        for (digit, pause_ms) in (1..=9).zip((0..).step_by(15)) {
            small.run(&format!("del --prefix old/{digit}"));
            small.run("compact");
            // Not a wait for anything: it chooses the moment of the crash.
            std::thread::sleep(Duration::from_millis(pause_ms));
            small.cluster.nodes.iter_mut().for_each(|node| node.kill());
            small.cluster.start_all();
            assert_eq!(small.count(&format!("old/{digit}")), 0);
            assert_eq!(small.count("new/"), kept);
        }
        small.assert_takes_writes();
    });
}

#[test]
fn disks_that_a_release_has_filled_get_their_room_back_after_the_upgrade() {
    if let Err(missing) = need_long() {
        return skip(&missing);
    }
    // The release is built first, because cargo has no network in the namespaces.
    with_0_1_4(|release| {
        with_own_mounts(|| {
            let mut small = Small::start_with(&release.programs);
            small.fill_with_keys();
            small.cluster.programs = binaries().clone();
            for node in &mut small.cluster.nodes {
                node.kill();
                node.program = binaries().kvd.clone();
            }
            small.cluster.start_all();
            small.run("del --prefix old/ new/");
            small.run("compact");
            small.assert_takes_writes();
        });
    });
}
