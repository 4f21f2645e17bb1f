//! The CAs and revocation lists of the etcd port, and the ports that need no certificate.

use std::time::SystemTime;

use kvd_tests::eventually;

use super::company::{Ca, in_days};
use super::site::{ALL_WAYS, NO_WAY, Site, assert_has};
use super::{BUNDLES, OWN_CA, SECRET};

/// Trusts the root of the site, its intermediate, and further CAs.
fn trust(site: &mut Site, further: &str) {
    site.write(
        "clients",
        [&site.root.pem, &site.issuer.pem, further].concat(),
    );
    site.write("lists", site.root.list(&[], in_days(9)));
    site.set("KVD_ETCD_CLIENT_CA", "clients");
    site.set("KVD_ETCD_CLIENT_CRL", "lists");
}

fn load_lists(site: &Site, text: &str) {
    site.write("lists", text);
    site.wait_logged("etcd listener reloaded");
}

#[test]
fn every_list_of_a_joined_file_counts_or_health_warns() {
    let site = Site::start_with(SECRET, |site| trust(site, ""));
    let first = site.root.list(&[], in_days(9));
    for before in [
        format!("\u{feff}{first}\u{feff}"),
        first.trim_end().to_owned(),
    ] {
        let serial = site.issuer.issue(&site, "app", None);
        assert_eq!(site.ways_in("app"), ["etcd"]);
        load_lists(&site, &(before + &site.issuer.list(&[serial], in_days(9))));
        assert_eq!(site.ways_in("app"), NO_WAY);
    }
    site.write("lists", [&first, &first[1..]].concat());
    eventually("the warning", || site.health_says("cut off"));
    assert_eq!(site.ways_in("app"), NO_WAY);
    load_lists(&site, &site.root.list(&[], SystemTime::now()));
    eventually("the next warning", || {
        site.health_says("client_crl expired") && !site.health_says("cut off")
    });
}

#[test]
fn list_covers_the_clients_below_its_own_ca() {
    let twin = Ca::new("root", None, in_days(99));
    let site = Site::start_with(SECRET, |site| trust(site, &twin.pem));
    assert_eq!(twin.issue(&site, "other", None), site.issuer.serial);
    site.issuer.issue(&site, "app", None);
    site.write(
        "app.pem",
        site.read("app.pem").replace(&site.issuer.pem, ""),
    );
    assert_eq!(site.ways_in("app"), ["etcd"]);

    let list = site.root.list(&[site.issuer.serial], in_days(9));
    load_lists(&site, &(twin.list(&[], in_days(9)) + &list));
    assert_eq!(site.ways_in("app"), NO_WAY);
    assert_eq!(site.ways_in("other"), ["etcd"]);
    // Without a list of its own, the twin may be the same CA with an earlier key.
    load_lists(&site, &list);
    assert_eq!(site.ways_in("other"), NO_WAY);
}

#[test]
fn root_of_the_cluster_gives_users_by_common_name_too() {
    let site = Site::start_with(OWN_CA, |site| trust(site, ""));
    site.issuer.issue(&site, "api", None);
    assert_eq!(site.ways_in("api"), ["etcd"]);
    site.ok("kvctl cert revoke api.example.com --file api.pem");
    assert_eq!(site.ways_in("api"), NO_WAY);
    for owner in ["node", "guest/app"] {
        site.issuer.issue(&site, "odd", Some(owner));
        assert_eq!(site.ways_in("odd"), NO_WAY);
    }

    site.issuer.issue(&site, "bare", Some("client/bare"));
    site.write(
        "bare.pem",
        site.read("bare.pem").replace(&site.issuer.pem, ""),
    );
    assert_eq!(site.ways_in("bare"), NO_WAY);

    let serial = site.issuer.issue(&site, "app", Some("client/app"));
    assert_eq!(site.ways_in("app"), ALL_WAYS);
    load_lists(&site, &site.issuer.list(&[serial], in_days(9)));
    assert_eq!(site.ways_in("app"), NO_WAY);
}

