//! Tests nodes that have not applied a revocation yet.

use kvd_api::command::{Command, Op, RangeQuery, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Consistency, Request, RequestFrame, Response, ResponseFrame};
use kvd_tests::{Cluster, eventually, open_runtime, retry};
use raft_net::ClientConnection;

use super::{Holder, deny_in_table, write_deny_file};

/// Longer than any test takes.
const TIMEOUT_MS: u32 = 120_000;

fn write() -> Request {
    let put = Op::Put {
        key: "secret".into(),
        value: "overwritten".into(),
        want_previous: false,
    };
    let command = Command::from(put).encode();
    Request::Write {
        session: SessionRef::None,
        sequence: 0,
        done_below: 0,
        crc: command_crc(&command),
        command,
        timeout_ms: TIMEOUT_MS,
    }
}

fn read(consistency: Consistency) -> Request {
    Request::Read {
        consistency,
        query: RangeQuery::key("secret"),
        timeout_ms: TIMEOUT_MS,
    }
}

fn backup(consistency: Consistency) -> Request {
    Request::Backup {
        consistency,
        timeout_ms: TIMEOUT_MS,
    }
}

async fn send(connection: &mut ClientConnection, requests: Vec<Request>) {
    let frames = requests.into_iter().zip(1..);
    let frames: Vec<_> = frames
        .map(|(body, id)| RequestFrame { id, body }.encode())
        .collect();
    connection
        .sender
        .send_all(&frames)
        .await
        .expect("it is open");
}

/// The next answer that is no refusal; `None` if the connection ends before.
async fn next_served(connection: &mut ClientConnection) -> Option<Response> {
    loop {
        let frame = connection.receiver.recv().await.ok()??;
        let answer = ResponseFrame::decode(&frame).expect("an answer").body;
        if !matches!(answer, Response::Refused(_)) {
            return Some(answer);
        }
    }
}

#[test]
fn node_that_was_cut_off_serves_no_write_no_linearizable_read_and_no_backup() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let lagging = (leader + 1) % 3;
    let holders = ["ann", "bob"].map(|name| Holder::new(&cluster, name));
    let others = [leader, (leader + 2) % 3].map(|it| cluster.nodes[it].name.clone());
    write_deny_file(&cluster, lagging, &others.join("\n"));
    eventually("the node to lose its leader", || {
        let status = cluster.nodes[lagging].get("/status");
        status.is_some_and(|it| it.json()["leader"].is_null())
    });
    open_runtime().block_on(async {
        let entries = ["ann".to_owned(), holders[1].serial()];
        deny_in_table(&cluster, leader, entries).await;
        cluster.kvctl_at(leader, &["set", "secret", "hunter2"]).ok();
        let mut connections = Vec::new();
        for holder in &holders {
            let mut connection = holder.connect(&cluster, lagging).await.unwrap();
            let fresh = Consistency::Linearizable;
            let requests = vec![
                write(),
                read(fresh),
                backup(fresh),
                read(Consistency::Local),
            ];
            send(&mut connection, requests).await;
            // The node has taken all requests, and knows of no revocation.
            let Some(Response::Range { result, local, .. }) = next_served(&mut connection).await
            else {
                panic!("the local read was not answered");
            };
            assert!(local && result.items.is_empty(), "{result:?}");
            connections.push(connection);
        }
        write_deny_file(&cluster, lagging, "");
        for connection in &mut connections {
            assert_eq!(next_served(connection).await, None);
        }
    });
    assert_eq!(cluster.kvctl_line("get secret").ok().trim_end(), "hunter2");
}

#[test]
fn local_backup_waits_until_a_node_with_a_leader_has_caught_up() {
    let mut cluster = Cluster::start();
    let mut attempts = 0..;
    // On a busy machine the node may lose its leader during the pause, and rightly serve the backup.
    retry("a refused backup", || {
        let leader = cluster.leader();
        cluster.wait_converged();
        let (lagging, name) = ((leader + 1) % 3, format!("ann{}", attempts.next().unwrap()));
        let holder = Holder::new(&cluster, &name);
        open_runtime().block_on(async {
            let mut connection = holder.connect(&cluster, lagging).await.unwrap();
            cluster.nodes[lagging].pause();
            send(&mut connection, vec![backup(Consistency::Local)]).await;
            deny_in_table(&cluster, leader, [name, holder.serial()]).await;
            cluster.nodes[lagging].resume();
            next_served(&mut connection).await.is_none()
        })
    });
}

#[test]
fn node_that_was_away_learns_a_revocation() {
    let mut cluster = Cluster::start();
    let [named, numbered] = ["ann", "bob"].map(|name| Holder::seen(&cluster, name));
    cluster.nodes[2].stop();
    for who in [named.name.clone(), numbered.serial()] {
        let words = ["cert", "revoke", &who, "-o", "json"];
        let revoked = cluster.kvctl(&words).json();
        assert_eq!(revoked["replicated"], true, "{revoked}");
        assert_eq!(revoked["nodes"][2]["ok"], false, "{revoked}");
    }
    cluster.nodes[2].start();
    named.wait_refused(&cluster, 2);
    numbered.wait_refused(&cluster, 2);
}
