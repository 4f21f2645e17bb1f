//! The examples of the releases run against this crate. Their files are copies, and are never
//! edited. The releases before 0.1.2 have the same bank.
#![allow(
    dead_code,
    reason = "each main reads the command line and waits for Ctrl-C"
)]
#![allow(clippy::duplicate_mod, reason = "each example has its own `mod bank`")]

use kvd::node::Node;

macro_rules! run_examples {
    ($test:ident, $three_nodes:ident, $join:ident) => {
        #[tokio::test]
        async fn $test() {
            let dir = tempfile::tempdir().unwrap();
            let nodes = $three_nodes::start(dir.path()).unwrap();
            $three_nodes::run(nodes).await.unwrap();

            let dir = tempfile::tempdir().unwrap();
            let mut nodes = $three_nodes::start(dir.path()).unwrap();
            let free = kvd::bootstrap::free_addresses(1).unwrap()[0].to_string();
            nodes.push($join::run(dir.path(), "n4", &free).await.unwrap());
            $three_nodes::stop(nodes).unwrap();
        }
    };
}

// With a path, each file finds `bank` beside itself.
#[path = "examples/bank_a511d44a.rs"]
mod bank_a511d44a;
#[path = "examples/join_349aa18.rs"]
mod join_349aa18;
#[path = "examples/join_b645346.rs"]
mod join_b645346;
#[path = "examples/join_ed58980.rs"]
mod join_ed58980;
#[path = "examples/three_nodes_349aa18.rs"]
mod three_nodes_349aa18;
#[path = "examples/three_nodes_b645346.rs"]
mod three_nodes_b645346;
#[path = "examples/three_nodes_ed58980.rs"]
mod three_nodes_ed58980;
#[path = "examples/upgrade_a511d44a.rs"]
mod upgrade_a511d44a;

run_examples!(examples_of_ed58980_run, three_nodes_ed58980, join_ed58980);
run_examples!(examples_of_b645346_run, three_nodes_b645346, join_b645346);

#[tokio::test]
async fn examples_of_349aa18_run() {
    let start = |dir| Node::open_cluster(dir, 3, three_nodes_349aa18::bank::Bank).unwrap();
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    three_nodes_349aa18::run(start(&dirs[0])).await.unwrap();

    let mut nodes = start(&dirs[1]);
    let free = kvd::bootstrap::free_addresses(1).unwrap()[0].to_string();
    nodes.push(
        join_349aa18::run(dirs[1].path(), "n4", &free)
            .await
            .unwrap(),
    );
    Node::stop_all(nodes).unwrap();
}

/// That release has changed only the bank of the other examples.
#[tokio::test]
async fn bank_of_a511d44a_runs() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = Node::open_cluster(&dir, 3, bank_a511d44a::Bank).unwrap();
    three_nodes_349aa18::run(nodes).await.unwrap();
}

#[test]
#[ignore = "slow"]
fn upgrade_of_a511d44a_runs() {
    upgrade_a511d44a::main().unwrap();
}
