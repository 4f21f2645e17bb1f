//! Walks through all limits of `kvd config default`. Each one works at its value, and refuses one
//! more by its name.

use std::io::Write as _;
use std::net::TcpStream;

use bytes::Bytes;
use kvd::client::{Client, ClientOptions};
use kvd::kv::command::{Command, KeyRange, Op, RangeQuery};
use kvd::kv::lease::LeaseChange;
use kvd::kv::transaction::{Step, Transaction};
use kvd_tests::{
    Cluster, EtcdAccess, HttpAnswer, HttpConnection, PATIENCE, RawClient, client_options,
    eventually, http_events, http_request, open_runtime, wait_for,
};
use raft_net::Credentials;
use serde_json::json;

/// Requests that one connection sends before it reads.
const PER_CONNECTION: usize = 2_000;

/// Goes to a limit, and returns the refusal of one more.
type Walk = fn(&Cluster, usize) -> String;

/// Each limit with a small and a large setting. The large sizes are the largest that are valid.
const LIMITS: [(&str, [usize; 2], Walk); 12] = [
    ("clients", [5, 150], clients),
    ("clients_per_identity", [3, 100], clients_per_identity),
    ("key_bytes", [16, 64 << 10], key_bytes),
    ("value_bytes", [100, (4 << 20) - (68 << 10)], value_bytes),
    ("request_bytes", [4_500, 4 << 20], request_bytes),
    ("txn_ops", [64, 512], txn_ops),
    ("http_watchers", [2, 300], http_watchers),
    ("http_clients", [2, 300], http_clients),
    ("etcd_clients", [2, 300], etcd_clients),
    ("watchers", [3, 20_000], watchers),
    ("leases", [2, 3_000], leases),
    ("uncommitted_bytes", [4_500, 16 << 20], uncommitted_bytes),
];

#[test]
#[ignore = "slow"]
fn every_limit_holds_at_its_value_and_refuses_more_by_its_name() {
    for size in 0..2 {
        let mut builder = Cluster::builder().nodes(2).etcd(EtcdAccess::Plain);
        for (name, values, _) in LIMITS {
            builder = builder.set("limits", name, values[size] as i64);
        }
        let segment_bytes = ["32KiB", "8MiB"][size];
        let cluster = builder.set("log", "segment_bytes", segment_bytes).build();
        assert_all_are_listed(&cluster);
        for (name, values, walk) in LIMITS {
            println!("limits.{name} = {}", values[size]);
            let refusal = walk(&cluster, values[size]);
            assert!(refusal.contains(&format!("limits.{name}")), "{refusal}");
        }
    }
}

fn assert_all_are_listed(cluster: &Cluster) {
    let defaults = cluster.kvd(&["config", "default"]).ok();
    let defaults: toml::Table = defaults.parse().expect("TOML");
    let names = defaults["limits"].as_table().expect("a table").keys();
    // The tests of tokens and of memory reach these.
    for name in names.filter(|name| !["token_lifetime", "memory_bytes"].contains(&name.as_str())) {
        assert!(LIMITS.iter().any(|it| it.0 == name), "{name} has no walk");
    }
}

fn put(key: impl Into<Bytes>, bytes: usize) -> Op {
    Op::Put {
        key: key.into(),
        value: vec![b'v'; bytes].into(),
        want_previous: false,
    }
}

/// Writes at the limit and beyond it, through each node.
fn write_both(cluster: &Cluster, limit: usize, command: impl Fn(usize) -> Command) -> String {
    let through = |node| {
        let mut client = RawClient::connect(node);
        client.write(command(limit));
        assert_eq!(client.refusal(), None);
        client.write(command(limit + 1));
        client.refusal().expect("a refusal")
    };
    let refusal = through(&cluster.nodes[0]);
    assert_eq!(through(&cluster.nodes[1]), refusal);
    refusal
}

fn post(cluster: &Cluster, path: &str, body: &[u8]) -> HttpAnswer {
    http_request(cluster.nodes[0].http, "POST", path, &[], body).expect("an answer")
}

/// Checks that HTTP has the same limit as the client protocol.
fn post_both(refusal: &str, limit: usize, post: impl Fn(usize) -> HttpAnswer) {
    let (at, beyond) = (post(limit), post(limit + 1));
    assert_eq!(at.code, 200, "{}", at.text());
    assert_eq!((beyond.code, beyond.text().trim_end()), (413, refusal));
}

fn key_bytes(cluster: &Cluster, limit: usize) -> String {
    let refusal = write_both(cluster, limit, |bytes| put("k".repeat(bytes), 1).into());
    post_both(&refusal, limit, |bytes| {
        let body = json!({ "then": [{ "get": { "key": "k".repeat(bytes) } }] });
        post(cluster, "/txn", body.to_string().as_bytes())
    });
    refusal
}