#[test]
fn ca_is_not_retired_while_the_etcd_port_trusts_it() {
    let site = Site::start_with(BUNDLES, |site| trust(site, &site.read("prod/ca.pem")));
    site.issue("app");
    site.ok("kvctl cert renew --authority");
    assert_has(&site.fails(1, "kvctl cert retire"), "etcd.client_ca of n1");
    site.write("clients", &site.root.pem);
    eventually("the node to drop it", || {
        site.run("kvctl cert retire --dry-run --force").code == 0
    });
    site.ok("kvctl cert retire --force");
    assert_eq!(site.ways_in("app"), NO_WAY);
}

#[test]
fn revocation_fails_while_no_certificate_is_needed() {
    let site = Site::start_with(SECRET, |site| {
        site.set("KVD_ETCD_LISTEN", &format!("0.0.0.0:{}", site.etcd.port()));
        site.set("KVD_ETCD_ALLOW_WITHOUT_CERT", "true");
    });
    site.issue("app");
    assert_has(&site.fails(1, "kvctl cert revoke app"), "auth enable");
    site.ok("kvctl auth enable; kvctl cert revoke app");
}

#[test]
fn restore_closes_plain_http() {
    let mut site = Site::start(BUNDLES);
    site.ok("kvctl backup save saved");
    site.cluster.wipe(&[1]);
    (site.row.found)(&mut site, Some("saved --close-http"));
    site.set("KVD_HTTP_LISTEN", &site.http.to_string());
    site.restart();
    assert_eq!(
        kvd_tests::http_request(site.http, "GET", "/get/k", &[], b"")
            .unwrap()
            .code,
        403
    );
    eventually("the table to have it", || {
        site.run("kvctl auth status -o json").json()["http_closed"] == true
    });
}

#[test]
fn withdrawals_are_loaded_while_another_file_cannot_be() {
    let site = Site::start_with(OWN_CA, |site| trust(site, ""));
    let serial = site.issuer.issue(&site, "listed", Some("client/listed"));
    site.issuer.issue(&site, "denied", Some("client/denied"));
    assert_eq!(
        ["listed", "denied"].map(|name| site.ways_in(name)),
        [ALL_WAYS; 2]
    );

    site.ok("rm clients tls.key");
    site.write("lists", site.issuer.list(&[serial], in_days(9)));
    site.ok("mkdir -p n1/tls; echo denied >n1/tls/deny");
    for name in ["listed", "denied"] {
        eventually(name, || site.ways_in(name) == NO_WAY);
    }
    eventually("the warning", || site.health_says("cannot be loaded"));
}

#[test]
fn new_ca_waits_for_its_list() {
    let other = Ca::new("other", None, in_days(99));
    let site = Site::start_with(SECRET, |site| trust(site, ""));
    other.issue(&site, "app", None);
    site.write("lists", "cut");
    site.wait_logged("keeps its certificates");
    site.write("clients", &other.pem);
    // The log names another fault only after it has read both files.
    site.ok("rm lists");
    site.wait_logged("is missing");
    assert_eq!(site.ways_in("app"), NO_WAY);
    load_lists(&site, &other.list(&[], in_days(9)));
    assert_eq!(site.ways_in("app"), ["etcd"]);
}

#[test]
fn list_applies_without_an_etcd_port() {
    let site = Site::start_with(OWN_CA, |site| {
        trust(site, "");
        site.set("KVD_ETCD_LISTEN", "");
    });
    let serial = site.issuer.issue(&site, "app", Some("client/app"));
    let get = format!("{} get k", site.kvctl_as("app"));
    site.ok(&get);
    site.write("lists", site.issuer.list(&[serial], in_days(9)));
    eventually("the refusal", || site.run(&get).code == 6);
}

#[test]
fn health_reports_the_ca_of_a_removed_secret() {
    const WARNING: &str = "whose secret is not in cluster.secret_file";
    let mut site = Site::start_with(SECRET, |site| trust(site, &site.read("ca.pem")));
    assert!(!site.health_says(WARNING));
    site.ok("rm secret; kvd secret secret");
    site.restart();
    eventually("the warning", || site.health_says(WARNING));
    site.write("clients", &site.root.pem);
    eventually("its end", || !site.health_says(WARNING));
}
