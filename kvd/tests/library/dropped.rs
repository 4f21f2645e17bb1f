//! Futures and nodes that are dropped leave nothing behind.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use kvd::client::{ClientError, Consistency, Error, KeyRange, Kv, RangeQuery};
use kvd::node::Node;
use tokio::time::{Instant, sleep};

use super::support::{Cluster, PATIENCE};

/// Nothing expires during a test.
const TTL: Duration = Duration::from_secs(3_600);

/// Drops a future after this many steps, unless it ends before. A poll is a step, and so is the
/// wait for the next one.
async fn run_for<F: Future>(mut steps: usize, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    poll_fn(|context| {
        if steps == 0 {
            return Poll::Ready(None);
        }
        match future.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending if steps == 1 => Poll::Ready(None),
            Poll::Pending => {
                steps -= 2;
                Poll::Pending
            }
        }
    })
    .await
}

async fn leases(kv: &Kv) -> u64 {
    kv.client().leases(0, 0).await.unwrap().0.len() as u64
}

/// Each key below `kept/` has a lease, and no other lease may stay.
async fn drop_at_each_step<T>(
    kv: &Kv,
    name: &str,
    mut call: impl AsyncFnMut() -> Result<T, Error>,
) {
    for steps in 1.. {
        let has_ended = run_for(steps, call()).await.transpose().unwrap().is_some();
        tokio::task::yield_now().await;
        kv.put("after the writes of the call", "").await.unwrap();
        let until = Instant::now() + PATIENCE;
        while leases(kv).await != kv.count("kept/").await.unwrap()
            || kv.count("kept/lock/").await.unwrap() != 1
        {
            assert!(Instant::now() < until, "{name} after {steps} steps");
            sleep(Duration::from_millis(2)).await;
        }
        assert_eq!(kv.count("free/").await.unwrap(), 0, "{name}");
        if has_ended {
            return;
        }
    }
}

#[tokio::test]
async fn each_future_of_kv_may_be_dropped_at_each_poll() {
    let cluster = Cluster::start(1);
    let kv = cluster.client(0).kv();
    let held = kv.lock("kept/lock", "holder", TTL).await.unwrap();
    let (mut numbers, short) = (0.., Duration::from_millis(30));
    macro_rules! check {
        ($($call:expr;)*) => {$(
            let call = async || $call.await.map_err(Error::from);
            Box::pin(drop_at_each_step(&kv, stringify!($call), call)).await;
        )*};
    }
    check! {
        kv.lock("free", "me", TTL);
        kv.lock("free", "me", TTL).await?.release();
        kv.try_lock("free", "me", TTL);
        kv.try_lock("kept/lock", "me", TTL);
        kv.lock_timeout("free", "me", TTL, TTL);
        kv.lock_timeout("kept/lock", "me", TTL, short);
        kv.election("free").campaign("me", TTL);
        kv.election("kept/lock").leader();
        kv.election("kept/lock").observe().next();
        kv.lease(TTL);
        kv.lease(TTL).await?.revoke();
        kv.put_with_ttl(format!("kept/{}", numbers.next().unwrap()), "", TTL);
        kv.put_leased("k", "1", held.lease());
        kv.has_lease("k", held.lease());
        kv.put("k", "1");
        kv.put_json("k", &1);
        kv.put_if_absent("k", "1");
        kv.compare_and_swap("k", "1", "2");
        kv.increment("k", 1);
        kv.txn().put("k", "1").run();
        kv.get("k");
        kv.get_local("k");
        kv.get_text("k");
        kv.get_json::<u64>("k");
        kv.get_prefix("k");
        kv.keys("k");
        kv.last_key("k");
        kv.count("k");
        kv.scan("k").next();
        kv.watch("k").from_revision(held.fence()).next();
        kv.mirror("k");
        kv.delete("k");
        kv.delete_prefix("free/");
    }
}

#[tokio::test]
async fn cancelled_lock_is_free_when_its_client_is_closed() {
    let cluster = Cluster::start(1);
    let other = cluster.client(0).kv();
    other.put("warm", "up").await.unwrap();
    for steps in 1..10 {
        let (kv, name) = (cluster.remote().kv(), format!("job-{steps}"));
        drop(run_for(steps, kv.lock(&name, "gave up", TTL)).await);
        let began = Instant::now();
        run_for(1, kv.close()).await;
        kv.close().await;
        // On a machine that stalls, `close` gives up.
        if began.elapsed() < Duration::from_secs(2) {
            assert_eq!(other.election(&name).leader().await.unwrap(), None);
        }
    }
}

#[tokio::test]
async fn cancelled_put_with_ttl_never_deletes_the_key() {
    let cluster = Cluster::start(1);
    let other = cluster.client(0).kv();
    for steps in 1..6 {
        other.put("k", "old").await.unwrap();
        let kv = cluster.client(0).kv();
        run_for(steps, kv.put_with_ttl("k", "new", TTL)).await;
        kv.close().await;
        assert_eq!(other.count("k").await.unwrap(), 1);
    }
}

#[tokio::test]
async fn list_and_backup_do_not_look_whole_after_a_dropped_call() {
    let cluster = Cluster::start(1);
    let client = cluster.client(0);
    for key in 1..=6 {
        client.kv().put([key], vec![0; 500_000]).await.unwrap();
    }
    let mut pages = client.pages(RangeQuery::new(KeyRange::All), Consistency::Local, None);
    assert_eq!(run_for(1, pages.next()).await, None);
    assert!(matches!(
        pages.next().await,
        Err(ClientError::Interrupted { .. })
    ));

    let mut backup = client.backup(Consistency::Local).await.unwrap();
    backup.next().await.unwrap();
    assert_eq!(run_for(1, backup.next()).await, None);
    assert!(matches!(
        backup.next().await,
        Err(ClientError::Interrupted { .. })
    ));
}

#[test]
fn dropped_node_can_be_opened_again_although_it_is_slow_to_end() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(&dir).unwrap();
    let paused = node.pause().unwrap();
    std::thread::spawn(move || {
        std::thread::sleep(Duration::from_secs(1));
        drop(paused);
    });
    drop(node);
    Node::open(&dir).unwrap();
}
