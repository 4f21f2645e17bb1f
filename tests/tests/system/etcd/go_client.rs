//! Runs the program in `tests/go` with two releases of etcd's Go client, on three nodes with TLS
//! and passwords.

use std::process::Command;

use kvd_tests::{Cluster, EtcdAccess};
use test_tier::{long, need_long, skip};

use super::{passwords, script, tools};

#[test]
fn restarts_and_drains_fail_no_call_of_the_oldest_client() {
    run("oldest", "planned", 1);
}

#[test]
fn restarts_and_drains_fail_no_call_of_the_newest_client() {
    run("newest", "planned", 1);
}

#[test]
fn faults_repeat_no_write_and_end_no_watch_of_the_oldest_client() {
    run("oldest", "faults", 1);
}

#[test]
fn faults_repeat_no_write_and_end_no_watch_of_the_newest_client() {
    run("newest", "faults", 1);
}

#[test]
fn thousand_clients_are_served_soon_after_a_rolling_restart() {
    if let Err(missing) = need_long() {
        return skip(&missing);
    }
    let users = std::env::var("KVD_TEST_USERS").map_or(Ok(10), |text| text.parse());
    run("newest", "crowd", users.expect("a number of users"));
}

fn run(release: &str, scenario: &str, users: usize) {
    let mut command = match tools::build_with_go(&format!("go-client-{release}")) {
        Ok(program) => Command::new(program),
        Err(missing) => return skip(&missing),
    };
    command.arg(format!("--scenario={scenario}"));
    command.arg(format!("--users={users}"));
    command.arg(format!("--long={}", long()));
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Tls).build();
    passwords::require(&cluster, users);
    script::run_without_certificate(&mut command, &mut cluster);
}
