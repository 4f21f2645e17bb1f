//! The acts as requests of kvd's own protocol, over QUIC and the admin socket.

use std::collections::BTreeMap;

use kvd_api::command::{
    Command, Compare, Custom, KeyRange, Op, RangeQuery, Test, Txn, command_crc,
};
use kvd_api::envelope::SessionRef;
use kvd_api::etcd::EtcdChange;
use kvd_api::golden::every_request;
use kvd_api::history::{Position, WatchQuery};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::ReadSource;
use kvd_api::protocol::{Consistency, Refusal, Request, RequestFrame, Response, ResponseFrame};
use kvd_api::rights::RightsChange;
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_tests::RawClient;
use raft_net::{ClientConnection, ClientOptions, Credentials, connect_client};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::Answer;
use super::acts::{Act, Key, value_of};
use super::rules::Caller;
use super::world::{Way, World};

pub(super) const TIMEOUT_MS: u32 = 60_000;

/// They stay open, so a change of the rights must reach connections that were made before it.
#[derive(Default)]
pub(super) struct Connections {
    sockets: BTreeMap<usize, RawClient>,
    quic: BTreeMap<(Caller, usize), ClientConnection>,
}

pub(super) async fn ask(
    world: &mut World,
    (way, caller): (Way, Caller),
    node: usize,
    request: Request,
) -> Answer {
    let (is_refused, text) = match exchange(world, (way, caller), node, request).await {
        Ok(response) => (
            matches!(response, Response::Refused(Refusal::NotAuthorised { .. })),
            format!("{response:?}"),
        ),
        Err(why) => (true, why),
    };
    Answer { is_refused, text }
}

/// An error means that the node has refused or closed the connection.
pub(super) async fn exchange(
    world: &mut World,
    (way, caller): (Way, Caller),
    node: usize,
    body: Request,
) -> Result<Response, String> {
    if way == Way::Socket {
        let socket = world.connections.sockets.entry(node);
        let socket = socket.or_insert_with(|| RawClient::connect(&world.cluster.nodes[node]));
        socket.send(body);
        return Ok(socket.receive().body);
    }
    let mut connection = match world.connections.quic.remove(&(caller, node)) {
        Some(connection) => connection,
        None => connect(world, caller, node).await?,
    };
    let sent = connection
        .sender
        .send_all(&[RequestFrame { id: 1, body }.encode()])
        .await;
    sent.map_err(|error| error.to_string())?;
    let frame = connection
        .receiver
        .recv()
        .await
        .map_err(|error| error.to_string())?;
    let frame = ResponseFrame::decode(&frame.ok_or("the stream has ended")?);
    world.connections.quic.insert((caller, node), connection);
    Ok(frame.expect("a response").body)
}

async fn connect(world: &World, caller: Caller, node: usize) -> Result<ClientConnection, String> {
    let (ca, own) = (world.cluster.secret("ca.pem"), &world.certificates[&caller]);
    let credentials = Credentials::from_pem(
        ca.as_bytes(),
        own.cert_pem.as_bytes(),
        own.key_pem.as_bytes(),
    );
    let (credentials, address) = (
        credentials.expect("they fit"),
        world.cluster.nodes[node].address.to_string(),
    );
    let connected = connect_client(&address, &credentials, None, &ClientOptions::default()).await;
    connected.map_err(|error| error.to_string())
}

/// One of the requests that stand for an act.
pub(super) fn request(
    act: &Act,
    (lease, revision): (u64, u64),
    fence: u64,
    rng: &mut StdRng,
) -> Option<Request> {
    let consistency = *[Consistency::Linearizable, Consistency::Local].choose(rng)?;
    let timeout_ms = TIMEOUT_MS;
    Some(match *act {
        Act::Get(range) => {
            let query = RangeQuery::new(range.key_range()?);
            match rng.random_range(0..3) {
                0 => Request::Read {
                    consistency,
                    query,
                    timeout_ms,
                },
                1 => Request::Scan {
                    consistency,
                    query,
                    timeout_ms,
                },
                _ => write_of(Op::Range(query), rng),
            }
        }
        Act::Count(range) => {
            let query = RangeQuery {
                count_only: true,
                ..RangeQuery::new(range.key_range()?)
            };
            Request::Read {
                consistency,
                query,
                timeout_ms,
            }
        }
        Act::Past(range) => {
            let query = RangeQuery::new(range.key_range()?);
            Request::ReadAt {
                revision,
                consistency,
                query,
                timeout_ms,
            }
        }
        // The last revision has written every key.
        Act::Watch(range) => {
            let query = WatchQuery::new(range.key_range()?, Position::at(revision));
            if rng.random() {
                Request::Watch { query, timeout_ms }
            } else {
                Request::WatchAuthors { query, timeout_ms }
            }
        }
        Act::Put { key, previous } => write_of(put(key, previous), rng),
        Act::Delete { range, previous } => write_of(delete(range.key_range()?, previous), rng),
        Act::Increment(key) => write_of(
            Op::Increment {
                key: key.into(),
                by: 1,
            },
            rng,
        ),
        Act::Txn {
            compared,
            put: key,
            read,
        } => {
            let exists = Compare {
                key: compared.into(),
                test: Test::Present,
            };
            let read = Op::Range(RangeQuery::new(read.key_range()?));
            transaction(vec![exists], vec![put(key, false)], vec![read], rng)
        }
        Act::Held => {
            write(&Transaction::new(vec![Condition::Held { fence }], Vec::new(), Vec::new()).into())
        }
        Act::Grant => write(&Command::Lease(LeaseChange::Grant {
            id: 0,
            ttl_ms: 1_000,
        })),
        Act::Attach(key) => write(&Transaction::step(put_leased(key, lease)).into()),
        Act::Renew if rng.random() => Request::KeepLease {
            id: lease,
            timeout_ms,
        },
        Act::Renew => write(&Command::Lease(LeaseChange::Renew {
            ids: vec![lease, lease],
        })),
        Act::Revoke => write(&Command::Lease(LeaseChange::Revoke { id: lease })),
        Act::SeeLease => return None,
        Act::ListLeases => Request::Leases {
            after: 0,
            limit: 0,
            timeout_ms,
        },
        Act::Machine => write(&Command::Custom(machine())),
        Act::Compact => write(&EtcdChange::Compact { revision: u64::MAX }.into()),
        Act::AddRole => write(
            &RightsChange::AddRole {
                role: String::new(),
            }
            .into(),
        ),
        Act::Request(ref name) => named(name, revision),
    })
}

