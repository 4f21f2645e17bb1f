//! Clusters that start from a restored state.

use std::time::SystemTime;

use kvd::bootstrap::{NewCluster, bundle_file};
use kvd::client::Client;
use kvd::exit::ExitCode;
use kvd::join::join_file;
use kvd::kv::Store;
use kvd::kv::auth::{Principal, Role};
use kvd::kv::command::{Command, KeyValue, Op, RangeQuery, command_crc};
use kvd::kv::envelope::{CommandEnvelope, SessionRef};
use kvd::kv::limits::StoreLimits;
use kvd::node::Node;
use kvd::restore::FirstState;
use kvd_api::protocol::Consistency;

use super::support::PATIENCE;

fn put(value: &str) -> Command {
    Op::Put {
        key: "color".into(),
        value: value.to_owned().into(),
        want_previous: false,
    }
    .into()
}

/// `color` was written twice in a session.
fn old_store() -> Store {
    let mut store = Store::new(StoreLimits::default());
    let client = Principal::new(Role::Client, "app");
    for (index, value) in [(1, "red"), (2, "blue")] {
        let command = put(value).encode();
        let payload = CommandEnvelope {
            principal: client.borrowed(),
            session: SessionRef::Named(7),
            sequence: index,
            done_below: 1,
            log_time_ms: index,
            command_crc: command_crc(&command),
            command: &command,
        };
        store.apply(index, &payload.encode());
    }
    assert_eq!((store.revision(), store.sessions().len()), (2, 1));
    store
}

async fn color(client: &Client) -> KeyValue {
    let query = RangeQuery::key("color");
    let answer = client.read(query, Consistency::Linearizable).await;
    answer.unwrap().result.items.remove(0)
}

#[tokio::test]
async fn nodes_that_begin_with_a_state_serve_it_and_count_on_above_it() {
    let home = tempfile::tempdir().unwrap();
    let keys = home.path().join("keys");
    let founding = NewCluster::on_loopback("again", 3).unwrap();
    let first = FirstState::of(old_store(), SystemTime::now());
    assert_eq!(first.store().sessions().len(), 0);
    first.write(&founding, &keys).unwrap();
    let start = |name: &str| {
        let dir = home.path().join(name);
        let (bundle, joined) = join_file(&bundle_file(&keys, name), Some(&dir)).unwrap();
        assert_eq!(bundle.cluster, founding.cluster());
        Node::start(joined.config).unwrap()
    };
    let nodes = ["n1", "n2", "n3"].map(start);
    for node in &nodes {
        let found = color(&node.client(PATIENCE)).await;
        assert_eq!((&found.value[..], found.version), (&b"blue"[..], 2));
    }
    let client = nodes[0].client(PATIENCE);
    let written = client.write(put("green")).await.unwrap();
    assert_eq!(written.revision, first.store().revision() + 1);
    assert_eq!(color(&client).await.version, 3);
}

#[test]
fn state_that_was_damaged_on_the_way_is_refused_and_the_join_can_be_repeated() {
    let home = tempfile::tempdir().unwrap();
    let keys = home.path().join("keys");
    let founding = NewCluster::on_loopback("again", 1).unwrap();
    let first = FirstState::of(old_store(), SystemTime::now());
    first.write(&founding, &keys).unwrap();
    let (file, dir) = (bundle_file(&keys, "n1"), home.path().join("n1"));
    let whole = std::fs::read(&file).unwrap();
    let mut changed = whole.clone();
    changed[whole.len() - 50] ^= 1;
    // A bundle without its state looks like that of an empty cluster.
    let state = whole.windows(8).position(|bytes| bytes == b"KVDSNAP\0");
    let bare = &whole[..state.unwrap()];
    for damaged in [&whole[..whole.len() - 1], bare, &changed] {
        std::fs::write(&file, damaged).unwrap();
        let failure = join_file(&file, Some(&dir)).unwrap_err();
        assert_eq!(failure.code, ExitCode::DataDamaged, "{failure}");
        assert_eq!(failure.file.as_ref(), Some(&file));
        assert!(!dir.join("data/identity").exists());
    }
    std::fs::write(&file, &whole).unwrap();
    join_file(&file, Some(&dir)).unwrap();
}
