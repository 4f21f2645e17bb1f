//! Compares one store with the model of etcd's API, without a cluster. This reaches many more states
//! than the simulator does in the same time.

use std::collections::BTreeSet;

use bytes::Bytes;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, CommandResult, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::history::HistoryChange;
use kvd_api::lease::LeaseChange;
use kvd_api::limits::StoreLimits;
use kvd_sim::check::etcd::{Model, agrees};
use kvd_sim::sim::etcd::{draw, read};
use kvd_store::{Applied, SnapshotContext, SnapshotReader, SnapshotWriter, Store};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const SEEDS: u64 = 60;
const COMMANDS: usize = 250;
/// Queries after each command.
const QUERIES: usize = 6;
/// The log time from one entry to the next.
const ENTRY_MS: u64 = 50;

fn now_ms(store: &Store) -> u64 {
    store.applied_index() * ENTRY_MS
}

fn apply(store: &mut Store, command: &Command) -> CommandResult {
    let (command, node) = (command.encode(), Principal::new(Role::Internal, "n1"));
    let envelope = CommandEnvelope {
        principal: node.borrowed(),
        session: SessionRef::None,
        sequence: 0,
        done_below: 0,
        log_time_ms: now_ms(store),
        command_crc: command_crc(&command),
        command: &command,
    };
    match store.apply(store.applied_index() + 1, &envelope.encode()) {
        Applied::Done { result, .. } => result,
        Applied::Refused(refusal) => panic!("refused: {refusal}"),
    }
}

/// A command of a client, or one that a leader issues.
fn command(store: &Store, rng: &mut StdRng) -> Command {
    let revision = store.revision().saturating_sub(rng.random_range(0..6));
    let ids = store.leases().ids_after(0).collect();
    match rng.random_range(0..100) {
        0 => Command::History(HistoryChange::Compact { revision }),
        1 => Command::History(HistoryChange::CompactThrough { revision }),
        2..8 => Command::Lease(LeaseChange::Expire { ids }),
        _ => draw::command(store.revision(), rng),
    }
}

fn through_snapshot(store: &Store) -> Store {
    let context = SnapshotContext {
        term: 1,
        configuration: Bytes::new(),
        configuration_index: 0,
        members: Vec::new(),
        cluster: 1,
        cluster_version: 1,
    };
    let blocks = SnapshotWriter::new(store.clone(), context);
    let bytes: Vec<u8> = blocks.flatten().collect();
    let read = SnapshotReader::read(StoreLimits::default(), &bytes);
    let (_, loaded) = read.expect("the snapshot is intact");
    assert_eq!(loaded.state_hash(), store.state_hash());
    loaded
}

/// Returns the names of the results that occurred.
fn compare(seed: u64) -> BTreeSet<String> {
    let mut rng = StdRng::seed_from_u64(seed);
    let (mut store, mut model) = (Store::new(StoreLimits::default()), Model::default());
    let mut seen = BTreeSet::new();
    for step in 0..COMMANDS {
        let command = match step {
            0 => Command::History(HistoryChange::Keep(store.history_limits())),
            _ => command(&store, &mut rng),
        };
        let expected = model.run(&command, now_ms(&store));
        let result = apply(&mut store, &command);
        assert!(
            agrees(&result, &expected),
            "seed {seed}: {command:?}: {result:?}, not {expected:?}"
        );
        seen.extend(result.results.iter().map(name));
        match rng.random_range(0..20) {
            0 => store = through_snapshot(&store),
            1..6 => _ = store.free_history(rng.random_range(1..4)),
            _ => {}
        }
        for query in (0..QUERIES).map(|_| draw::query(store.revision(), &mut rng)) {
            let (found, expected) = (read(&store, &query), model.read(&query));
            assert_eq!(found, expected, "seed {seed}, step {step}: {query:?}");
        }
    }
    seen
}

fn name(result: &impl std::fmt::Debug) -> String {
    let text = format!("{result:?}");
    text.chars().take_while(char::is_ascii_alphabetic).collect()
}

#[test]
fn store_agrees_with_the_model_across_compactions_and_snapshots() {
    let seen: BTreeSet<String> = (0..SEEDS).flat_map(compare).collect();
    let all = [
        "Compacted",
        "Deleted",
        "FutureRevision",
        "LeaseExists",
        "LeaseGranted",
        "NoSuchKey",
        "NoSuchLease",
        "NoSuchRevision",
        "Ran",
        "WrittenTwice",
    ];
    assert_eq!(Vec::from_iter(seen), all);
}
