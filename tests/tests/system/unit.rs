//! Tests the unit file in `deploy` with a real systemd.

use std::io::Write as _;
use std::time::{Duration, Instant};

use kvd_tests::{binaries, eventually, hold_up_start};

use crate::install::install_cluster;
use crate::site::{Site, with_site};

/// More failures than systemd tolerates by default before it stops restarting a service.
const FAILURES: usize = 7;
const STORAGE_DELAY: Duration = Duration::from_secs(30);
/// Longer than the interval at which a starting node asks for more time.
const START_TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn unit_restarts_what_failed_without_end_and_not_what_a_restart_cannot_mend() {
    with_site(|site| {
        site.provide(binaries(), "bin");
        let run = |line| site.run("n1", line).ok();
        run("kvctl init one n1=127.0.0.1:7400; kvd install; kvd join one/n1.kvd --start");
        run("kvctl set color red --timeout 60s");
        for failures in 1..=FAILURES {
            run("kill -KILL $(systemctl show kvd --value --property MainPID)");
            site.wait_until("n1", "NRestarts", &failures.to_string());
            site.wait_until("n1", "ActiveState", "active");
        }
        run("systemctl reload kvd");
        assert_eq!(run("kvctl get color --timeout 60s"), "red");

        run("echo unknown = 1 >>/etc/kvd/kvd.toml");
        run("kill -KILL $(systemctl show kvd --value --property MainPID)");
        site.wait_until("n1", "ActiveState", "failed");
        assert_eq!(site.property("n1", "ExecMainStatus"), "78");
        assert_eq!(site.property("n1", "NRestarts"), (FAILURES + 1).to_string());

        // The node does not run, and still a second cluster cannot be the default.
        run("kvctl init try n1=127.0.0.1:7401");
        let refused = site.run("n1", "kvctl del color").expect_code(2).stderr;
        let choices = "--context try, or --endpoints unix:/run/kvd/kvd.sock";
        assert!(refused.contains(choices), "{refused}");
    });
}

#[test]
fn unit_reloads_hands_over_and_survives_hangs_and_slow_starts() {
    with_site(|site| {
        // `kvd join --start` returns on n1 before n2 exists: a node is ready without a quorum.
        install_cluster(site, binaries());
        check_reload(site);
        check_stop(site);
        let begun = start_without_storage(site);
        check_watchdog(site);
        check_long_start(site);
        check_late_storage(site, begun);
        site.run("admin", "kvctl health --wait 60s --require-all")
            .ok();
        assert_eq!(site.run("n3", "kvctl get color --timeout 60s").ok(), "red");
    });
}

fn override_unit(site: &Site, name: &str, setting: &str) {
    let file = "/etc/systemd/system/kvd.service.d/test.conf";
    site.run(
        name,
        &format!("echo {setting} >>{file}; systemctl daemon-reload"),
    )
    .ok();
}

fn check_reload(site: &Site) {
    let run = |line| site.run("n1", line);
    let pid = site.property("n1", "MainPID");
    run("printf '[limits]\\nvalue_bytes = 4\\n' >>/etc/kvd/kvd.toml; systemctl reload kvd").ok();
    run("kvctl set color yellow").expect_code(7);
    run("sed -i s/value_bytes/value_bites/ /etc/kvd/kvd.toml; systemctl reload kvd").expect_code(1);
    run("kvctl set color yellow").expect_code(7);
    run("sed -i /value_bites/d /etc/kvd/kvd.toml; systemctl reload kvd").ok();
    assert_eq!(site.property("n1", "MainPID"), pid);
}

/// n3 leads and is stopped.
fn check_stop(site: &Site) {
    site.run("admin", "kvctl leader transfer n3 --timeout 60s")
        .ok();
    site.run("n3", "systemctl stop kvd").ok();
    assert_eq!(site.property("n3", "Result"), "success");
    // Only a node that has handed over lives to see its successor.
    let events = site
        .run(
            "n3",
            "kvctl timeline --list --data-dir /var/lib/kvd -o jsonl",
        )
        .ok();
    let (_, after) = events.rsplit_once(r#""stopping""#).expect("it was stopped");
    assert!(
        [r#""leader":"n1""#, r#""leader":"n2""#]
            .iter()
            .any(|it| after.contains(it)),
        "{after}"
    );
}

fn start_without_storage(site: &Site) -> Instant {
    override_unit(
        site,
        "n3",
        &format!("TimeoutStartSec={}", START_TIMEOUT.as_secs()),
    );
    site.run(
        "n3",
        "mv /var/lib/kvd /var/lib/late; systemctl start --no-block kvd",
    )
    .ok();
    Instant::now()
}

fn check_late_storage(site: &Site, begun: Instant) {
    eventually("the storage to be due", || begun.elapsed() >= STORAGE_DELAY);
    let status = site.property("n3", "StatusText");
    assert!(status.contains("is its disk mounted?"), "{status}");
    site.run("n3", "mount --bind /var/lib/late /var/lib/kvd")
        .ok();
    site.wait_until("n3", "ActiveState", "active");
    assert_eq!(site.property("n3", "NRestarts"), "0");
    // n1 has answered its watchdog meanwhile.
    assert_eq!(site.property("n1", "NRestarts"), "1");
}

fn check_watchdog(site: &Site) {
    override_unit(site, "n1", "WatchdogSec=8");
    site.run(
        "n1",
        "systemctl restart kvd; systemctl kill --signal=STOP kvd",
    )
    .ok();
    site.wait_until("n1", "NRestarts", "1");
    site.wait_until("n1", "ActiveState", "active");
}

/// n2 reads for longer than its start may take.
fn check_long_start(site: &Site) {
    override_unit(
        site,
        "n2",
        &format!("TimeoutStartSec={}", START_TIMEOUT.as_secs()),
    );
    site.run("n2", "systemctl stop kvd").ok();
    let start = || drop(site.run("n2", "systemctl start --no-block kvd").ok());
    let mut list = hold_up_start(&site.file("n2", "/etc/kvd/tls/deny"), start);
    let begun = Instant::now();
    eventually("the timeout to pass", || {
        list.write_all(&b"# nobody\n".repeat(100))
            .expect("the node reads");
        begun.elapsed() > START_TIMEOUT * 3 / 2
    });
    assert_eq!(site.property("n2", "ActiveState"), "activating");
    drop(list);
    site.wait_until("n2", "ActiveState", "active");
    assert_eq!(site.property("n2", "NRestarts"), "0");
}
