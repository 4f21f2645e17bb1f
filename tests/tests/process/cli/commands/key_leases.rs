//! Tests that reads show the lease of a key, and that `edit` keeps it.

use kvd_tests::Cluster;
use serde_json::Value;

use super::edit;

/// One node with the keys `k/leased` and `k/plain`, and the lease of the first.
fn cluster_with_keys() -> (Cluster, u64) {
    let cluster = Cluster::builder().nodes(1).build();
    let written = cluster.kvctl_line("set k/leased a --ttl 1h -o json").json();
    cluster.kvctl_line("set k/plain b").ok();
    (cluster, written["lease"].as_u64().expect("a lease"))
}

fn leases(page: &Value) -> Vec<Option<u64>> {
    let items = page["items"].as_array().expect("a list of keys");
    items.iter().map(|item| item["lease"].as_u64()).collect()
}

#[test]
fn every_read_shows_the_lease_that_a_key_has_or_had() {
    let (cluster, lease) = cluster_with_keys();
    let json = |line: &str| cluster.kvctl_line(&format!("{line} -o json")).json();
    let http = |path: &str| cluster.nodes[0].get(path).expect("an answer");
    let revision = json("get k/plain")["revision"].clone();
    let assert_shown = |flag: &str, parameter: &str, lease: u64| {
        assert_eq!(json(&format!("get k/leased{flag}"))["lease"], lease);
        let meta = cluster
            .kvctl_line(&format!("get k/ --prefix --meta{flag}"))
            .ok();
        let last: Vec<_> = meta.lines().map(|line| line.split('\t').nth(5)).collect();
        assert_eq!(last, [Some(lease.to_string().as_str()), Some("0")]);
        for page in [
            json(&format!("get k/ --prefix{flag}")),
            json(&format!("get k/ --prefix --keys{flag}")),
            http(&format!("/get/k/?prefix&{parameter}")).json(),
            http(&format!("/get/k/?prefix&keys&{parameter}")).json(),
        ] {
            assert_eq!(leases(&page), [Some(lease), Some(0)], "{page}");
        }
        let one = http(&format!("/get/k/leased?{parameter}"));
        assert_eq!(one.header("kvd-lease"), Some(lease.to_string()));
    };
    assert_shown("", "consistency=local", lease);
    cluster.kvctl_line("set k/leased c").ok();
    assert_shown("", "consistency=local", 0);
    assert_shown(
        &format!(" --rev {revision}"),
        &format!("rev={revision}"),
        lease,
    );
}

#[test]
fn leases_stay_with_their_keys_over_many_pages() {
    let (cluster, lease) = cluster_with_keys();
    let lines: Vec<String> = (0..2500)
        .map(|number| format!("k/m{number}\tv\n"))
        .collect();
    cluster
        .kvctl_with(&["import", "-"], lines.concat().as_bytes())
        .ok();
    let last = cluster
        .kvctl_line(&format!("set k/z v --lease {lease} -o json"))
        .json();
    let mut expected = vec![Some(0); 2503];
    expected[0] = Some(lease);
    expected[2502] = Some(lease);
    for flag in [String::new(), format!(" --rev {}", last["revision"])] {
        let all = cluster.kvctl_line(&format!("get k/ --prefix -o json{flag}"));
        assert_eq!(leases(&all.json()), expected);
    }
}

#[test]
fn edited_key_still_ends_with_its_lease() {
    let (cluster, lease) = cluster_with_keys();
    for key in ["k/leased", "k/plain", "k/new"] {
        edit(&cluster, key, "echo edited >$1").ok();
        assert_eq!(cluster.kvctl(&["get", key]).ok(), "edited");
    }
    cluster
        .kvctl_line(&format!("lease revoke {lease} --yes"))
        .ok();
    assert_eq!(cluster.kvctl_line("ls").ok(), "k/new\nk/plain\n");
}

#[test]
fn key_whose_lease_ends_during_the_edit_stays_deleted() {
    let (cluster, lease) = cluster_with_keys();
    let kvctl = cluster.programs.kvctl.display();
    let editor = format!("{kvctl} lease revoke {lease} --yes; echo edited >$1");
    let refused = edit(&cluster, "k/leased", &editor).expect_code(1);
    assert!(refused.stderr.contains("k/leased is absent"), "{refused:?}");
    assert_eq!(cluster.kvctl_line("ls").ok(), "k/plain\n");
}
