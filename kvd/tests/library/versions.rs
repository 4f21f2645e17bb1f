//! Nodes run different versions of a state machine.

#[path = "../../examples/upgrade.rs"]
mod example;

use std::cell::Cell;
use std::time::Duration;

use kvd::machine::{Key, Never, State, StateMachine, SubmitError, View};
use kvd::node::Node;

use super::support::PATIENCE;

const SUM: Key<u64> = Key::new("sum");

struct Counter<const V: u32>;

impl<const V: u32> StateMachine for Counter<V> {
    const NAME: &'static str = "counter";
    const VERSION: u32 = V;
    type Command = u64;
    type Answer = u64;
    type Rejection = Never;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, add: u64) -> Result<u64, Never> {
        let sum = state.read(&SUM).unwrap_or(0) + add;
        state.write(&SUM, &sum);
        Ok(sum)
    }

    fn query(&self, _: &View<'_>, (): ()) {}
}

async fn add<const V: u32>(node: &Node) -> Result<u64, SubmitError<Never>> {
    node.client(PATIENCE)
        .machine::<Counter<V>>()
        .submit(&1)
        .await
}

#[test]
#[ignore = "slow"]
fn each_job_runs_once_wherever_the_leader_is_upgraded() {
    example::main().unwrap();
}

#[tokio::test]
async fn version_is_refused_until_all_have_it_and_then_stays_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let upgrade = |node: Node| {
        let home = dir.path().join(node.name());
        node.stop().unwrap();
        Node::open_with(home, Counter::<2>).unwrap()
    };
    let [n1, n2, n3] = Node::open_cluster(dir.path(), 3, Counter::<1>)
        .unwrap()
        .try_into()
        .ok()
        .unwrap();
    assert_eq!(add::<1>(&n3).await, Ok(1));
    let [n1, n2] = [n1, n2].map(upgrade);
    // So an upgraded node leads.
    n3.stop().unwrap();
    assert_eq!(add::<1>(&n1).await, Ok(2));
    let n3 = Node::open_with(dir.path().join("n3"), Counter::<1>).unwrap();
    assert_eq!(add::<1>(&n3).await, Ok(3));
    assert!(matches!(add::<2>(&n1).await, Err(SubmitError::Failed(_))));

    let n3 = upgrade(n3);
    n3.client(PATIENCE)
        .machine::<Counter<2>>()
        .wait_for_version(2)
        .await
        .unwrap();
    assert_eq!(add::<2>(&n3).await, Ok(4));
    n3.stop().unwrap();
    let rest = [n1, n2].map(upgrade);
    assert_eq!(add::<2>(&rest[0]).await, Ok(5));
    Node::stop_all(Vec::from(rest)).unwrap();
}

#[tokio::test]
async fn wait_asks_again_without_a_change() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_with(dir.path(), Counter::<1>).unwrap();
    assert_eq!(add::<1>(&node).await, Ok(1));
    let counter = node.client(Duration::from_secs(10)).machine::<Counter<1>>();
    let has_asked = Cell::new(false);
    let waiting = counter.wait_until(&(), |()| has_asked.replace(true));
    tokio::time::timeout(PATIENCE, waiting)
        .await
        .unwrap()
        .unwrap();
    node.stop().unwrap();
}
