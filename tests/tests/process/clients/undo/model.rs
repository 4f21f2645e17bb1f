//! Undoes random writes beside a concurrent writer, with commands that are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use kvd::client::Client;
use kvd::client::Consistency;
use kvd::kv::command::{KeyRange, RangeQuery};
use kvd_tests::{Cluster, PATIENCE, client_options, open_runtime, run_command};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

const KEYS: usize = 120;
const ROUNDS: usize = 12;

/// The value and the lease of each key.
type State = BTreeMap<Bytes, (Bytes, u64)>;

fn key(number: usize) -> Bytes {
    format!("p/{number:03}").into()
}

async fn state_at(client: &Client, revision: u64) -> State {
    let mut state = State::new();
    let mut query = RangeQuery::new(KeyRange::All);
    loop {
        let page = client.read_at_with_leases(revision, query.clone(), Consistency::Linearizable);
        let ((items, after), leases) = page.await.expect("the cluster serves");
        let items = items.into_iter().zip(leases.expect("the leases"));
        state.extend(items.map(|(item, lease)| (item.key, (item.value, lease))));
        query.after = after;
        if query.after.is_none() {
            return state;
        }
    }
}

/// Changes these keys in one revision. Some get the lease, if it is not 0.
async fn write(client: &Client, keys: &[usize], lease: u64, chance: &mut StdRng) -> u64 {
    let mut txn = client.txn();
    for key in keys.iter().copied().map(key) {
        let mut value = vec![0; 1_000];
        chance.fill(&mut value[..]);
        txn = match chance.random_range(0..12) {
            0 => txn.delete(key),
            1 if lease != 0 => txn.put_leased(key, value, lease),
            _ => txn.put(key, value),
        };
    }
    txn.run().await.expect("the cluster serves").revision
}

/// Kills one run after a delay, and lets a second one finish. Returns what both have shown, and the report.
fn undo_twice([mut first, second]: [Command; 2], log: &Path, delay: Duration) -> (String, Value) {
    first
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(log).expect("a new file"));
    let mut first = first.spawn().expect("kvctl starts");
    // The delay only chooses where the command ends.
    std::thread::sleep(delay);
    first.kill().expect("it is our child");
    first.wait().expect("it is our child");
    let second = run_command(second, b"");
    let report: Value = serde_json::from_str(&second.text()).expect("a report");
    assert_eq!(
        report["complete"].as_bool().map(|is| i32::from(!is)),
        Some(second.code),
        "{report}"
    );
    (
        fs::read_to_string(log).expect("the notes") + &second.stderr,
        report,
    )
}

async fn round(cluster: &Cluster, client: &Client, is_one_revision: bool, chance: &mut StdRng) {
    let lease = client
        .grant_lease(Duration::from_secs(3_600))
        .await
        .expect("the cluster serves");
    let all: Vec<usize> = (0..KEYS).collect();
    for keys in all.chunks(20) {
        write(client, keys, lease, chance).await;
    }
    let before = client.newest_revision().await.expect("the cluster serves");
    let former = state_at(client, before).await;
    if chance.random_bool(0.6) {
        cluster.kvctl_line("del p/ --prefix").ok();
    } else {
        write(client, &all[..25], lease, chance).await;
    }
    let mistake = state_at(client, before + 1).await;
    write(client, &all[20..30], lease, chance).await;
    if chance.random_bool(0.3) {
        client
            .revoke_lease(lease)
            .await
            .expect("the cluster serves");
    }
    let began = client.newest_revision().await.expect("the cluster serves");
    let line = if is_one_revision {
        format!("undo {} -o json", before + 1)
    } else {
        format!("undo --prefix p/ --to {before} -o json")
    };
    let delay = Duration::from_millis(chance.random_range(0..200));
    // Each key is written once: an undo cannot notice a key that has come and gone since it looked.
    let mut keys = (chance.random_range(0..3)..KEYS).step_by(3).rev();
    let mut own = BTreeSet::new();
    let command = || cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>());
    let (commands, log) = ([command(), command()], cluster.home().join("shown"));
    let undoing = std::thread::spawn(move || undo_twice(commands, &log, delay));
    while let Some(number) = keys.next().filter(|_| !undoing.is_finished()) {
        let put = client.txn().put(key(number), "concurrent");
        own.insert(put.run().await.expect("the cluster serves").revision);
    }
    let (shown, report) = undoing.join().expect("both runs end");

    let newest = client.newest_revision().await.expect("the cluster serves");
    let mut watch = client
        .watch(KeyRange::All)
        .with_previous()
        .from_revision(before + 1);
    let mut last_changes = BTreeMap::new();
    while let Some(revision) = watch.next_until(newest).await.expect("the cluster serves") {
        let (number, changes) = (revision.revision, revision.changes);
        if number > began && !own.contains(&number) {
            let (found, left) = (
                state_at(client, number - 1).await,
                state_at(client, number).await,
            );
            for change in &changes {
                let name = change.key.escape_ascii();
                assert!(
                    left.get(&change.key) == former.get(&change.key),
                    "{name} differs"
                );
                assert!(
                    found.get(&change.key).is_none_or(|(_, lease)| *lease == 0),
                    "{name} had a lease"
                );
                assert!(
                    !is_one_revision || last_changes[&change.key] == before + 1,
                    "{name} had changed"
                );
                let lost = change
                    .previous
                    .as_ref()
                    .map(|item| format!("{name}, written at revision {}\n", item.mod_revision));
                assert!(
                    lost.is_none_or(|line| shown.contains(&line)),
                    "{name} was not shown"
                );
            }
        }
        last_changes.extend(changes.into_iter().map(|change| (change.key, number)));
    }
    let present = state_at(client, newest).await;
    for key in (0..KEYS)
        .map(key)
        .filter(|key| mistake.get(key) != former.get(key))
    {
        let is_named = report["left"]
            .to_string()
            .contains(&key.escape_ascii().to_string());
        let is_done = present.get(&key) == former.get(&key) || own.contains(&last_changes[&key]);
        assert!(is_done || is_named, "{key:?} is neither undone nor named");
    }
    assert!(super::saved_files(cluster).is_empty());
}

#[test]
fn no_unshown_write_is_lost_and_undone_keys_have_their_former_bytes() {
    let mut chance = StdRng::seed_from_u64(test_tier::seed("KVD_TEST_UNDO_SEED"));
    let cluster = super::with_small_writes();
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        for number in 0..ROUNDS {
            round(&cluster, &client, number % 2 == 0, &mut chance).await;
        }
        client.close().await;
    });
}