/// The request with this name. One that could change the cluster asks for something impossible.
fn named(name: &str, revision: u64) -> Request {
    let (consistency, timeout_ms) = (Consistency::Linearizable, TIMEOUT_MS);
    let (query, watch) = (
        RangeQuery::new(KeyRange::All),
        WatchQuery::new(KeyRange::All, Position::at(revision)),
    );
    match name {
        "Write" => write(&Command::Txn(Txn::default())),
        "Read" => Request::Read {
            consistency,
            query,
            timeout_ms,
        },
        "Scan" => Request::Scan {
            consistency,
            query,
            timeout_ms,
        },
        "ReadWithLeases" => Request::ReadWithLeases {
            source: ReadSource::Present,
            consistency,
            query,
            timeout_ms,
        },
        "ScanOn" => Request::ScanOn { query },
        "ReadAt" => Request::ReadAt {
            revision,
            consistency,
            query,
            timeout_ms,
        },
        "Watch" => Request::Watch {
            query: watch,
            timeout_ms,
        },
        "WatchAuthors" => Request::WatchAuthors {
            query: watch,
            timeout_ms,
        },
        "Authored" => Request::Authored {
            consistency,
            key: KeyRange::All,
            timeout_ms,
        },
        "AwaitMachine" => Request::AwaitMachine {
            machine: machine().machine,
            version: 0,
            changed_from: 0,
            timeout_ms,
        },
        "Ask" => Request::Ask {
            consistency,
            question: machine(),
            timeout_ms,
        },
        "KeepLease" => Request::KeepLease {
            id: u64::MAX,
            timeout_ms,
        },
        "Leases" => Request::Leases {
            after: 0,
            limit: 0,
            timeout_ms,
        },
        "HistoryLimits" => Request::HistoryLimits { timeout_ms },
        "Reach" => Request::Reach {
            unix_ms: 0,
            consistency,
            timeout_ms,
        },
        "Former" => Request::Former {
            query: kvd_api::past::FormerQuery {
                range: None,
                first: 1,
                last: 1,
                from: watch.from,
            },
            timeout_ms,
        },
        "Latest" => Request::Latest {
            keys: Vec::new(),
            timeout_ms,
        },
        "TransferLeader" => Request::TransferLeader {
            to: Some("nobody".to_owned()),
        },
        // All its fields are zero or empty.
        _ => {
            every_request()
                .into_iter()
                .find(|(it, _)| it == name)
                .expect("a request")
                .1
        }
    }
}

pub(super) fn write(command: &Command) -> Request {
    let command = command.encode();
    Request::Write {
        session: SessionRef::None,
        sequence: 0,
        done_below: 0,
        crc: command_crc(&command),
        command,
        timeout_ms: TIMEOUT_MS,
    }
}

/// One step, alone or in the branch of a transaction that does not run.
fn write_of(op: Op, rng: &mut StdRng) -> Request {
    match rng.random_range(0..3) {
        0 => write(&op.into()),
        1 => transaction(Vec::new(), vec![op], Vec::new(), rng),
        _ => transaction(Vec::new(), Vec::new(), vec![op], rng),
    }
}

fn transaction(
    compare: Vec<Compare>,
    then: Vec<Op>,
    otherwise: Vec<Op>,
    rng: &mut StdRng,
) -> Request {
    if rng.random() {
        return write(&Command::Txn(Txn {
            compare,
            then,
            otherwise,
        }));
    }
    let steps = |ops: Vec<Op>| ops.into_iter().map(Step::Op).collect();
    let when = compare.into_iter().map(Condition::Key).collect();
    write(&Command::strict(Transaction::new(
        when,
        steps(then),
        steps(otherwise),
    )))
}

fn put(key: Key, want_previous: bool) -> Op {
    Op::Put {
        key: key.into(),
        value: value_of(key).into(),
        want_previous,
    }
}

pub(super) fn put_leased(key: Key, lease: u64) -> Step {
    Step::PutLeased {
        key: key.into(),
        value: value_of(key).into(),
        lease,
        want_previous: false,
    }
}

pub(super) fn delete(range: KeyRange, want_previous: bool) -> Op {
    Op::Delete {
        range,
        want_previous,
    }
}

fn machine() -> Custom {
    Custom {
        machine: "absent".to_owned(),
        version: 1,
        command: Default::default(),
    }
}
