//! Tests P-256 keys and host names beside the programs of 0.1.0, and the way to them from the
//! Ed25519 keys of those programs.

use std::fs;
use std::path::Path;

use kvd_tests::{Binaries, Cluster, Load, binaries, dump};
use raft_net::pki::{CertificateFacts, NewKey, add_key};

use crate::released::{with_0_1_1, with_each_0_1_0};
use crate::upgrade::{assert_all_serve, upgrade};

fn read(file: &Path) -> String {
    fs::read_to_string(file).expect("the test owns the file")
}

fn facts(file: &Path) -> CertificateFacts {
    let all = CertificateFacts::of_pem(read(file).as_bytes());
    all.expect("a certificate").remove(0)
}

/// Runs a test on a cluster that a release has made, whose first node and `kvctl` are upgraded.
fn with_upgraded_node(nodes: usize, test: impl Fn(Cluster, &Binaries)) {
    with_each_0_1_0(|release| {
        if release.is_first() {
            return;
        }
        let old = &release.programs;
        let mut cluster = Cluster::builder().nodes(nodes).programs(old).build();
        cluster.kvctl_line("cert issue app").ok();
        upgrade(&mut cluster, 0);
        cluster.programs = binaries().clone();
        test(cluster, old);
    });
}

/// The links are made again, with the certificates in the files.
fn restart(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.stop();
    }
    cluster.start_all();
    cluster.leader();
}

/// A write needs both nodes, so it shows that they accept each other.
#[test]
fn released_programs_run_with_new_certificates() {
    with_each_0_1_0(|release| {
        let old = &release.programs;
        let mut cluster = Cluster::builder().nodes(2).not_started().build();
        // The first release cannot found a cluster together with a later one.
        let first_old = if release.is_first() { 0 } else { 1 };
        for node in first_old..2 {
            cluster.nodes[node].program = old.kvd.clone();
            cluster.join_again(node);
        }
        cluster.start_all();
        cluster.leader();
        if release.is_first() {
            upgrade(&mut cluster, 0);
        }
        assert_all_serve(&mut cluster, old);
        if !release.is_first() {
            cluster.programs = old.clone();
            cluster.kvctl_line("cert renew").ok();
            assert_all_serve(&mut cluster, old);
        }
    });
}

#[test]
fn renewal_replaces_keys_and_adds_hosts_except_on_an_old_node() {
    with_upgraded_node(2, |mut cluster, old| {
        let [new, older] = [0, 1].map(|node| cluster.nodes[node].certificate_file());
        let admin = cluster.secrets().join("admin.pem");
        let ran = cluster.kvctl_line("cert renew --host lb").expect_code(0);
        assert!(
            ran.stderr.contains("n2: it runs an older release"),
            "{ran:?}"
        );
        assert!(ran.text().contains("n2\trenewed\t"), "{ran:?}");
        let listed = cluster.kvctl_line("cert list -o json").json();
        assert_eq!(listed["trust"]["unknown"], serde_json::json!(["n2"]));
        assert!(facts(&older).has_ed25519_key && facts(&older).hosts.is_empty());
        assert_eq!(facts(&new).hosts, ["127.0.0.1", "lb", "localhost", "::1"]);
        for file in [&new, &admin] {
            assert!(!facts(file).has_ed25519_key, "{file:?}");
            let keys = read(&file.with_extension("key"));
            assert_eq!(keys.matches("BEGIN PRIVATE KEY").count(), 1, "{file:?}");
        }
        restart(&mut cluster);
        assert_all_serve(&mut cluster, old);

        upgrade(&mut cluster, 1);
        let key = read(&new.with_extension("key"));
        cluster.kvctl_line("cert renew --authority").ok();
        cluster.kvctl_line("cert retire --keep-keys --force").ok();
        assert!(!facts(&older).has_ed25519_key);
        assert_eq!(read(&new.with_extension("key")), key, "a P-256 key stays");
        assert_all_serve(&mut cluster, old);
    });
}

#[test]
fn key_in_a_file_is_replaced_only_on_request() {
    with_upgraded_node(1, |cluster, _| {
        let file = cluster.home().join("app.pem");
        let write = || {
            cluster
                .kvctl_line("--cert app.pem --key app.key set k v")
                .ok()
        };
        let kept = cluster
            .kvctl_line("cert renew --file app.pem")
            .expect_code(0);
        assert!(kept.stderr.contains("--new-key"), "{kept:?}");
        assert!(facts(&file).has_ed25519_key);
        write();
        cluster
            .kvctl_line("cert renew --file app.pem --new-key")
            .ok();
        assert!(!facts(&file).has_ed25519_key);
        write();

        fs::copy(&file, cluster.home().join("alone.pem")).expect("the test owns the directory");
        let alone = cluster.kvctl_line("cert renew --file alone.pem --new-key");
        assert!(alone.expect_code(1).text().contains("alone.key"));
        assert_eq!(read(&cluster.home().join("alone.pem")), read(&file));
    });
}

#[test]
fn node_is_renewed_although_its_key_cannot_be_replaced_and_starts_after_half_a_replacement() {
    with_upgraded_node(1, |mut cluster, _| {
        let file = cluster.nodes[0].certificate_file();
        let (key_file, obstacle) = (file.with_extension("key"), file.with_extension("key.tmp"));
        fs::create_dir(&obstacle).expect("the test owns the directory");
        let ran = cluster.kvctl_line("cert renew").expect_code(0);
        assert!(ran.stderr.contains("could not be replaced"), "{ran:?}");
        assert!(facts(&file).has_ed25519_key && !facts(&file).hosts.is_empty());
        fs::remove_dir(&obstacle).expect("it is empty");

        // A crash after the first step leaves a new key beside the old certificate.
        let key = NewKey::generate().expect("the system has random numbers");
        fs::write(&key_file, add_key(&read(&key_file), key.pem())).expect("the test owns the file");
        restart(&mut cluster);
        cluster.kvctl_line("cert renew").ok();
        assert!(!facts(&file).has_ed25519_key);
        restart(&mut cluster);
        cluster.kvctl_line("set k v").ok();
    });
}

#[test]
fn released_cluster_gets_a_p256_authority_without_a_failed_write() {
    with_0_1_1(|release| {
        let mut cluster = Cluster::builder().programs(&release.programs).build();
        (0..2).for_each(|node| upgrade(&mut cluster, node));
        cluster.programs = binaries().clone();
        let files = cluster.etcd_files();
        assert!(facts(&files.ca).has_ed25519_key);
        let load = Load::writing(&cluster, 2, "k");
        for line in ["cert renew --authority", "cert retire"] {
            load.wait_for_each(5);
            cluster.kvctl_line(line).ok();
            load.use_credentials(
                &raft_net::Credentials::load_files(&files.ca, &files.cert, &files.key).unwrap(),
            );
        }
        load.wait_for_each(5);
        let written = load.finish();
        assert_eq!(written.failures(), [""; 0]);
        written.check(&dump(&cluster));
        assert!(!facts(&files.ca).has_ed25519_key);
    });
}
