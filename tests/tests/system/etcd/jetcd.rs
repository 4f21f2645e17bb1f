//! Runs the program in `tests/java` with two releases of jetcd, on one node with TLS and passwords.

use std::process::Command;

use kvd_tests::{Cluster, ClusterBuilder, EtcdAccess};
use test_tier::{need_long, skip};

use super::{passwords, script, tools};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/java/Steps.java");

#[test]
fn hundreds_of_first_calls_all_log_in() {
    run("first-calls", &Cluster::builder());
}

#[test]
fn thousands_of_open_or_closed_watchers_block_no_call() {
    run("many-watchers", &Cluster::builder());
}

#[test]
fn all_watchers_resume_after_their_token_has_expired() {
    let builder = Cluster::builder().set("limits", "token_lifetime", "10s");
    run("expired-token", &builder);
}

#[test]
fn boringssl_takes_the_files_of_cert_issue() {
    let release = "jetcd-0.8.7";
    if let Err(missing) = need_long().and_then(|()| tools::install(release, &["javac", "mvn"])) {
        return skip(&missing);
    }
    let mut cluster = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls).build();
    cluster.kvctl_line("cert issue app").ok();
    let mut command = Command::new("java");
    command.arg("-cp").arg(tools::directory(release).join("*"));
    command.args([
        &PROGRAM.replace("Steps.java", "Certificate.java"),
        "../app.pem",
        "../app.key",
    ]);
    script::run_without_certificate(&mut command, &mut cluster);
    cluster.kvctl_line("get java").ok();
}

fn run(scenario: &str, builder: &ClusterBuilder) {
    for release in ["jetcd-0.7.7", "jetcd-0.8.7"] {
        let install = |()| tools::install(release, &["javac", "mvn"]);
        if let Err(missing) = need_long().and_then(install) {
            return skip(&missing);
        }
        let mut cluster = builder.clone().nodes(1).etcd(EtcdAccess::Tls).build();
        passwords::require(&cluster, 1);
        let mut command = Command::new("java");
        command.arg("-cp").arg(tools::directory(release).join("*"));
        command.args([PROGRAM, scenario]);
        script::run_without_certificate(&mut command, &mut cluster);
    }
}
