//! A program that was written for release `ed58980`, and compiles there too. It is not changed.

use std::time::Duration;

use kvd::client::{Client, ClientOptions};
use kvd::driver::{ClientId, Driver, DriverOptions, Effect, Event, HASH_EVERY, TURN_APPLY_BYTES};
use kvd::found::Founding;
use kvd::join::join;
use kvd::kv::auth::{Principal, Role};
use kvd::kv::command::{Command, Op, OpResult, RangeQuery, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd::kv::limits::{CommandLimits, StoreLimits};
use kvd::kv::store::Store;
use kvd::log_cache::LogCache;
use kvd::log_worker::LogWorker;
use kvd::machine::{Handle, Never, State, StateMachine, View};
use kvd::node::Node;
use kvd::wire::client::{Consistency, MemberAddress, Request, RequestFrame, Response};
use raft_core::{Configuration, EntryId, InitialState, NodeId};
use raft_log::{Binding, Options, OsFs, Wal};

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = u64;
    type Answer = u64;
    type Rejection = Never;
    type Question = ();
    type Reply = u64;

    fn apply(&self, state: &mut State<'_>, add: u64) -> Result<u64, Never> {
        let sum = state.load("sum").unwrap_or(0) + add;
        state.store("sum", &sum);
        Ok(sum)
    }

    fn query(&self, view: &View<'_>, (): ()) -> u64 {
        view.load("sum").unwrap_or(0)
    }
}

fn put(key: &'static str, value: &'static str) -> Command {
    Command::from(Op::Put {
        key: key.into(),
        value: value.into(),
        want_previous: false,
    })
}

#[tokio::test]
async fn three_nodes_serve_keys_and_a_state_machine() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    let mut nodes = Vec::new();
    for bundle in Founding::on_loopback("released", 3)
        .unwrap()
        .write(&keys)
        .unwrap()
    {
        let config = join(&bundle, Some(&dir.path().join(&bundle.node)))
            .unwrap()
            .config;
        nodes.push(Node::start_with(config, Counter).unwrap());
    }
    let counter: Handle<Counter> = nodes[1].client(Duration::from_secs(60)).machine();
    assert_eq!(counter.submit(&7).await.unwrap(), 7);
    assert_eq!(counter.ask(&()).await.unwrap(), 7);

    let pem = |name: &str| std::fs::read(keys.join(name)).unwrap();
    let credentials =
        raft_net::Credentials::from_pem(&pem("ca.pem"), &pem("admin.pem"), &pem("admin.key"));
    let client = Client::new(ClientOptions {
        endpoints: vec![nodes[2].address().to_string()],
        credentials: Some(credentials.unwrap()),
        timeout: Duration::from_secs(60),
        ..ClientOptions::default()
    });
    client.write(put("color", "red")).await.unwrap();
    let query = RangeQuery::key("color");
    let found = client.read(query, Consistency::Linearizable).await.unwrap();
    assert_eq!(found.result.items[0].value, "red");
    client.close().await;
    for node in nodes {
        node.shutdown();
        node.join().unwrap();
    }
}

/// One node as a pure state machine over a real log: it elects itself and answers a write.
#[test]
fn driver_of_a_single_node_answers_a_write() {
    let dir = tempfile::tempdir().unwrap();
    let (log, binding) = (
        dir.path().join("log"),
        Binding {
            cluster: 1,
            node: 1,
        },
    );
    Wal::create(&OsFs, &log, binding, &Options::default()).unwrap();
    let (wal, _) = Wal::open(&OsFs, &log, binding, Options::default()).unwrap();
    let mut worker = LogWorker::new(wal);

    let initial = InitialState {
        configuration: Configuration::new([NodeId(1)]),
        ..InitialState::default()
    };
    let mut config = raft_core::Config::new(NodeId(1), 7);
    config.max_apply_bytes = TURN_APPLY_BYTES;
    let cache = LogCache::new(initial, EntryId::default(), None, 1 << 20);
    let options = DriverOptions {
        cluster: 1,
        cluster_name: "released".into(),
        name: "n1".into(),
        boot_counter: 1,
        members: vec![MemberAddress {
            name: "n1".into(),
            id: 1,
            address: "h:1".into(),
        }],
        election_timeout_ticks: u64::from(config.election_timeout_ticks),
        waiting_bytes: 1 << 20,
        waiting_count: 100,
        limits: CommandLimits::default(),
        snapshot_every_bytes: u64::MAX,
        hash_every: HASH_EVERY,
    };
    let core = raft_core::Node::new(config, cache).unwrap();
    let space = worker.work().unwrap();
    let mut driver = Driver::new(options, core, Store::new(StoreLimits::default()), &space);

    let command = put("color", "red").encode();
    let write = RequestFrame {
        id: 1,
        body: Request::Write {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: 60_000,
        },
    };
    let mut asked = false;
    for _ in 0..100_000 {
        driver.handle(Event::Tick);
        if !asked && driver.leader().is_some() {
            asked = true;
            driver.handle(Event::Request {
                client: ClientId(1),
                principal: Principal::new(Role::Client, "app"),
                frame: write.clone(),
            });
        }
        for effect in driver.turn() {
            if let Effect::Answer { frame, .. } = effect {
                let Response::Written { result, .. } = frame.body else {
                    panic!("{frame:?}");
                };
                assert!(matches!(
                    result.results[..],
                    [OpResult::Put { version: 1, .. }]
                ));
                return;
            }
            if let Effect::Log(job) = effect {
                worker.push(job);
            }
        }
        driver.handle(Event::Log(worker.work().unwrap()));
    }
    panic!("no answer");
}
