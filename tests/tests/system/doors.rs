//! Who gets which keys at which port while auth is off, for each way to make a cluster.

use kvd::Node;
use kvd::machine::Machines;
use kvd_tests::{Background, EtcdHome, eventually};
use test_tier::need_programs;

use crate::namespaces::with_namespaces;

const SITE: &str = include_str!("doors/site.sh");

/// The user `app` has a role for `app/`, the user `monitor` has none, and `stranger` has a
/// certificate but is no user. `plain` and `anonymous` show nothing, without and with TLS.
const COLUMNS: &str = "
    cells socket owner
    cells quic $ADMIN app monitor stranger
    cells etcd plain anonymous app monitor stranger
    cells http plain";
/// HTTP has TLS only beyond loopback, so this column needs another start.
const HTTPS_COLUMNS: &str = "cells http anonymous app monitor stranger";

// A cell is `A` for all keys, `R` for those of its roles, `S` for the status alone, and `-` for
// nothing. The groups are the lines above: socket, QUIC, etcd, plain HTTP, and HTTPS.
const OPEN: &str = "A ARSA A-RSA A -RSA";
const CLOSED: &str = "A ARSA A-RSA S -RSA";
const OPEN_WITHOUT_HTTPS: &str = "A ARSA A-RSA A";
/// The etcd port follows the flags, here `http://`. Roles need auth, and there is no HTTP port.
const AS_ETCD: &str = "A AAAA A---- -";

const LOOPBACK: &str = "ADDRESS=127.0.0.1:7400";
const SECRET: &str = "without_bundle; with_secret";

#[derive(Clone, Copy)]
enum Start {
    Run,
    Embedded,
    Line(&'static str),
    /// A program that chooses its ports, and has no HTTPS.
    WithBanner(&'static str),
}

/// Makes a cluster with `make`, and returns its row. `settings` comes before each script.
fn row(settings: &str, make: &str, start: Start) -> String {
    let home = EtcdHome::of_kvd();
    let write_site = |more: &str| {
        std::fs::write(home.file("site"), format!("{SITE}\n{settings}\n{more}")).expect("a file");
    };
    let run = |script: &str| home.run(&format!(". ./site; {script}")).ok();
    let spawn = |line: &str| home.spawn(&format!("sh -c '. ./site; {line}'"));
    write_site("");
    run(make);
    let mut daemon: Option<Background> = None;
    let mut embedded = None;
    match start {
        Start::Run => daemon = Some(spawn("exec kvd run n1")),
        Start::Line(line) => daemon = Some(spawn(line)),
        Start::WithBanner(line) => {
            daemon = Some(spawn(line));
            eventually("the banner", || {
                home.run("grep 'live page' banner").code == 0
            });
            write_site("from_banner");
        }
        Start::Embedded => {
            let node =
                Node::open_member(home.file("prod/n1.kvd"), home.file("n1"), Machines::new());
            embedded = Some(node.expect("the node starts"));
        }
    }
    run("fill");
    let mut cells = run(COLUMNS);
    drop(daemon);
    if let Some(node) = embedded {
        node.stop().expect("the node stops");
    }
    if matches!(start, Start::Run | Start::Embedded) {
        let _node = spawn("KVD_HTTP_LISTEN=0.0.0.0:7480 exec kvd run n1");
        run("kvctl --data-dir n1 health --wait 60s");
        cells += &run(HTTPS_COLUMNS);
    }
    cells.trim_end().to_owned()
}

#[test]
fn each_way_to_make_a_cluster_gives_each_caller_only_its_keys() {
    use Start::{Embedded, Line, Run, WithBanner};
    let dev = WithBanner("exec kvd dev --data-dir prod >banner");
    let demo = WithBanner("mkfifo input; exec kvd demo --data-dir prod >banner 0<>input");
    let as_etcd = Line(
        "unset KVD_ETCD_LISTEN; exec kvd etcd --data-dir n1 --listen-peer-urls http://$ADDRESS \
         --initial-advertise-peer-urls http://$ADDRESS --initial-cluster default=http://$ADDRESS",
    );
    let from_backup = "saved whoami; echo export KVD_CLUSTER_FROM_BACKUP=saved >>site";
    #[rustfmt::skip]
    let table = [
        ("", "init", Run, CLOSED),
        (LOOPBACK, "init", Run, OPEN),
        ("ADDRESS=localhost:7400", "init", Run, OPEN),
        (LOOPBACK, "init --close-http", Run, CLOSED),
        ("", "init; running kvctl --data-dir n1 auth http open", Run, OPEN),
        (LOOPBACK, "init; running kvctl --data-dir n1 member update n1=10.0.0.1:7400", Run, CLOSED),
        (LOOPBACK, "init; running as $ADMIN member add n2=10.0.0.1:7402", Run, CLOSED),
        ("", "kvctl init prod n1=$ADDRESS --no-context --etcd n1=$ETCD", Embedded, CLOSED),
        (LOOPBACK, "kvctl init prod n1=$ADDRESS --no-context --etcd n1=$ETCD", Embedded, OPEN),
        ("", "saved whoami; restore", Run, CLOSED),
        (LOOPBACK, "saved whoami; restore", Run, OPEN),
        ("", "saved 'auth http open'; restore", Run, OPEN),
        ("", "saved 'set k v' --format etcd; restore --name prod", Run, CLOSED),
        (SECRET, ":", Run, CLOSED),
        ("[ ! -e saved ] || { without_bundle; with_secret; }", from_backup, Run, CLOSED),
        ("without_bundle; with_own_ca", ":", Run, CLOSED),
        ("", ":", dev, OPEN_WITHOUT_HTTPS),
        ("", ":", demo, OPEN_WITHOUT_HTTPS),
        ("with_secret", ":", as_etcd, AS_ETCD),
    ];
    with_namespaces(
        || need_programs(&["curl", "openssl"]),
        || {
            EtcdHome::of_kvd()
                .run("ip address add 10.0.0.1/32 dev lo")
                .ok();
            let mut wrong = Vec::new();
            for (number, (settings, make, start, expected)) in table.into_iter().enumerate() {
                let found = row(settings, make, start);
                if found != expected {
                    wrong.push(format!("row {number}, {settings}; {make}: {found}"));
                }
            }
            assert!(wrong.is_empty(), "{wrong:#?}");
        },
    );
}
