//! Runs the variants of commands that print other fields than their usual form.

use std::fs;

use kvd_tests::{Background, Cluster, EtcdAccess};

/// Like the lines for all formats. `gone` is written before each, and deleted by some.
pub(super) const LINES: &[&str] = &[
    "set gone new --prev",
    "set fresh-N new --prev",
    "set gone new --ttl 1h",
    "get absent --default none",
    "get gone --prefix",
    "get gone --prefix --keys",
    "get binary",
    "del gone",
    "del gone --prefix",
    "history deleted",
    "history deleted --authors",
    "watch deleted --rev FIRST --count 3",
    "watch deleted --rev FIRST --count 3 --prev",
    "txn all-steps",
    "debug -",
    "context remove spare-N",
];

/// Commands that run until they are stopped.
const ENDLESS: [&str; 2] = ["elect chief me", "timeline --follow"];

/// Runs each line as JSON and as lines of JSON. `take` gets the line, the format and the output.
pub(super) fn run_all(cluster: &Cluster, take: &mut impl FnMut(&str, &str, &str)) {
    let first = prepare(cluster);
    for (number, format) in ["json", "jsonl"].into_iter().enumerate() {
        cluster
            .kvctl_line(&format!("context import shared --name spare-{number}"))
            .ok();
        for line in LINES {
            cluster.kvctl_line("set gone old").ok();
            let ran = super::run(cluster, &line.replace("FIRST", &first), format, number);
            take(line, format, &ran.ok());
        }
    }
    for line in ENDLESS {
        let mut command = cluster.kvctl_command(&["-o", "json"]);
        command.args(line.split(' '));
        take(line, "json", &Background::start(command).line());
    }
    take("member update --local", "json", &update_local(cluster));
    import_from_etcd(take);
}

/// It needs a cluster whose members have all started.
fn import_from_etcd(take: &mut impl FnMut(&str, &str, &str)) {
    let source = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build();
    let url = source.etcd_url(0);
    let cluster = &Cluster::builder().nodes(1).build();
    for line in ["import --from-etcd URL", "import --from-etcd URL --dry-run"] {
        let ran = super::run(cluster, &line.replace("URL", &url), "json", 0);
        take(line, "json", &ran.ok());
    }
    let follow = cluster.kvctl_command(&["-ojson", "import", "--from-etcd", &url, "--follow"]);
    take(
        "import --from-etcd URL --follow",
        "json",
        &Background::start(follow).line(),
    );
}

/// Writes what the lines need. Returns the first revision of the key `deleted`.
fn prepare(cluster: &Cluster) -> String {
    let steps = "put a 1\nincr b 2\nget a\ndel gone\n";
    fs::write(cluster.home().join("all-steps"), steps).expect("a file");
    cluster.kvctl_with(&["set", "binary"], b"\xff").ok();
    let first = cluster.kvctl_line("-o json set deleted 1").json();
    cluster.kvctl_line("set deleted 2").ok();
    cluster.kvctl_line("del deleted").ok();
    first["revision"].to_string()
}

fn update_local(cluster: &Cluster) -> String {
    let place = format!("n2={}", cluster.nodes[1].address);
    let words = ["-o", "json", "member", "update", "--local", &place];
    cluster.kvctl_at(0, &words).ok()
}
