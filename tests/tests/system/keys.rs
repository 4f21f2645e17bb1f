//! Other tools can read all private keys and match them with their certificates. Files keep
//! their owners.

use std::os::unix::fs::{MetadataExt as _, chown, lchown, symlink};
use std::path::PathBuf;
use std::process::Command;

use kvd_tests::{Cluster, NodeProcess, run_command};
use test_tier::{need_programs, need_root, skip};

/// A cluster, with the files of certificate and key of the authority, the administrator, a first
/// node and a later one.
fn certificates_and_keys() -> (Cluster, Vec<(PathBuf, PathBuf)>) {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.add_node("n2", &["add"]);
    let mut certificates = vec![
        cluster.secrets().join("ca.pem"),
        cluster.secrets().join("admin.pem"),
    ];
    certificates.extend(cluster.nodes.iter().map(NodeProcess::certificate_file));
    let with_key = |certificate: PathBuf| {
        let key = certificate.with_extension("key");
        (certificate, key)
    };
    (cluster, certificates.into_iter().map(with_key).collect())
}

#[test]
fn keys_are_read_by_openssl() {
    if let Err(missing) = need_programs(&["openssl"]) {
        return skip(&missing);
    }
    let (_cluster, pairs) = certificates_and_keys();
    for (_, key) in pairs {
        let mut openssl = Command::new("openssl");
        openssl.args(["pkey", "-noout", "-in"]).arg(key);
        run_command(openssl, b"").expect_code(0);
    }
}

#[test]
fn keys_are_read_by_python() {
    if let Err(missing) = need_programs(&["python3"]) {
        return skip(&missing);
    }
    let (_cluster, pairs) = certificates_and_keys();
    let load = "import ssl, sys; ssl.create_default_context().load_cert_chain(*sys.argv[1:])";
    for (certificate, key) in pairs {
        let mut python = Command::new("python3");
        python.args(["-c", load]).args([certificate, key]);
        run_command(python, b"").expect_code(0);
    }
}

#[test]
fn renewal_by_root_keeps_the_owner_and_follows_no_link_of_another_user() {
    if let Err(missing) = need_root() {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).not_started().build();
    cluster.kvctl_line("cert issue app").ok();
    let (file, link) = (
        cluster.home().join("app.pem"),
        cluster.home().join("link.pem"),
    );
    chown(&file, Some(4001), Some(4002)).expect("root may");
    cluster.kvctl_line("cert renew --file app.pem").ok();
    let found = file.metadata().expect("it was renewed");
    assert_eq!((found.uid(), found.gid()), (4001, 4002));

    symlink(&file, &link).expect("a new link");
    lchown(&link, Some(4003), None).expect("root may");
    cluster
        .kvctl_line("cert renew --file link.pem")
        .expect_code(1);
    lchown(&link, Some(4001), None).expect("root may");
    cluster.kvctl_line("cert renew --file link.pem").ok();
}
