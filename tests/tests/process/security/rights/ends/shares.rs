//! Tests that one user leaves watchers and connections to others.

use kvd_tests::Cluster;

use super::CERTIFICATE;
use super::site::{Holder, Site};
use super::ways::{Line, Way};

/// `take` takes one of the 16 places that a setting allows.
fn greedy_user_leaves_room(
    setting: &'static str,
    take: impl Fn(&Site, &Holder) -> Result<Line, String>,
) {
    let site = Site::start_with(Cluster::builder().set("limits", setting, 16));
    let [shop, billing] = ["shop", "billing"].map(|name| site.with_proof(name, CERTIFICATE));
    let _held = [(); 14].map(|()| take(&site, &shop).expect("a place"));
    let refusal = take(&site, &shop).err().expect("a refusal");
    assert!(refusal.contains("of user shop"), "{refusal}");
    take(&site, &billing).expect("a place");
}

#[test]
fn of_http_watchers() {
    greedy_user_leaves_room("http_watchers", |site, who| {
        Way::Http(true).watch(site, who)
    });
}

#[test]
fn of_etcd_watchers() {
    greedy_user_leaves_room("watchers", |site, who| Way::Gateway(true).watch(site, who));
}

#[test]
fn of_etcd_connections() {
    greedy_user_leaves_room("etcd_clients", |site, who| {
        Way::Gateway(true).watch(site, who)
    });
}

#[test]
fn of_http_connections() {
    greedy_user_leaves_room("http_clients", |site, who| {
        let mut line = Way::Http(true).line(site, who);
        line.ask("GET /version", "", &["200 OK"]).map(|()| line)
    });
}
