//! Tests restores beside the cluster that serves, over it, and after an interruption.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;

use kvd::bootstrap::HTTP_PORT;
use kvd::config::Config;
use kvd_tests::{Background, Cluster, free_port};

/// Restores the file `backup` of the cluster's home as one node at this address.
fn restore_line(dir: &str, address: &str) -> String {
    format!("restore backup --dir {dir} --member n1={address}")
}

fn kvd(cluster: &Cluster, line: &str) -> kvd_tests::Ran {
    cluster.kvd(&line.split(' ').collect::<Vec<_>>())
}

fn with_backup() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set color red").ok();
    cluster.save(&cluster.home().join("backup"));
    cluster
}

fn copy_files(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("the files were kept") {
        let entry = entry.expect("our directory");
        fs::copy(entry.path(), to.join(entry.file_name())).expect("our directory");
    }
}

#[test]
fn join_keeps_the_way_back_and_the_settings_of_the_machine() {
    let mut cluster = with_backup();
    cluster.kvctl_line("set color blue").ok();
    let node = &mut cluster.nodes[0];
    node.stop();
    node.configure(&[
        ("backup", "dir", "backups".into()),
        ("node", "access", "group".into()),
    ]);
    let (dir, data, address) = (node.dir.clone(), node.data_dir(), node.address);
    let before = Config::below(&dir).expect("it is valid");
    // The second join must not replace what the first one has kept.
    for restored in ["first", "second"] {
        fs::rename(&data, dir.join(format!("before-{restored}"))).expect("our directory");
        kvd(&cluster, &restore_line(restored, &address.to_string())).ok();
        let report = kvd(&cluster, &format!("join {restored}/n1.kvd --dir n1")).ok();
        for words in ["tls/before-join", "[backup]"] {
            assert!(report.contains(words), "{report}");
        }
        let after = Config::below(&dir).expect("it is valid");
        assert_eq!(
            (&after.backup, after.access),
            (&before.backup, before.access)
        );
    }

    fs::remove_dir_all(&data).expect("our directory");
    fs::rename(dir.join("before-first"), &data).expect("our directory");
    fs::copy(dir.join("kvd.toml.before-join"), dir.join("kvd.toml")).expect("it was kept");
    copy_files(&dir.join("tls/before-join"), &dir.join("tls"));
    cluster.start_all();
    assert_eq!(
        cluster.kvctl_line("get color --timeout 60s").ok().trim(),
        "blue"
    );
}

#[test]
fn killed_restore_is_repeated_in_the_same_directory() {
    let cluster = with_backup();
    let line = restore_line("restored", "127.0.0.1:1") + " --no-context";
    // The system kills a process that writes beyond this limit: within the first bundle.
    let mut limited = Command::new("sh");
    limited.args([
        "-c",
        &format!("ulimit -c 0; ulimit -f 1; exec \"$0\" {line}"),
    ]);
    limited
        .arg(&cluster.programs.kvd)
        .current_dir(cluster.home());
    let status = limited.status().expect("a shell");
    assert!(status.signal().is_some(), "{status}");

    kvd(&cluster, &line).ok();
    let files = fs::read_dir(cluster.home().join("restored")).expect("it was made");
    assert_eq!(files.count(), 5);
    kvd(&cluster, "join restored/n1.kvd --dir new").ok();
    let key = || fs::read(cluster.home().join("restored/ca.key")).expect("it was made");
    let before = key();
    kvd(&cluster, &line).expect_code(2);
    assert_eq!(key(), before);
}

#[test]
fn restored_cluster_reads_and_writes_what_is_beyond_the_default_limits() {
    let cluster = Cluster::builder()
        .nodes(1)
        .set("limits", "key_bytes", "16KiB")
        .set("limits", "value_bytes", "2MiB")
        .build();
    let (key, value) = ("k".repeat(9000), vec![b'v'; 1_500_000]);
    for name in ["a", &key, "z"] {
        cluster.kvctl_with(&["set", name, "-"], &value).ok();
    }
    let file = cluster.home().join("backup");
    cluster.save(&file);

    let restored = Cluster::builder().nodes(1).restored_from(&file).build();
    assert_eq!(
        restored.kvctl(&["get", &key]).ok().trim().len(),
        value.len()
    );
    assert_eq!(restored.kvctl(&["export"]).ok().lines().count(), 3);
    restored.kvctl_with(&["set", &key, "-"], &value).ok();
    let report = kvd(&cluster, &restore_line("restored", "127.0.0.1:1")).ok();
    assert!(report.contains("limits.key_bytes = \"9KiB\""), "{report}");
}

#[test]
fn practice_restore_runs_beside_the_cluster_that_has_the_http_port() {
    // If this fails, another program uses the port, which serves the test as well.
    let _held = TcpListener::bind((Ipv4Addr::LOCALHOST, HTTP_PORT));
    let cluster = with_backup();
    let http_port = |name: &str, address: &str| {
        kvd(&cluster, &restore_line(&format!("{name}-keys"), address)).ok();
        kvd(&cluster, &format!("join {name}-keys/n1.kvd --dir {name}")).ok();
        let config = Config::below(&cluster.home().join(name)).expect("it is valid");
        config.http.listen.expect("it has an endpoint").port()
    };
    assert_ne!(
        http_port("drill", &format!("127.0.0.1:{}", free_port())),
        HTTP_PORT
    );
    let _node = Background::start(cluster.kvd_command(&["run", "--config", "drill/kvd.toml"]));
    let read = cluster.kvctl_line("--context test-2 get color --timeout 60s");
    assert_eq!(read.ok().trim(), "red");
    // A node at the address of the serving one replaces it, and inherits its port.
    let address = cluster.nodes[0].address.to_string();
    assert_eq!(http_port("successor", &address), HTTP_PORT);
}