fn value_bytes(cluster: &Cluster, limit: usize) -> String {
    let refusal = write_both(cluster, limit, |bytes| put("k", bytes).into());
    post_both(&refusal, limit, |bytes| {
        post(cluster, "/set/k", &vec![b'v'; bytes])
    });
    let read = cluster.kvctl_line("get k --timeout 60s").expect_code(0);
    assert_eq!(read.text().trim_end().len(), limit);
    refusal
}

/// Over HTTP, because a frame of the client protocol cannot hold more than the largest setting.
fn request_bytes(cluster: &Cluster, limit: usize) -> String {
    let encoded = |sizes: &[usize]| {
        let step = |(key, bytes): (usize, &usize)| Step::Op(put(key.to_string(), *bytes));
        let steps = sizes.iter().enumerate().map(step).collect();
        Command::from(Transaction::new(vec![], steps, vec![]))
            .encode()
            .len()
    };
    let send = |bytes: usize| {
        let mut sizes = [bytes / 64 - 16; 64];
        for at in 0..bytes - encoded(&sizes) {
            sizes[at % 64] += 1;
        }
        assert_eq!(encoded(&sizes), bytes);
        let step = |(key, bytes): (usize, &usize)| json!({ "put": { "key": key.to_string(), "value": "v".repeat(*bytes) } });
        let body = json!({ "then": sizes.iter().enumerate().map(step).collect::<Vec<_>>() });
        post(cluster, "/txn", body.to_string().as_bytes())
    };
    let refusal = format!(
        "request of {} bytes is beyond the limit of {limit} bytes (limits.request_bytes)",
        limit + 1
    );
    post_both(&refusal, limit, send);
    let unread = post(cluster, "/txn", &vec![b' '; 3 * limit + 1]);
    assert_eq!(unread.code, 413);
    unread.text()
}

fn txn_ops(cluster: &Cluster, limit: usize) -> String {
    let refusal = write_both(cluster, limit, |count| {
        let steps = vec![Op::Range(RangeQuery::key("none")).into(); count];
        Transaction::new(vec![], steps, vec![]).into()
    });
    post_both(&refusal, limit, |count| {
        let body = json!({ "then": vec![json!({ "get": { "key": "none" } }); count] });
        post(cluster, "/txn", body.to_string().as_bytes())
    });
    refusal
}

/// Opens `limit` connections, at most `each` for one name, and one more. Earlier connections of the
/// test may not have ended yet.
fn connections(cluster: &Cluster, limit: usize, each: usize) -> String {
    let authority = cluster.authority();
    let client = |number: usize| {
        let issued = authority
            .issue_client(&format!("app{}", number / each), 1)
            .expect("a valid name");
        let credentials = Credentials::from_pem(
            authority.ca_pem().as_bytes(),
            issued.cert_pem.as_bytes(),
            issued.key_pem.as_bytes(),
        );
        Client::new(ClientOptions {
            endpoints: vec![cluster.nodes[0].address.to_string()],
            credentials: Some(credentials.expect("they were just issued")),
            pinned: true,
            ..client_options(cluster, PATIENCE)
        })
    };
    open_runtime().block_on(async {
        let clients: Vec<Client> = (0..=limit).map(client).collect();
        for client in &clients[..limit] {
            let deadline = tokio::time::Instant::now() + PATIENCE;
            while let Err(error) = client.connect().await {
                assert!(tokio::time::Instant::now() < deadline, "{error}");
            }
        }
        let refused = tokio::time::timeout(PATIENCE / 2, clients[limit].connect()).await;
        for client in &clients {
            client.close().await;
        }
        refused
            .expect("a quick answer")
            .expect_err("a refusal")
            .to_string()
    })
}

fn clients(cluster: &Cluster, limit: usize) -> String {
    connections(cluster, limit, 2)
}

fn clients_per_identity(cluster: &Cluster, limit: usize) -> String {
    connections(cluster, limit, usize::MAX)
}

fn assert_probes_answer(cluster: &Cluster) {
    for path in ["/livez", "/readyz", "/status", "/metrics"] {
        assert_eq!(cluster.nodes[0].get(path).map(|it| it.code), Some(200));
    }
}

fn http_watchers(cluster: &Cluster, limit: usize) -> String {
    let node = &cluster.nodes[0];
    let open = |_| http_events(node.http, "/watch/color", &[]).expect("a stream");
    let mut streams: Vec<_> = (0..limit).map(open).collect();
    let refused = node.get("/watch/color").expect("an answer");
    assert_eq!(refused.code, 503);
    assert_probes_answer(cluster);
    assert_eq!(post(cluster, "/set/color", b"red").code, 200);
    for stream in &mut streams {
        assert!(stream.next().is_some_and(|it| it.data.contains("red")));
    }
    streams.pop();
    eventually("a free place", || {
        http_events(node.http, "/watch/color", &[]).is_ok()
    });
    refused.text()
}

