//! Tests `kvctl import --from-etcd` with a real etcd.

use kvd_tests::{Background, Cluster, RealEtcd, etcdctl_command, eventually, run_command};
use rustix::process::Signal;
use serde_json::Value;
use test_tier::skip;

/// Starts to follow. Returns when the copy is complete.
fn follow(cluster: &Cluster, etcd: &RealEtcd, flags: &[&str]) -> Background {
    let mut command = cluster.kvctl_command(&["import", "-ojson", "--follow"]);
    command.args(["--from-etcd", &etcd.url()]).args(flags);
    let import = Background::start(command);
    import.wait_for_note("following etcd");
    import
}

/// Ends the following, and returns its result.
fn stop(mut import: Background) -> Value {
    import.send(Signal::TERM);
    loop {
        let line: Value = serde_json::from_str(&import.line()).expect("an object");
        if line.get("lag_revisions").is_none() {
            assert_eq!(import.end(), Some(0), "{line}");
            return line;
        }
    }
}

fn ctl(etcd: &RealEtcd, line: &str) -> String {
    etcd.etcdctl(&line.split(' ').collect::<Vec<_>>()).ok()
}

/// Grants a lease, and returns its id as `etcdctl` and as `kvctl` write it.
fn grant(etcd: &RealEtcd, seconds: u32) -> (String, u64) {
    let granted = ctl(etcd, &format!("lease grant {seconds}"));
    let hex = granted.split(' ').nth(1).expect("an id");
    let id = u64::from_str_radix(hex, 16).expect("a number");
    (hex.to_owned(), id)
}

/// Puts many keys in one revision.
fn put_many(etcd: &RealEtcd, prefix: &str, count: usize) {
    let puts: String = (0..count).map(|n| format!("put {prefix}{n} v\n")).collect();
    let script = format!("\n{puts}\n\n");
    run_command(etcdctl_command(&etcd.url(), &["txn"]), script.as_bytes()).ok();
}

fn count(cluster: &Cluster, prefix: &str) -> String {
    let count = cluster.kvctl(&["get", prefix, "--prefix", "--count"]).ok();
    count.trim().to_owned()
}

#[test]
fn etcd_is_copied_and_followed_across_its_restart() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let mut etcd = RealEtcd::start_with(&["--max-txn-ops=5000"]);
    let cluster = Cluster::builder().nodes(1).build();
    put_many(&etcd, "many/", 4500);
    let large = vec![b'x'; (3 << 19) - 100];
    run_command(etcdctl_command(&etcd.url(), &["put", "large"]), &large).ok();
    let ((kept, kept_id), (revoked, _)) = (grant(&etcd, 600), grant(&etcd, 600));
    ctl(&etcd, &format!("put kept 1 --lease={kept}"));
    ctl(&etcd, &format!("put revoked 1 --lease={revoked}"));

    let import = follow(&cluster, &etcd, &[]);
    assert_eq!(count(&cluster, "many/"), "4500");
    assert!(
        cluster
            .kvctl_line("get large -o raw")
            .stdout
            .starts_with(&large)
    );
    etcd.restart();
    cluster.kvctl_line(&format!("lease revoke {kept_id}")).ok();
    eventually("the key of a lost lease", || count(&cluster, "kept") == "1");
    ctl(&etcd, &format!("lease revoke {revoked}"));
    ctl(&etcd, "del many/ --prefix");
    let (_, without_keys) = grant(&etcd, 700);
    let last = etcd.etcdctl(&["put", "last", "1", "-wjson"]).json();
    let result = stop(import);

    assert_eq!(result["revision"], last["header"]["revision"]);
    assert_eq!(
        (&result["keys"], &result["changes"]),
        (&4503.into(), &4502.into())
    );
    assert_eq!(cluster.kvctl_line("ls").ok(), "kept\nlarge\nlast\n");
    let leases = cluster.kvctl_line("lease list").ok();
    let ids = leases.lines().filter_map(|line| line.split('\t').next());
    assert_eq!(
        ids.collect::<Vec<_>>(),
        [kept_id, without_keys].map(|id| id.to_string())
    );
}

#[test]
fn a_user_logs_in_again_when_the_token_expires() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let mut etcd = RealEtcd::start_with(&["--bcrypt-cost=4"]);
    let cluster = Cluster::builder().nodes(1).build();
    for line in [
        "user add root:secret",
        "user grant-role root root",
        "auth enable",
    ] {
        ctl(&etcd, line);
    }
    let import = format!("import --from-etcd {}", etcd.url());
    cluster.kvctl_line(&import).expect_code(6);
    cluster
        .kvctl_line(&format!("{import} --etcd-user root:wrong"))
        .expect_code(6);

    std::fs::write(cluster.home().join("password"), "secret\n").expect("a file");
    cluster
        .kvctl_line(&format!("{import} --etcd-user root:secret"))
        .expect_code(7);
    let import = follow(
        &cluster,
        &etcd,
        &[
            "--etcd-user=root",
            "--etcd-password-file=password",
            "--without-auth",
        ],
    );
    // A change of the password ends all tokens of the user.
    let change = [
        "--user=root:secret",
        "user",
        "passwd",
        "root",
        "--interactive=false",
    ];
    run_command(etcdctl_command(&etcd.url(), &change), b"secret\n").ok();
    ctl(&etcd, "--user=root:secret put a 1");
    eventually("the key", || count(&cluster, "a") == "1");
    etcd.restart();
    ctl(&etcd, "--user=root:secret put b 1");
    assert_eq!(stop(import)["changes"], 2);
}

#[test]
fn a_compaction_that_overtakes_the_import_is_an_error() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let mut etcd = RealEtcd::start();
    let cluster = Cluster::builder().nodes(1).build();
    ctl(&etcd, "put gone 1");
    let mut import = follow(&cluster, &etcd, &["--timeout=5m"]);
    import.send(Signal::STOP);
    etcd.restart();
    for line in ["del gone", "put a 1", "put a 2", "compact 5"] {
        ctl(&etcd, line);
    }
    import.send(Signal::CONT);
    import.wait_for_note("etcd has compacted revisions");
    assert_eq!(import.end(), Some(7));

    let again = format!("import --from-etcd {} --prune", etcd.url());
    cluster.kvctl_line(&again).ok();
    assert_eq!(cluster.kvctl_line("export").ok(), "a\t2\n");
}
