//! Tests `kvctl cert revoke`, `cert allow` and `cert list`.

use kvd_tests::{Cluster, eventually, open_runtime, reaching};
use serde_json::{Value, json};

use super::{Holder, deny_file, write_deny_file};

fn is_warned(cluster: &Cluster) -> bool {
    let health = cluster.kvctl_line("health");
    (health.text() + &health.stderr).contains("kvctl cert revoke ann")
}

#[test]
#[ignore = "slow"]
fn revocation_without_a_quorum_stays_in_the_file_until_it_is_repeated() {
    let mut cluster = Cluster::builder().nodes(2).build();
    let ann = Holder::new(&cluster, "ann");
    cluster.nodes[1].stop();
    let alone = reaching(|| cluster.kvctl_line("cert revoke ann --timeout 3s --quiet"));
    let alone = alone.expect_code(1);
    assert!(alone.stderr.contains("is not replicated"), "{alone:?}");
    reaching(|| cluster.kvctl_line("cert allow ann --timeout 3s")).expect_code(1);
    assert!(ann.is_refused(&cluster, 0));
    let listed = reaching(|| cluster.kvctl_line("cert list --timeout 3s")).ok();
    assert!(
        listed.contains("ann\trevoked\t-\t-\tonly the deny file on n1"),
        "{listed}"
    );

    cluster.nodes[1].start();
    cluster.leader();
    assert!(!ann.is_refused(&cluster, 1));
    eventually("the warning", || is_warned(&cluster));
    // A revoked administrator could have written this entry, so it does not spread by itself.
    let other = cluster.kvctl_line("cert revoke bob --force").expect_code(0);
    assert!(
        other.stderr.contains("ann is only in the deny file of n1"),
        "{other:?}"
    );
    assert!(!ann.is_refused(&cluster, 1));
    cluster.kvctl_line("cert revoke ann").ok();
    assert!(ann.is_refused(&cluster, 1));
    eventually("the warning to end", || !is_warned(&cluster));

    cluster.kvctl_line("cert allow ann --dry-run").ok();
    assert!(ann.is_refused(&cluster, 0) && ann.is_refused(&cluster, 1));
    cluster.kvctl_line("cert allow ann").ok();
    assert!(ann.is_refused(&cluster, 0) && ann.is_refused(&cluster, 1));
    cluster.kvctl_line("cert issue ann").ok();
    cluster
        .kvctl_line("whoami --cert ann.pem --key ann.key")
        .ok();
    assert!(deny_file(&cluster, 0).starts_with("# Names"));
    let again = cluster.kvctl_line("cert allow ann").expect_code(0);
    assert!(again.stderr.contains("ann is not revoked"), "{again:?}");

    cluster.nodes[1].stop();
    let alone = reaching(|| cluster.kvctl_line("cert allow bob --timeout 3s")).expect_code(1);
    assert!(
        alone.stderr.contains("revocation of bob stays"),
        "{alone:?}"
    );
    assert!(alone.stderr.contains("deny file on n2"), "{alone:?}");
}

#[test]
fn nodes_in_a_deny_file_are_not_copied_and_a_serial_number_is_allowed_in_any_spelling() {
    let cluster = Cluster::builder().nodes(1).build();
    let ann = Holder::new(&cluster, "ann");
    let spelled = format!("00:{}", ann.serial().to_uppercase());
    write_deny_file(&cluster, 0, &format!("n1\nuid-0\n{spelled} # stolen\n"));
    ann.wait_refused(&cluster, 0);
    let revoked = cluster.kvctl_line("cert revoke bob --force -o json").json();
    assert_eq!(revoked["copied"], json!([spelled]), "{revoked}");
    cluster.kvctl(&["cert", "allow", &ann.serial()]).ok();
    assert!(!ann.is_refused(&cluster, 0));
    assert_eq!(deny_file(&cluster, 0), "n1\nuid-0\n");
}

#[test]
fn list_shows_issued_seen_and_revoked_clients_to_administrators() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue unused").ok();
    cluster.kvctl_line("cert issue app").ok();
    cluster.kvctl_line("cert revoke unused").ok();
    let plain = cluster.kvctl_line("--cert app.pem --key app.key cert list -o json");
    let plain = plain.json();
    assert_eq!(
        (&plain["clients"], &plain["revoked"]),
        (&json!([]), &json!([]))
    );
    assert_eq!(plain["certificates"][2]["name"], "n1");

    let client = |name: &str| -> Value {
        let listed = cluster.kvctl_line("cert list -o json").json();
        let mut clients = listed["clients"].as_array().unwrap().iter();
        clients.find(|it| it["name"] == name).unwrap().clone()
    };
    let (app, unused) = (client("app"), client("unused"));
    assert!(
        app["issued_by"] == "admin" && app["last_seen"].is_string(),
        "{app}"
    );
    assert!(
        app["revoked"] == false && unused["revoked"] == true,
        "{unused}"
    );
    assert!(unused["last_seen"].is_null(), "{unused}");
    let revoked = &cluster.kvctl_line("cert list -o json").json()["revoked"][0];
    assert!(
        revoked["by"] == "admin" && revoked["at"].is_string(),
        "{revoked}"
    );

    let (stranger, runtime) = (Holder::new(&cluster, "stranger"), open_runtime());
    let _open = runtime.block_on(stranger.connect(&cluster, 0)).unwrap();
    let first = client("stranger");
    assert!(
        first["issued_by"].is_null() && first["role"] == "admin",
        "{first}"
    );
    eventually("an open connection to count as seen", || {
        client("stranger")["last_seen"] != first["last_seen"]
    });
    assert_eq!(client("app")["last_seen"], app["last_seen"]);
}

/// Scheduled backups run as `embedded`, and the admin socket is the last way in.
#[test]
fn callers_without_a_certificate_cannot_be_revoked() {
    let cluster = Cluster::builder().nodes(1).build();
    for name in ["embedded", "uid-0"] {
        let refused = cluster.kvctl(&["cert", "revoke", name]).expect_code(2);
        assert!(refused.stderr.contains("cannot be revoked"), "{refused:?}");
    }
}
