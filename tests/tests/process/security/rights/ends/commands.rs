//! Tests the manual's steps after a leak, and what the commands claim.

use kvd_tests::{Ran, eventually};
use raft_net::pki::Validity;

use super::site::Site;
use super::ways::Way;
use super::{CERTIFICATE, FOREIGN};

const PAGE: &str = include_str!("../../../../../../docs/guides/revoke.md");

#[track_caller]
fn assert_says(ran: &Ran, words: &str) {
    assert!(
        (ran.text() + &ran.stderr).contains(words),
        "no `{words}` in {ran:?}"
    );
}

/// Runs each command that the output suggests, for the client `app`.
fn follow_hints(site: &Site, ran: &Ran) {
    for hint in (ran.text() + &ran.stderr).split("kvctl ").skip(1) {
        match hint.split_whitespace().collect::<Vec<_>>()[..] {
            ["cert", "allow", ..] => follow_hints(site, &site.run("cert allow app")),
            ["cert", "list", ..] => drop(site.run("cert list")),
            ["cert", "issue", ..] => {
                for file in ["app.pem", "app.key"] {
                    std::fs::remove_file(site.cluster.home().join(file)).expect("the old files");
                }
                follow_hints(site, &site.run("cert issue app"));
            }
            _ => panic!("a new hint: kvctl {hint}"),
        }
    }
}

#[test]
fn page_and_hints_keep_the_name_and_shut_out_the_leaked_key() {
    let mut site = Site::start();
    site.run("auth enable");
    site.run("cert issue app --role all");
    let mut leaked = vec![site.copy_of("app")];
    site.run("cert renew --file app.pem");
    leaked.push(site.copy_of("app"));
    leaked.iter().for_each(|it| site.assert_served(it));
    // Neither the table nor a node knows this one.
    leaked.push(site.with_proof("app", CERTIFICATE));

    let steps = PAGE
        .split_once("## When a key has leaked")
        .unwrap()
        .1
        .lines();
    let steps: Vec<_> = steps
        .filter_map(|line| line.strip_prefix("kvctl "))
        .collect();
    assert_eq!(steps.len(), 3);
    for step in steps {
        follow_hints(&site, &site.run(step));
    }
    leaked.push(site.copy_of("app"));
    site.assert_served(&leaked[3]);

    // The next key leaks too. The administrator goes by what its owner is told.
    let mut refused = site.run("cert revoke app");
    refused.stderr = Way::Http(true)
        .line(&site, &leaked[3])
        .ask("GET /get/secret", "", &["hunter"])
        .unwrap_err();
    follow_hints(&site, &refused);
    site.run("cert renew --file app.pem");

    site.run("node discard-log");
    site.cluster.nodes[0].kill();
    site.cluster.nodes[0].start();
    site.run("health --wait 60s");
    site.assert_served(&site.copy_of("app"));
    for holder in &leaked {
        assert_eq!(site.ways_in(holder), []);
    }
}

#[test]
fn command_that_leaves_a_key_valid_ends_with_an_error() {
    let mut site = Site::start();
    let fails = |site: &Site, line: &str| site.cluster.kvctl_line(line).expect_code(1);
    site.run("cert issue app");
    let app = site.copy_of("app");
    site.run(&format!("cert revoke {}", app.serial()));
    assert_says(&fails(&site, "cert renew --file app.pem"), "--new-key");
    assert_eq!(site.copy_of("app").cert, app.cert);
    site.run(&format!("cert allow {}", app.serial()));
    site.assert_served(&app);

    fails(&site, "cert revoke 1000");
    let unknown = site.with_proof("other", CERTIFICATE);
    assert_says(
        &fails(&site, &format!("cert revoke {}", unknown.serial())),
        "revoke the name",
    );

    site.cluster.nodes[1].kill();
    let untold = fails(&site, "cert renew --file app.pem --new-key").stderr;
    site.cluster.nodes[1].start();
    site.run("health --wait 60s");
    site.run(untold.rsplit_once("run kvctl ").unwrap().1.trim());
    assert_eq!(site.ways_in(&app), []);
    site.assert_served(&site.copy_of("app"));
}

#[test]
fn administrator_whose_name_was_revoked_can_renew_and_replace_the_ca() {
    let site = Site::start();
    for line in [
        "user add admin",
        "user remove admin",
        "cert renew",
        "cert renew --authority",
        "cert retire",
    ] {
        site.run(line);
    }
    assert_says(&site.run("get secret"), "hunter1");
}

#[test]
fn backdated_foreign_certificate_is_allowed_by_its_serial_number() {
    let site = Site::start();
    let old = site.holder("job", FOREIGN);
    site.assert_served(&old);
    site.run("cert revoke job --force");
    site.run("cert allow job");
    let new = site.with_proof("job", FOREIGN);
    assert_eq!(site.ways_in(&new), []);
    site.run(&format!("cert allow {}", new.serial()));
    site.assert_served(&new);
    site.cluster
        .kvctl(&["cert", "allow", &old.serial()])
        .expect_code(1);
    assert_eq!(site.ways_in(&old), []);
}

