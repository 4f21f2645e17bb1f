//! Many large requests at once, and senders that stall within one.

use std::io::{Read as _, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use kvd::kv::command::{Command, KeyRange, Op, RangeQuery, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd::kv::transaction::Transaction;
use kvd_api::protocol::{Request, RequestFrame, Response, ResponseFrame};
use kvd_etcd_proto::{Method, PutRequest, PutResponse, RangeRequest, RangeResponse, json};
use kvd_tests::{Cluster, EtcdAccess, NodeProcess, PATIENCE, RawClient, eventually, open_runtime};

const BUDGET_BYTES: u64 = 64 << 20;
const VALUE_BYTES: usize = 1_000_000;

/// What a stalled sender has sent. It fits into the buffer of a socket.
const BEGUN_BYTES: usize = 20_000;

fn small_node() -> Cluster {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let budget = format!("{}MiB", BUDGET_BYTES >> 20);
    let mut cluster = builder.set("limits", "memory_bytes", budget).build();
    cluster.leader();
    cluster
}

fn put(value_bytes: usize) -> Op {
    Op::Put {
        key: "k".into(),
        value: vec![b'v'; value_bytes].into(),
        want_previous: false,
    }
}

fn etcd_put(value: Bytes) -> PutRequest {
    PutRequest {
        key: "k".into(),
        value,
        ..PutRequest::default()
    }
}

/// The id and the revision of the next write that is answered.
fn written(client: &mut RawClient) -> (u64, u64) {
    loop {
        let ResponseFrame { id, body } = client.receive();
        match body {
            Response::Written { result, .. } => return (id, result.revision),
            _ => assert_eq!(id, ResponseFrame::SIGN_OF_LIFE, "{body:?}"),
        }
    }
}

/// Each burst is twice as large as the queue of a link.
#[test]
fn follower_loses_no_write_and_no_result_of_a_burst() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let follower = 1 - cluster.leader();
    let mut client = RawClient::connect(&cluster.nodes[follower]);
    let read = Op::Range(RangeQuery::new(KeyRange::Prefix("k".into())));
    let read = Transaction::new(vec![], vec![read.into()], vec![]);
    for command in [Command::from(put(VALUE_BYTES)), read.into()] {
        let ids: Vec<_> = (0..32).map(|_| client.write(command.clone())).collect();
        let mut answers: Vec<_> = ids.iter().map(|_| written(&mut client)).collect();
        answers.sort_unstable();
        assert!(answers.is_sorted_by_key(|it| it.1), "{answers:?}");
    }
}

/// The most anonymous memory that the node had during `work`.
async fn peak_bytes(node: &NodeProcess, work: impl Future) -> u64 {
    let (mut work, mut peak) = (std::pin::pin!(work), 0);
    let pause = Duration::from_millis(5);
    while tokio::time::timeout(pause, &mut work).await.is_err() {
        peak = peak.max(node.memory_bytes());
    }
    peak
}

#[test]
fn writers_and_readers_of_large_values_through_the_etcd_api_stay_within_the_budget() {
    let cluster = small_node();
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    open_runtime().block_on(async {
        let clients: Vec<_> = (0..16).map(|_| cluster.etcd_client(0)).collect();
        // Half of the calls share one connection.
        let client = |call: usize| &clients[call % 16 * (call % 2)];
        let writes = (0..64).map(async |call| {
            let answer = client(call).call(Method::Put, etcd_put(value.clone()));
            let _: PutResponse = answer.await.unwrap();
        });
        let peak = peak_bytes(&cluster.nodes[0], join_all(writes)).await;
        assert!(peak < BUDGET_BYTES, "writers: {peak}");

        let get = RangeRequest {
            key: "k".into(),
            ..RangeRequest::default()
        };
        let reads = (0..96).map(async |call| {
            let answer = client(call).call(Method::Range, get.clone());
            let answer: RangeResponse = answer.await.unwrap();
            assert!(answer.kvs[0].value == value && answer.kvs[0].version == 64);
        });
        let peak = peak_bytes(&cluster.nodes[0], join_all(reads)).await;
        assert!(peak < BUDGET_BYTES, "readers: {peak}");
    });
}

/// Sends the beginning of a request. Returns what sends the rest, and then reads the answer.
fn begin<S: Write>(mut stream: S, request: Vec<u8>) -> impl FnOnce() -> S {
    stream.write_all(&request[..BEGUN_BYTES]).expect("room");
    move || {
        let rest = &request[BEGUN_BYTES..];
        stream.write_all(rest).expect("the node reads on");
        stream
    }
}

fn begin_frame(node: &NodeProcess) -> impl FnOnce() -> UnixStream {
    let command = Command::from(put(VALUE_BYTES)).encode();
    let body = Request::Write {
        session: SessionRef::None,
        sequence: 0,
        done_below: 0,
        crc: command_crc(&command),
        command,
        timeout_ms: 60_000,
    };
    let frame = RequestFrame { id: 1, body }.encode();
    let length = u32::try_from(frame.len()).expect("a frame").to_le_bytes();
    let stream = UnixStream::connect(node.dir.join("kvd.sock")).expect("the node listens");
    begin(stream, [&length, &frame[..]].concat())
}

fn begin_http(to: SocketAddr, line: &str, body: &[u8]) -> impl FnOnce() -> TcpStream + use<> {
    let length = body.len();
    let head = format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n");
    let stream = TcpStream::connect(to).expect("the node listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("not zero");
    begin(stream, [head.as_bytes(), body].concat())
}

/// Each kind of sender alone would take all memory for large requests.
#[test]
fn stalled_senders_make_way_and_finish_later() {
    let cluster = small_node();
    let (node, value) = (&cluster.nodes[0], vec![b'v'; VALUE_BYTES]);
    let gateway = json::encode(&etcd_put(value.clone().into()));
    let frames: Vec<_> = (0..3).map(|_| begin_frame(node)).collect();
    let bodies = (0..3)
        .flat_map(|_| {
            let put = begin_http(node.http, "PUT /set/k", &value);
            [put, begin_http(node.etcd(), "POST /v3/kv/put", &gateway)]
        })
        .collect::<Vec<_>>();
    let mut client = RawClient::connect(node);
    client.assert_all_wait();
    client.write(put(VALUE_BYTES));
    written(&mut client);

    for finish in bodies {
        let mut status = [0; 10];
        finish().read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 2");
    }
    let _open: Vec<_> = frames.into_iter().map(|finish| finish()).collect();
    let get = || cluster.kvctl_line("get k -o json").text().replace(' ', "");
    eventually("all writes", || get().contains(r#""version":10"#));
}
