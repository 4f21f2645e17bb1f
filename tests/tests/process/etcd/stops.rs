//! Tests that an orderly stop or a drain harms no client. The system tier does so with the Go client.

use std::net::{SocketAddr, TcpStream};
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvd_etcd_proto::{LockRequest, LockResponse, Method, WatchCreateRequest};
use kvd_tests::etcd_calls::{Watching, prefixed, put, range, soon, with_cluster};
use kvd_tests::{Cluster, EtcdAccess, HttpConnection, PATIENCE, open_runtime, wait_for};

/// Writes until an answer closes the connection.
fn write_to_the_end(to: SocketAddr, path: &str, begun: &Barrier) {
    let mut connection = HttpConnection::open(to).expect("a connection");
    let mut write = || {
        connection.send("POST", path, br#"{"key":"YQ=="}"#)?;
        connection.answer()
    };
    let mut last = write();
    begun.wait();
    loop {
        let answer = last.expect("a connection");
        assert_eq!(answer.code, 200, "{}", answer.text());
        if answer.header("connection").as_deref() == Some("close") {
            return;
        }
        last = write();
    }
}

#[test]
fn busy_connections_get_all_their_answers_and_are_told_to_close() {
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Plain).build();
    for after_leader in [1, 0] {
        let place = (cluster.leader() + after_leader) % 3;
        let (node, begun) = (&mut cluster.nodes[place], &Barrier::new(9));
        std::thread::scope(|scope| {
            for (to, path) in [(node.http, "/set/a"), (node.etcd(), "/v3/kv/put")].repeat(4) {
                scope.spawn(move || write_to_the_end(to, path, begun));
            }
            begun.wait();
            node.stop();
        });
        node.start();
        cluster.wait_converged();
    }
}

#[test]
#[ignore = "slow"]
fn followers_fail_no_write_while_the_leader_stops() {
    let mut cluster = Cluster::start();
    for _ in 0..4 {
        let (leader, begun) = (cluster.leader(), &Barrier::new(9));
        let followers = [1, 2].map(|after| cluster.nodes[(leader + after) % 3].http);
        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for to in followers.repeat(4) {
                let mut connection = HttpConnection::open(to).unwrap();
                scope.spawn(move || {
                    begun.wait();
                    while !is_over.load(Ordering::Relaxed) {
                        connection.send("PUT", "/set/a", b"").unwrap();
                        let answer = connection.answer().unwrap();
                        assert_eq!(answer.code, 200, "{}", answer.text());
                    }
                });
            }
            begun.wait();
            cluster.nodes[leader].stop();
            is_over.store(true, Ordering::Relaxed);
        });
        cluster.nodes[leader].start();
        cluster.wait_converged();
    }
}

#[test]
#[ignore = "slow"]
fn leases_do_not_age_while_their_leader_waits_for_a_client() {
    let mut cluster = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build();
    cluster.kvctl_line("set first 1").ok();
    let _silent = TcpStream::connect(cluster.nodes[0].etcd()).unwrap();
    let mut connection = HttpConnection::open(cluster.nodes[0].http).unwrap();
    connection.send("PUT", "/set/a?ttl=2s", b"").unwrap();
    assert_eq!(connection.answer().unwrap().code, 200);
    std::thread::sleep(Duration::from_millis(200));
    cluster.nodes[0].terminate();
    // Each write records the time.
    while cluster.kvctl_line("set other 1 --timeout 1s").code == 0 {}
    cluster.nodes[0].wait_exit(PATIENCE);
    cluster.nodes[0].start();
    let read = wait_for("a read", PATIENCE, || {
        cluster.nodes[0].get("/get/a").filter(|it| it.code != 503)
    });
    assert_eq!(read.code, 200);
}

#[test]
fn waiter_for_a_lock_leaves_no_key_when_its_node_stops() {
    with_cluster(3, async |cluster| {
        let request = LockRequest {
            name: "job".into(),
            lease: 0,
        };
        let [holder, waiter] = [0, 1].map(|node| cluster.etcd_client(node));
        let _: LockResponse = holder.call(Method::Lock, request.clone()).await.unwrap();
        let waiting =
            tokio::spawn(async move { waiter.call::<LockResponse>(Method::Lock, request).await });
        let keys = async || range(&holder, prefixed("job/")).await.count;
        soon("the waiter's key", async || keys().await == 2).await;
        cluster.nodes[1].terminate();
        waiting.await.unwrap().unwrap_err();
        assert_eq!(keys().await, 1);
        cluster.nodes[1].wait_exit(PATIENCE);
    });
}

#[test]
fn watching_client_needs_no_second_place_at_a_drained_node() {
    let cluster = Cluster::builder()
        .etcd(EtcdAccess::Plain)
        .set("limits", "etcd_clients", 1)
        .build();
    open_runtime().block_on(async {
        let client = cluster.etcd_client(0);
        let mut watching = Watching::open(&client).await;
        watching.create("a", WatchCreateRequest::default()).await;
        cluster.kvctl_line("node drain n1 --force").ok();
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(20)).await;
            put(&client, "a", "").await;
            assert_eq!(watching.next().await.events.len(), 1);
        }
    });
}
