//! Tests the certificates that etcd's programs accept or demand.

use std::process::Command;

use kvd_tests::{
    Background, Cluster, EtcdAccess, EtcdFiles, Ran, RealEtcd, etcdctl_command, eventually,
    free_port, run_command,
};
use test_tier::{need_programs, skip};

/// `own` and `other` have signed themselves, `old` has version 1, and `unnamed` no common name.
const SCRIPT: &str = "
    new='openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    for name in own other; do
        $new -x509 -subj /CN=own -addext subjectAltName=IP:127.0.0.1 -keyout $name.key -out $name.pem
    done
    sign='openssl x509 -req -CA own.pem -CAkey own.key'
    $new -subj /CN=old -keyout old.key | $sign -set_serial 1 -out old.pem
    echo extendedKeyUsage=clientAuth >extensions
    $new -subj /O=proxy -keyout unnamed.key | $sign -set_serial 0x1234 -extfile extensions -out unnamed.pem";

fn with_certificates(test: impl FnOnce(&Cluster)) {
    if let Err(missing) = need_programs(&["openssl"]).and_then(|()| crate::need_etcd()) {
        return skip(&missing);
    }
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls);
    let mut cluster = builder
        .set("etcd", "client_ca", "../own.pem")
        .not_started()
        .build();
    let mut shell = Command::new("sh");
    shell.args(["-ec", SCRIPT]).current_dir(cluster.home());
    run_command(shell, b"").ok();
    cluster.start_all();
    cluster.leader();
    test(&cluster);
}

fn with_files(mut command: Command, cluster: &Cluster, name: &str) -> Command {
    command
        .current_dir(cluster.home())
        .arg("--cacert")
        .arg(cluster.etcd_files().ca);
    command.args([format!("--cert={name}.pem"), format!("--key={name}.key")]);
    command
}

fn ctl(cluster: &Cluster, name: &str, line: &str) -> Ran {
    let command = etcdctl_command(&cluster.etcd_url(0), &line.split(' ').collect::<Vec<_>>());
    run_command(with_files(command, cluster, name), b"")
}

#[test]
fn import_takes_a_self_signed_server_and_a_client_of_version_1() {
    with_certificates(|cluster| {
        let [ca, cert, key] = ["own.pem", "own.pem", "own.key"].map(|it| cluster.home().join(it));
        let etcd = RealEtcd::start_as_shipped(&["e1"], &EtcdFiles { ca, cert, key }).remove(0);
        etcd.etcdctl(&["put", "a", "1"]).ok();
        let import = |url: String, ca| {
            cluster.kvctl_line(&format!(
                "import --from-etcd {url} --etcd-ca {ca} --etcd-cert old.pem --etcd-key old.key"
            ))
        };
        assert!(
            import(etcd.url(), "other.pem")
                .expect_code(3)
                .stderr
                .contains("this very certificate")
        );
        import(etcd.url().replace("127.0.0.1", "localhost"), "own.pem").expect_code(3);
        import(etcd.url(), "own.pem").ok();
        assert_eq!(cluster.kvctl_line("export").ok(), "a\t1\n");

        let file = cluster.home().join("etcd.db").display().to_string();
        etcd.etcdctl(&["snapshot", "save", &file]).ok();
        for line in ["import etcd.db", "backup inspect etcd.db"] {
            assert!(
                cluster
                    .kvctl_line(line)
                    .stderr
                    .contains("a snapshot of etcd")
            );
        }
    });
}

#[test]
fn self_signed_client_is_served_only_if_it_is_trusted_itself() {
    with_certificates(|cluster| {
        ctl(cluster, "own", "put a 1").ok();
        eventually("the reason", || {
            assert_ne!(
                ctl(
                    cluster,
                    "other",
                    "get a --command-timeout=1s --dial-timeout=1s"
                )
                .code,
                0
            );
            cluster.nodes[0].log().contains("this very certificate")
        });
    });
}

#[test]
fn proxy_without_a_common_name_is_trusted_but_no_user() {
    with_certificates(|cluster| {
        let (mut proxy, address) = (
            Command::new(&RealEtcd::programs()[0]),
            format!("127.0.0.1:{}", free_port()),
        );
        proxy.env_clear().args([
            "grpc-proxy",
            "start",
            "--endpoints",
            &cluster.etcd_url(0),
            "--listen-addr",
            &address,
            "--advertise-client-url",
            &address,
        ]);
        let _proxy = Background::start(with_files(proxy, cluster, "unnamed"));
        let put = |login: &[&str]| {
            run_command(
                etcdctl_command(&address, &[&["put", "app/a", "1"], login].concat()),
                b"",
            )
        };
        put(&[]).ok();
        super::passwords::require(cluster, 1);
        put(&[]).expect_code(1);
        put(&["--user=user0:password0"]).ok();
        cluster.kvctl_line("cert revoke 1234").ok();
        assert!(
            ctl(cluster, "unnamed", "get app/a --user=user0:password0")
                .stderr
                .contains("was revoked")
        );
    });
}

#[test]
fn trusted_certificate_of_a_client_cannot_sign() {
    if let Err(missing) = need_programs(&["openssl"]) {
        return skip(&missing);
    }
    let home = kvd_tests::EtcdHome::of_kvd();
    home.run(&SCRIPT.replace(
        "-x509 -subj",
        "-x509 -config /dev/null -addext basicConstraints=CA:false -subj",
    ))
    .ok();
    let trusted = raft_net::Foreign::default()
        .with_authorities(&home.file("own.pem"))
        .unwrap();
    let is_trusted = |file| {
        let pem = std::fs::read_to_string(home.file(file)).unwrap();
        trusted.has_issued(&[raft_net::pki::read_certificate(&pem).unwrap()])
    };
    assert_eq!(["own.pem", "unnamed.pem"].map(is_trusted), [true, false]);
}
