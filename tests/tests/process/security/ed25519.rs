//! Tests the way to P-256 keys from the Ed25519 keys and CAs that releases up to 0.1.1 have made.

use std::fs;
use std::path::Path;

use kvd_client::durable_file;
use kvd_tests::{Cluster, Load, dump};
use raft_net::Identity;
use raft_net::pki::{
    Authority, CertificateFacts, Changes, NewKey, Validity, add_key, read_certificate,
};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, KeyUsagePurpose, PKCS_ED25519,
    PublicKeyData as _,
};

fn read(file: &Path) -> String {
    fs::read_to_string(file).expect("the test owns the file")
}

fn facts(file: &Path) -> CertificateFacts {
    let all = CertificateFacts::of_pem(read(file).as_bytes());
    all.expect("a certificate").remove(0)
}

fn write(file: &Path, text: &str) {
    durable_file::replace(file, text.as_bytes(), 0o600).expect("the test owns the file");
}

fn ed25519_key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).expect("the system has random numbers")
}

fn ed25519_authority(cluster: &Cluster) -> Authority {
    let secrets = cluster.secrets();
    let Some(Identity::Admin { cluster: id, .. }) = facts(&secrets.join("admin.pem")).identity
    else {
        panic!("admin.pem is no certificate of an administrator");
    };
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, facts(&secrets.join("ca.pem")).name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let validity = Validity::days(3650);
    params.not_before = validity.not_before.into();
    params.not_after = validity.not_after.into();
    let key = ed25519_key();
    let certificate = params.self_signed(&key).expect("valid parameters");
    Authority::from_pem(id, &certificate.pem(), &key.serialize_pem()).expect("a CA and its key")
}

/// Starts a cluster whose CA, nodes, administrator and client `app` have Ed25519 keys. No
/// certificate names a host. 0.1.0 writes such files.
fn start(nodes: usize) -> Cluster {
    let mut cluster = Cluster::builder().nodes(nodes).not_started().build();
    let authority = ed25519_authority(&cluster);
    let secrets = cluster.secrets();
    write(&secrets.join("ca.pem"), authority.ca_pem());
    write(&secrets.join("ca.key"), authority.key_pem());
    let replace = |file: &Path| {
        let old = facts(file);
        let identity = old.identity.expect("kvd has issued it");
        let issued = authority
            .issue(&identity, old.validity, &[])
            .expect("a valid name");
        let issued = read_certificate(&issued.cert_pem).expect("a certificate");
        let key = ed25519_key();
        let mut changes = Changes::default();
        changes.key = Some(key.subject_public_key_info());
        let renewed = authority.renew_with(&issued, old.validity, &changes);
        write(file, &renewed.expect("the CA has issued it"));
        write(&file.with_extension("key"), &key.serialize_pem());
    };
    replace(&secrets.join("admin.pem"));
    for node in &cluster.nodes {
        write(&node.dir.join("tls/ca.pem"), authority.ca_pem());
        replace(&node.certificate_file());
    }
    let app = cluster.home().join("app.pem");
    write(
        &app,
        &authority
            .issue_client("app", 30)
            .expect("a valid name")
            .cert_pem,
    );
    replace(&app);
    cluster.start_all();
    cluster.leader();
    cluster
}

/// The links are made again, with the certificates in the files.
fn restart(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.stop();
    }
    cluster.start_all();
    cluster.leader();
}

#[test]
fn renewal_replaces_keys_and_adds_hosts() {
    let mut cluster = start(2);
    let node = cluster.nodes[0].certificate_file();
    let admin = cluster.secrets().join("admin.pem");
    assert!(facts(&node).has_ed25519_key && facts(&node).hosts.is_empty());
    cluster.kvctl_line("cert renew --host lb").ok();
    assert_eq!(facts(&node).hosts, ["127.0.0.1", "lb", "localhost", "::1"]);
    for file in [&node, &admin] {
        assert!(!facts(file).has_ed25519_key, "{file:?}");
        let keys = read(&file.with_extension("key"));
        assert_eq!(keys.matches("BEGIN PRIVATE KEY").count(), 1, "{file:?}");
    }
    restart(&mut cluster);
    cluster.kvctl_line("set k v").ok();

    let key = read(&node.with_extension("key"));
    cluster.kvctl_line("cert renew --authority").ok();
    cluster.kvctl_line("cert retire --keep-keys --force").ok();
    assert_eq!(read(&node.with_extension("key")), key, "a P-256 key stays");
    cluster.kvctl_line("set k v").ok();
}

#[test]
fn key_in_a_file_is_replaced_only_on_request() {
    let cluster = start(1);
    let file = cluster.home().join("app.pem");
    let set_as_app = || {
        cluster
            .kvctl_line("--cert app.pem --key app.key set k v")
            .ok()
    };
    let kept = cluster
        .kvctl_line("cert renew --file app.pem")
        .expect_code(0);
    assert!(kept.stderr.contains("--new-key"), "{kept:?}");
    assert!(facts(&file).has_ed25519_key);
    set_as_app();
    cluster
        .kvctl_line("cert renew --file app.pem --new-key")
        .ok();
    assert!(!facts(&file).has_ed25519_key);
    set_as_app();

    fs::copy(&file, cluster.home().join("alone.pem")).expect("the test owns the directory");
    let alone = cluster.kvctl_line("cert renew --file alone.pem --new-key");
    assert!(alone.expect_code(1).text().contains("alone.key"));
    assert_eq!(read(&cluster.home().join("alone.pem")), read(&file));
}

#[test]
fn node_is_renewed_although_its_key_cannot_be_replaced_and_starts_after_half_a_replacement() {
    let mut cluster = start(1);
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
}

#[test]
fn cluster_gets_a_p256_authority_without_a_failed_write() {
    let cluster = start(3);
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
}
