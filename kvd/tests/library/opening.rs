//! One call opens or creates a node, and never creates one over the remains of another.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use kvd::bootstrap::NewCluster;
use kvd::exit::{ExitCode, Failure};
use kvd::machine::Machines;
use kvd::node::Node;

/// Writes a key, and returns how often that was done.
async fn visit(node: &Node) -> u64 {
    let client = node.client(Duration::from_secs(60));
    client.put("visits", "").await.unwrap();
    client.get("visits").await.unwrap().unwrap().version
}

fn cluster(dir: &Path, count: usize) -> Result<Vec<Node>, Failure> {
    Node::open_cluster(dir, count, Machines::new())
}

fn refusal<T>(opened: Result<T, Failure>) -> Failure {
    opened.err().unwrap()
}

#[tokio::test]
async fn node_is_created_once_and_never_again_after_its_files_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().join("new/node");
    for visits in 1..=2 {
        let node = Node::open(&home).unwrap();
        assert_eq!(visit(&node).await, visits);
        assert_eq!(refusal(Node::open(&home)).code, ExitCode::DirectoryInUse);
        node.stop().unwrap();
    }
    assert!(!home.join("keys/n1.kvd").exists());
    fs::remove_dir_all(home.join("data")).unwrap();
    assert_eq!(refusal(Node::open(&home)).code, ExitCode::NoIdentity);
    fs::remove_dir_all(home.join("keys")).unwrap();
    assert_eq!(refusal(Node::open(&home)).code, ExitCode::NoIdentity);
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

#[tokio::test]
async fn copied_or_moved_directory_uses_its_own_data() {
    let dir = tempfile::tempdir().unwrap();
    let visit_once = async |name: &str| {
        let node = Node::open(dir.path().join(name)).unwrap();
        let visits = visit(&node).await;
        node.stop().unwrap();
        visits
    };
    assert_eq!(visit_once("original").await, 1);
    copy(&dir.path().join("original"), &dir.path().join("copy"));
    assert_eq!(visit_once("copy").await, 2);
    // Its new path is too long for a socket.
    let moved = "moved".repeat(25);
    fs::rename(dir.path().join("original"), dir.path().join(&moved)).unwrap();
    assert_eq!(visit_once(&moved).await, 2);
}

#[test]
fn copy_whose_configuration_names_the_original_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let [keys, original, copied] = ["keys", "original", "copy"].map(|it| dir.path().join(it));
    let planned = NewCluster::on_loopback("local", 1).unwrap();
    kvd::join::join(&planned.write(&keys).unwrap()[0], Some(&original)).unwrap();
    copy(&original, &copied);
    let member = Node::open_member("deleted.kvd", &copied, Machines::new());
    for opened in [member, Node::open(&copied)] {
        assert!(refusal(opened).what.contains("but node.data is"));
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn cluster_keeps_its_data_and_its_number_of_nodes() {
    let dir = tempfile::tempdir().unwrap();
    for visits in 1..=2 {
        let nodes = cluster(dir.path(), 3).unwrap();
        assert_eq!(visit(&nodes[2]).await, visits);
        Node::stop_all(nodes).unwrap();
    }
    fs::remove_dir_all(dir.path().join("keys")).unwrap();
    assert!(refusal(cluster(dir.path(), 1)).what.contains("has 3 nodes"));
    assert_eq!(refusal(cluster(dir.path(), 5)).code, ExitCode::NoIdentity);
    assert_eq!(refusal(Node::open(&dir)).code, ExitCode::NoIdentity);
    for name in ["n2", "n1"] {
        fs::remove_dir_all(dir.path().join(name)).unwrap();
        let lost = refusal(cluster(dir.path(), 3));
        assert_eq!(lost.file, Some(dir.path().join(name)));
    }
}

#[tokio::test]
async fn interrupted_creation_goes_on() {
    for has_keys in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let draft = dir.path().join("keys.new");
        let planned = NewCluster::on_loopback("local", 2).unwrap();
        let bundles = planned.write(&draft).unwrap();
        if has_keys {
            drop(kvd::join::join(&bundles[0], Some(&dir.path().join("n1"))).unwrap())
        } else {
            fs::remove_file(draft.join("ca.key")).unwrap()
        }
        let nodes = cluster(dir.path(), 2).unwrap();
        assert_eq!(visit(&nodes[1]).await, 1);
        Node::stop_all(nodes).unwrap();
    }
}

#[tokio::test]
async fn member_needs_its_bundle_once_and_refuses_that_of_another() {
    let dir = tempfile::tempdir().unwrap();
    let [own, other] = ["own", "other"].map(|name| {
        let planned = NewCluster::on_loopback(name, 1).unwrap();
        planned.write(&dir.path().join(name)).unwrap();
        dir.path().join(name).join("n1.kvd")
    });
    let open =
        |bundle: &Path, home| Node::open_member(bundle, dir.path().join(home), Machines::new());
    for visits in 1..=3 {
        if visits == 3 {
            fs::remove_file(&own).unwrap();
        }
        let node = open(&own, "n1").unwrap();
        assert_eq!(visit(&node).await, visits);
        node.stop().unwrap();
    }
    assert!(refusal(open(&other, "n1")).what.contains("of cluster own"));
    assert!(refusal(open(&own, "lost")).to_string().contains("n1.kvd"));
}

#[test]
fn wrong_directory_or_number_is_refused_and_nothing_is_written() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("notes.txt"), "").unwrap();
    let printed = format!("{:?}", refusal(Node::open(&dir)));
    assert!(printed.starts_with("exit 76: no cluster is created beside"));
    assert_eq!(refusal(Node::open("")).code, ExitCode::Usage);
    for count in [0, 10] {
        assert_eq!(refusal(cluster(dir.path(), count)).code, ExitCode::Usage);
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
}