fn http_clients(cluster: &Cluster, limit: usize) -> String {
    let node = &cluster.nodes[0];
    let busy = |_| {
        let mut stream = TcpStream::connect(node.http).expect("it listens");
        stream.write_all(b"GET /version HT").expect("it is open");
        stream
    };
    let mut taken: Vec<TcpStream> = (1..limit).map(busy).collect();
    assert_eq!(node.get("/version").map(|it| it.code), Some(200));
    taken.push(busy(limit));
    let refused = node.get("/version").expect("an answer");
    assert_eq!(refused.code, 503);
    assert_probes_answer(cluster);
    refused.text()
}

fn etcd_clients(cluster: &Cluster, limit: usize) -> String {
    let to = cluster.nodes[0].etcd();
    let (path, body) = ("/v3/cluster/member/list", b"{}");
    let open = |_| {
        let mut connection = HttpConnection::open(to).expect("it listens");
        connection.send("POST", path, body).expect("it is open");
        let answer = connection.answer().expect("an answer");
        assert_eq!(answer.code, 200, "{}", answer.text());
        connection
    };
    let mut taken: Vec<HttpConnection> = (0..limit).map(open).collect();
    let ask = |method, path| http_request(to, method, path, &[], body).expect("an answer");
    let refused = ask("POST", path);
    assert_eq!(refused.code, 503, "{}", refused.text());
    assert_eq!(ask("GET", "/livez").code, 200);
    taken.pop();
    eventually("a free place", || ask("POST", path).code == 200);
    refused.text()
}

/// On the node that has no watchers left over from other limits.
fn watchers(cluster: &Cluster, limit: usize) -> String {
    let watch = |count: usize| {
        let mut client = RawClient::connect(&cluster.nodes[1]);
        for _ in 0..count {
            client.watch(KeyRange::Key("quiet".into()), 1);
        }
        client
    };
    let counts = (0..limit)
        .step_by(PER_CONNECTION)
        .map(|at| PER_CONNECTION.min(limit - at));
    let mut clients: Vec<RawClient> = counts.map(watch).collect();
    clients.iter_mut().for_each(RawClient::assert_all_wait);
    watch(1).refusal().expect("a refusal")
}

fn leader(cluster: &Cluster) -> usize {
    wait_for("a leader", PATIENCE, || cluster.agreed_leader())
}

/// At the leader: a follower may count a grant twice between its entry and its answer.
fn leases(cluster: &Cluster, limit: usize) -> String {
    let grant = Command::Lease(LeaseChange::Grant {
        id: 0,
        ttl_ms: 3_600_000,
    });
    let mut client = RawClient::connect(&cluster.nodes[leader(cluster)]);
    for first in (0..limit).step_by(PER_CONNECTION) {
        let grants = first..limit.min(first + PER_CONNECTION);
        let sent = grants.map(|_| client.write(grant.clone())).count();
        (0..sent).for_each(|_| assert_eq!(client.refusal(), None));
    }
    // Grants that arrive together must not get past the limit either.
    client.write(Command::Lease(LeaseChange::Revoke {
        id: last_lease(cluster),
    }));
    assert_eq!(client.refusal(), None);
    let sent = (0..3).map(|_| client.write(grant.clone())).count();
    let refusals: Vec<String> = (0..sent).filter_map(|_| client.refusal()).collect();
    assert_eq!(refusals.len(), 2, "{refusals:?}");
    refusals.concat()
}

fn last_lease(cluster: &Cluster) -> u64 {
    let listed = cluster.kvctl_line("lease list -o jsonl").ok();
    let last = listed.lines().last().expect("a lease");
    let last: serde_json::Value = serde_json::from_str(last).expect("JSON");
    last["id"].as_u64().expect("an id")
}

/// Nothing is committed while the follower is paused.
fn uncommitted_bytes(cluster: &Cluster, limit: usize) -> String {
    // A write counts with 256 bytes for its record, and the command has at most 8 around the value.
    let value = (limit / 16).saturating_sub(256 + 8).max(1);
    let fitting = limit.div_ceil(256 + Command::from(put("k", value)).encode().len());
    let leader = leader(cluster);
    let mut client = RawClient::connect(&cluster.nodes[leader]);
    cluster.nodes[1 - leader].pause();
    for _ in 0..fitting {
        client.write(put("k", value));
    }
    client.assert_all_wait();
    client.write(put("k", value));
    let refusal = client.refusal().expect("a refusal");
    cluster.nodes[1 - leader].resume();
    cluster.kvctl_line("health --wait 60s").ok();
    refusal
}
