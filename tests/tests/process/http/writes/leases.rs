//! Leases and times to live.

use std::time::Instant;

use kvd_tests::{Cluster, eventually};
use serde_json::json;

use super::{all_leases, assert_renewed, at_once, call, one_node, value, wait_until_used};

#[test]
fn a_lease_is_granted_listed_used_and_revoked() {
    let (_cluster, to) = one_node();
    let granted = call("POST /lease?ttl=1h").json(to);
    let id = &granted["id"];
    assert_eq!(granted["text"], id.to_string());
    let other = call("POST /lease?ttl=600").json(to);
    assert_eq!(other["ttl_ms"], 600_000);
    let set = call(&format!("PUT /set/owner?lease={id}")).body("me");
    assert_eq!(set.json(to)["lease"], *id);
    assert_eq!(call(&format!("GET /lease/{id}")).json(to)["keys"], 1);

    let first = call("GET /lease?limit=1").json(to);
    assert_eq!(first["leases"][0]["id"], *id);
    let next = first["next"].as_str().expect("a link");
    let second = call(&format!("GET {next}")).json(to);
    assert_eq!(second["leases"][0]["id"], other["id"]);
    assert!(second["next"].is_null());

    let revoke = call(&format!("DELETE /lease/{id}"));
    assert_eq!(revoke.json(to), json!({ "id": id, "deleted": 1 }));
    revoke.expect(to, 404);
    call(&format!("GET /lease/{id}")).expect(to, 404);
    call(&format!("POST /lease/{id}/renew")).expect(to, 404);
    set.expect(to, 409);
    call("PUT /set/owner?lease=0").expect(to, 409);
    call("GET /get/owner").expect(to, 404);
}

#[test]
fn a_write_that_is_refused_leaves_neither_key_nor_lease() {
    let (_cluster, to) = one_node();
    for wrong in [
        "PUT /set/k?ttl=",
        "PUT /set/k?ttl=0",
        "PUT /set/k?ttl=-1",
        "PUT /set/k?ttl=soon",
        "PUT /set/k?ttl=11years",
        "PUT /set/k?ttl=1h&ttl=2h",
        "PUT /set/k?ttl=1h&lease=1",
        "PUT /set/k?lease=",
        "POST /lease",
        "POST /lease?ttl=1h&id=7",
        "GET /lease?limit=0",
        "GET /lease/one",
        "POST /lease/1/renew?ttl=1h",
    ] {
        call(wrong).expect(to, 400);
    }
    call("PUT /set/k?ttl=1h&if-version=1").expect(to, 409);
    let set = call("PUT /set/k?ttl=1h");
    set.clone().header("If-Match", "*").expect(to, 412);
    let too_large = set.body(&"x".repeat((1 << 20) + 1));
    too_large.expect(to, 413);
    too_large.key("large").expect(to, 413);
    call("GET /get/k").expect(to, 404);
    assert!(all_leases(to).is_empty());
}

#[test]
fn a_key_ends_with_its_time_to_live_and_the_losers_of_a_race_leave_no_lease() {
    let (_cluster, to) = one_node();
    call("PUT /set/brief?ttl=1s").json(to);
    let answers = at_once(&call("PUT /set/owner?ttl=1h&if-absent"), &[to]);
    let (won, lost): (Vec<_>, Vec<_>) = answers.iter().partition(|it| it.code == 200);
    assert_eq!(won.len(), 1);
    assert!(lost.iter().all(|it| it.code == 409), "{lost:?}");
    eventually("the end", || call("GET /get/brief").send(to).code == 404);
    let [lease] = &all_leases(to)[..] else {
        panic!("{:?}", all_leases(to));
    };
    assert_eq!(lease["id"], won[0].json()["lease"]);
}

#[test]
fn a_renewal_is_carried_through_the_death_of_the_leader() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let to = cluster.nodes[(leader + 1) % 3].http;
    let set = call("PUT /set/owner?ttl=1h").body("me").key("set");
    let lease = &set.send_patiently(to).json()["lease"];
    let renew = call(&format!("POST /lease/{lease}/renew")).key("always the same");
    assert_eq!(renew.send_patiently(to).code, 200);
    wait_until_used(to, lease);
    cluster.nodes[leader].kill();
    let renewed = renew.send_patiently(to).json();
    assert_eq!(renewed, json!({ "id": lease, "ttl_ms": 3_600_000 }));

    wait_until_used(to, lease);
    let since = Instant::now();
    assert_eq!(renew.send_patiently(to).code, 200);
    assert_renewed(to, lease, since);
    assert_eq!(value(to, "owner"), "me");
}
