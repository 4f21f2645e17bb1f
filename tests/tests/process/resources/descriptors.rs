//! Tests that many HTTP connections do not use up the file descriptors that the log needs.

use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use kvd_tests::{Cluster, NodeProcess};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use kvd_tests::small_log::{overwrite, small_segments};

const DESCRIPTORS: u64 = 1024;
const IDLE_CONNECTIONS: usize = 1000;
/// Number of writes of 8 kB, which fill a dozen small segments.
const WRITES: u64 = 400;

/// Limits the number of file descriptors of this node only.
fn limit(node: &mut NodeProcess, home: &Path) {
    let script = home.join("limited-kvd");
    let line = format!(
        "#!/bin/sh\nulimit -n {DESCRIPTORS} && exec '{}' \"$@\"\n",
        node.program.display()
    );
    std::fs::write(&script, line).expect("the test owns the directory");
    let executable = std::fs::Permissions::from_mode(0o700);
    std::fs::set_permissions(&script, executable).expect("the test owns the file");
    node.program = script;
}

/// Raises the limit of this process, which has the other ends of the connections.
fn want_descriptors() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    setrlimit(Resource::Nofile, raised).expect("a process may raise its soft limit");
}

#[test]
#[ignore = "slow"]
fn idle_connections_leave_the_log_its_descriptors() {
    want_descriptors();
    let mut cluster = small_segments().nodes(1).not_started().build();
    let home = cluster.home().to_owned();
    limit(&mut cluster.nodes[0], &home);
    cluster.start_all();
    cluster.leader();
    let endpoint = cluster.nodes[0].http;
    let connect = |_| TcpStream::connect(endpoint).expect("it listens");
    let idle: Vec<TcpStream> = (0..IDLE_CONNECTIONS).map(connect).collect();
    let segments = |cluster: &Cluster| {
        let names =
            std::fs::read_dir(cluster.nodes[0].log_dir()).expect("the test owns the directory");
        let names = names.map(|entry| entry.expect("the test owns the directory").file_name());
        names.max()
    };
    let before = segments(&cluster);
    overwrite(
        &cluster,
        20,
        (0..WRITES).map(|number| format!("{number:08000}")),
    );
    assert_ne!(segments(&cluster), before, "no new segment");
    cluster.nodes[0].assert_alive();
    let answer = cluster.nodes[0].get("/get/key000");
    assert_eq!(answer.expect("it serves").code, 200);
    drop(idle);
}
