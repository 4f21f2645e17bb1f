//! Tests `kvctl register` and `kvctl lock --at-least`.

use std::time::{Duration, Instant};

use kvd_tests::{Background, Cluster, eventually, is_running};
use rustix::process::Signal;

/// Returns the process id of the service too.
fn register(cluster: &Cluster, value: &str, ttl: &str) -> (Background, String) {
    let script = "trap 'echo reloaded' HUP; echo $$; while :; do sleep 0.05; done";
    let words = [
        "register", "web", value, "--ttl", ttl, "--", "sh", "-c", script,
    ];
    let service = Background::start(cluster.kvctl_command(&words));
    let id = service.line();
    (service, id)
}

fn wait_until_listed(cluster: &Cluster, value: &str) {
    eventually(value, || cluster.kvctl_line("get web").text() == value);
}

#[test]
fn key_comes_back_is_taken_from_nobody_and_goes_with_its_command() {
    let cluster = Cluster::builder().nodes(1).build();
    let (mut first, _) = register(&cluster, "first", "1h");
    wait_until_listed(&cluster, "first");
    cluster.kvctl_line("del web").ok();
    wait_until_listed(&cluster, "first");
    let lease = || cluster.kvctl_line("get web -o json").json()["lease"].clone();
    cluster
        .kvctl_line(&format!("lease revoke {}", lease()))
        .ok();
    wait_until_listed(&cluster, "first");
    cluster.kvctl_line("set web first").ok();
    eventually("the lease", || lease() != 0);
    first.send(Signal::HUP);
    assert_eq!(first.line(), "reloaded");

    let (mut second, _) = register(&cluster, "second", "1h");
    second.wait_for_note("another owner");
    assert_eq!(cluster.kvctl_line("get web").ok(), "first");
    first.send(Signal::TERM);
    assert_eq!(first.end(), Some(143));
    wait_until_listed(&cluster, "second");
    second.send(Signal::TERM);
    wait_until_listed(&cluster, "");

    cluster
        .kvctl(&[
            "register", "web", "v", "--ttl", "1h", "--", "sh", "-c", "exit 9",
        ])
        .expect_code(9);
    wait_until_listed(&cluster, "");
    cluster.kvctl_line("set web data").ok();
    cluster.kvctl_line("register web v -- true").ok();
    assert_eq!(cluster.kvctl_line("get web").ok(), "data");
}

#[test]
fn lasting_trouble_is_told_once() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    let ran = cluster.kvctl_line("register web up --timeout 100ms -- sleep 3");
    assert_eq!(
        ran.stderr.matches("tries again").count(),
        1,
        "{}",
        ran.stderr
    );
}

#[test]
#[ignore = "slow"]
fn service_starts_and_runs_without_its_cluster() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let (mut service, id) = register(&cluster, "up", "1s");
    service.wait_for_note("tries again");
    cluster.start_all();
    wait_until_listed(&cluster, "up");
    // Its lease ends meanwhile.
    service.send(Signal::STOP);
    wait_until_listed(&cluster, "");
    service.send(Signal::CONT);
    wait_until_listed(&cluster, "up");
    assert!(is_running(&id));
    service.send(Signal::KILL);
    wait_until_listed(&cluster, "");
    eventually("the end of the service", || !is_running(&id));
}

#[test]
fn lock_outlasts_a_short_job_until_its_time_is_over() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster
        .kvctl_line("lock hourly --at-least 1h -- false")
        .expect_code(1);
    cluster
        .kvctl_line("lock hourly --at-least 1h -- true")
        .expect_code(4);
    let began = Instant::now();
    let run = || cluster.kvctl_line("lock often --at-least 5s -- true").code;
    assert_eq!(run(), 0);
    eventually("the next period", || run() == 0);
    assert!(began.elapsed() >= Duration::from_secs(5));
}

#[test]
#[ignore = "slow"]
fn long_job_keeps_its_lock_and_releases_it_at_its_end() {
    let cluster = Cluster::builder().nodes(1).build();
    let kvctl = cluster.programs.kvctl.display();
    let script = format!("sleep 11; {kvctl} set done 1 --fence $KVD_LOCK_FENCE");
    cluster
        .kvctl(&[
            "lock",
            "job",
            "--at-least",
            "10s",
            "--",
            "sh",
            "-c",
            &script,
        ])
        .ok();
    cluster.kvctl_line("lock job --no-wait -- true").ok();
}

/// The lease is renewed after 10 s, and would then last until 30 s.
#[test]
#[ignore = "slow"]
fn signal_releases_a_lock_that_waits_for_the_end_of_its_time() {
    let cluster = Cluster::builder().nodes(1).build();
    let words = [
        "lock",
        "job",
        "--at-least",
        "20s",
        "--",
        "sh",
        "-c",
        "sleep 11; echo $$",
    ];
    let mut job = Background::start(cluster.kvctl_command(&words));
    let id = job.line();
    eventually("the end of the job", || !is_running(&id));
    eventually("the end of kvctl", || {
        let has_ended = job.status().is_some();
        if !has_ended {
            job.send(Signal::TERM);
        }
        has_ended
    });
    cluster.kvctl_line("lock job --no-wait -- true").ok();
}
