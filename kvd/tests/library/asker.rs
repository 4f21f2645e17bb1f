//! Single requests to a node in the same process.

use std::time::{Duration, Instant};

use kvd::config::Config;
use kvd::node::Asker;
use kvd_api::auth::{Principal, Role};
use kvd_api::command::KeyRange;
use kvd_api::history::{Position, WatchQuery};
use kvd_api::protocol::{Refusal, Request, Response};

use super::support::{Cluster, PATIENCE};

async fn ask(asker: &Asker, role: Role, request: Request) -> Response {
    let asking = asker.ask(Principal::new(role, "test"), request);
    let answer = tokio::time::timeout(PATIENCE, asking).await;
    answer.expect("an answer").expect("the node runs")
}

#[tokio::test]
async fn requests_that_the_driver_does_not_know_are_answered_with_the_rights_of_the_caller() {
    let cluster = Cluster::start(1);
    let asker = cluster.nodes[0].as_ref().unwrap().asker();
    let events = Request::Events {
        after: 0,
        since_us: 0,
    };
    for request in [
        Request::Certificate,
        events,
        Request::Vitals,
        Request::Survey,
    ] {
        let answer = ask(&asker, Role::Admin, request).await;
        assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
    }
    let answer = ask(&asker, Role::Client, Request::DenyList).await;
    let is_refused = matches!(answer, Response::Refused(Refusal::NotAuthorised { .. }));
    assert!(is_refused, "{answer:?}");
}

/// A watch of a key that never changes.
fn watch(timeout_ms: u32) -> Request {
    let query = WatchQuery::new(KeyRange::Key("quiet".into()), Position::at(1));
    Request::Watch { query, timeout_ms }
}

/// Makes short watches until the answer to one is as wanted.
async fn watch_until(asker: &Asker, is_wanted: impl Fn(&Response) -> bool) {
    let until = Instant::now() + PATIENCE;
    loop {
        let answer = ask(asker, Role::Client, watch(1)).await;
        if is_wanted(&answer) {
            return;
        }
        assert!(Instant::now() < until, "{answer:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn watch_is_released_when_its_caller_leaves() {
    let cluster = Cluster::start(1);
    let node = cluster.nodes[0].as_ref().unwrap();
    let mut config = Config::below(&cluster.dir().join("n1")).unwrap();
    config.watchers = 1;
    node.reconfigure(config).await.unwrap();
    let asker = node.asker();
    let is_served = |answer: &Response| matches!(answer, Response::Changes(_));
    watch_until(&asker, is_served).await;

    let is_full =
        |answer: &Response| matches!(answer, Response::Refused(Refusal::Overloaded { .. }));
    tokio::select! {
        biased;
        answer = ask(&asker, Role::Client, watch(u32::MAX)) => panic!("{answer:?}"),
        () = watch_until(&asker, is_full) => {}
    }
    let answer = ask(&asker, Role::Client, watch(1)).await;
    assert!(is_served(&answer), "{answer:?}");
}

#[tokio::test]
async fn asker_outlives_its_node() {
    let mut cluster = Cluster::start(1);
    let asker = cluster.nodes[0].as_ref().unwrap().asker();
    cluster.kill(0);
    let asking = asker.ask(Principal::new(Role::Admin, "test"), Request::Status);
    assert_eq!(tokio::time::timeout(PATIENCE, asking).await, Ok(None));
}