#[test]
fn administrators_are_listed_and_never_called_limited() {
    let site = Site::start();
    site.run("cert issue ops --admin --dir n1");
    for line in ["cert issue ops --prefix ops/", "user show ops"] {
        assert_says(&site.run(line), "also has an administrator's certificate");
    }
    site.assert_served(&site.with_proof("root", FOREIGN));
    assert_says(&site.run("cert list -o plain"), "root\tadmin");
    assert_eq!(
        site.run("auth enable --dry-run -o json").json()["without_access"],
        serde_json::json!([])
    );

    let job = site.holder("job", FOREIGN);
    let back_up = || {
        Way::Gateway(true)
            .line(&site, &job)
            .ask("POST /v3/maintenance/snapshot", "{}", &["blob"])
    };
    back_up().unwrap_err();
    site.run("user grant job root");
    back_up().unwrap();

    let admins = site.run("auth admins -o plain");
    for row in [
        "certificate\tadmin",
        "certificate\tops",
        "certificate\troot",
        "user\tjob",
        "clients.pem",
        "socket\t",
        "anonymous\t",
    ] {
        assert_says(&admins, row);
    }
    site.run("user remove ops");
    assert!(!site.run("auth admins -o plain").text().contains("\tops\t"));
    site.cluster
        .kvctl_line("whoami --cert n1/ops.pem --key n1/ops.key")
        .expect_code(6);
}

#[test]
fn certificate_of_a_client_gets_a_warning_until_it_is_renewed() {
    let site = Site::start();
    site.run("cert issue apiserver --days 2");
    let warns = || {
        site.cluster
            .kvctl_line("health")
            .text()
            .contains("client apiserver expires in")
    };
    let first_end = || {
        let metrics = site.cluster.nodes[1].get("/metrics")?.text();
        metrics.lines().find_map(|line| {
            line.strip_prefix("kvd_tls_client_cert_expiry_timestamp_seconds ")?
                .parse::<u64>()
                .ok()
        })
    };
    let soon = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() + 3 * 86_400;
    eventually("the warning", || {
        warns() && first_end().is_some_and(|end| (1..soon).contains(&end))
    });
    assert_says(&site.run("cert list -o table"), "ends soon");
    site.run("cert renew --file apiserver.pem --days 365");
    eventually("its end", || !warns() && first_end() > Some(soon));
}

#[test]
fn admin_socket_revokes_lists_and_allows_any_user() {
    let site = Site::start();
    let socket = format!(
        "unix:{}",
        site.cluster.nodes[0].dir.join("kvd.sock").display()
    );
    let run = |words: &[&str]| {
        let mut command = site
            .cluster
            .kvctl_command(&[&["-e", &socket], words].concat());
        command.env("KVCTL_CONFIG", site.cluster.home().join("none"));
        kvd_tests::run_command(command, b"")
    };
    run(&["user", "add", "ann b"]).ok();
    run(&["cert", "revoke", "ann b", "--force"]).ok();
    assert_says(
        &run(&["cert", "list", "-o", "plain"]).expect_code(0),
        "ann b\trevoked",
    );
    run(&["cert", "allow", "ann b"]).ok();
    assert_says(&run(&["user", "add", "uid-0"]), "is reserved");
}

#[test]
fn new_key_of_a_revoked_name_is_renewed_without_the_cluster() {
    let site = Site::start();
    for line in [
        "cert revoke app --force",
        "cert issue app",
        "cert allow app",
    ] {
        site.run(line);
    }
    site.assert_served(&site.renewed(&site.copy_of("app"), Validity::days(9)));
}

#[test]
fn clients_of_a_retired_ca_are_neither_administrators_nor_warned_of() {
    let site = Site::start();
    let second = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    site.run("cert issue ops --admin --days 2");
    let issued = second();
    site.run("user add admin");
    assert_says(&site.run("user show admin"), "administrator's certificate");
    eventually("a later date", || second() > issued);
    site.run("cert renew --authority");
    site.run("cert retire --force");
    assert!(!site.run("auth admins").text().contains("\tops\t"));
    eventually("no warning", || {
        !site.run("health").text().contains("client ops")
    });
}

#[test]
fn serial_number_of_a_renewal_frees_no_revoked_key() {
    let site = Site::start();
    let leaked = site.with_proof("app", CERTIFICATE);
    site.run("cert revoke app --force");
    site.run("cert allow app");
    let renewed = site.renewed(&leaked, Validity::days(9));
    assert!(site.ways_in(&leaked).is_empty() && site.ways_in(&renewed).is_empty());
    site.cluster
        .kvctl(&["cert", "allow", &renewed.serial()])
        .expect_code(1);
    assert_eq!(site.ways_in(&leaked), []);
}
