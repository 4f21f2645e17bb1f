//! Members are added, lost and removed.

use rustix::process::Signal;

use super::{Site, with_site};

const EXISTING: &str = "--initial-cluster-state existing";

/// What scripts see, without the ids.
fn transcript(site: &Site) -> String {
    let list = || site.run("ctl 2 member list | cut -d, -f2- | sort");
    let refusal = |words: &str| site.run(&format!("ctl 1 member {words} 2>&1 | grep ^Error"));
    let [_first, _second, mut third] = site.found("");
    let mut seen = list();
    site.until("ctl 1 member add Node.4 --peer-urls http://10.9.9.4:2380");
    let id = site.id_of(4);
    seen += &list();
    let mut fourth = site.start(4, EXISTING);
    assert_eq!(site.id_of(4), id);
    seen += &list();
    site.until(&format!("ctl 1 member remove {id}"));
    assert_eq!(fourth.end(), Some(0));
    third.send(Signal::TERM);
    third.end();
    site.until("ctl 1 put a 1");
    seen + &refusal("add x --peer-urls http://10.9.9.5:2380")
        + &refusal(&format!("remove {}", site.id_of(2)))
}

#[test]
fn members_look_as_in_etcd() {
    with_site(|site| {
        assert_eq!(
            transcript(&site),
            transcript(&Site {
                program: "real",
                ..Site::new()
            })
        )
    });
}

#[test]
fn empty_node_gets_only_a_listed_place() {
    with_site(|site| {
        let waiting = [1, 2, 3].map(|n| site.spawn(n, EXISTING));
        waiting
            .iter()
            .for_each(|it| it.wait_for_note("has the state `existing`"));
        drop(waiting);
        let [_first, _second, third] = site.found("");
        site.run("ctl 1 put a 1");
        let status = site.run("kvctl --data-dir d2 status -o json");
        assert!(
            status.contains("peers are not authenticated") && !status.contains("different CAs"),
            "{status}"
        );
        site.spawn(4, "").wait_for_note("run etcdctl member add");

        let old = site.id_of(3);
        drop(third);
        site.run("rm -r d3");
        let mut third = site.start(3, "");
        assert_eq!(site.run("ctl 3 get a"), "a\n1\n");
        assert_ne!(site.id_of(3), old);
        site.wait_for_voters(3);
        site.until(&format!("ctl 1 member remove {}", site.id_of(3)));
        third.end();
        site.run("rm -r d3");
        site.spawn(3, "").wait_for_note("run etcdctl member add");

        site.run(r#"ctl 1 user add root:r; ctl 1 auth enable
            token=$(curl -sf 10.9.9.1:2379/v3/auth/authenticate -d '{"name":"root","password":"r"}' | sed 's/.*token":"//; s/".*//')
            curl -sf 10.9.9.2:2379/v3/auth/user/list -H "Authorization: $token" -d '{}'"#);
    });
}

#[test]
fn forced_cluster_is_made_once() {
    with_site(|site| {
        let force = "--force-new-cluster";
        let [first, second, third] = site.found("");
        site.run("ctl 1 put a 1");
        drop(first);
        assert_eq!(site.spawn(1, force).end(), Some(2), "a majority answers");
        drop((second, third));
        site.spawn(1, force).wait_for_note("does nothing");

        site.run("rm -r d1/force-new-cluster d2");
        let first = site.start(1, force);
        site.run("ctl 1 member add Node.2 --peer-urls http://10.9.9.2:2380");
        let second = site.start(2, EXISTING);
        site.wait_for_voters(2);
        drop((first, second));
        let first = site.spawn(1, force);
        first.wait_for_note("serving");
        let _second = site.start(2, EXISTING);
        assert_eq!(
            site.run("ctl 2 get a; ctl 1 member list | wc -l"),
            "a\n1\n2\n"
        );
    });
}

#[test]
fn flag_on_all_members_forces_no_cluster() {
    with_site(|site| {
        drop(site.found(""));
        // Each waits for the others, as behind a firewall.
        site.run("iptables -A INPUT -p udp -j DROP");
        let mut nodes = [1, 2, 3].map(|n| site.spawn(n, "--force-new-cluster"));
        assert_eq!(nodes.each_mut().map(|it| it.end()), [Some(2); 3]);
    });
}

#[test]
fn first_member_on_loopback_finds_the_cluster_that_grew_from_it() {
    with_site(|site| {
        let url = |n| format!("http://127.0.0.{n}:2380");
        let flags = |n, others: &str| {
            format!(
                "--listen-peer-urls {0} --initial-advertise-peer-urls {0} --initial-cluster Node.{n}={0}{others}",
                url(n)
            )
        };
        let first = site.start(1, &flags(1, ""));
        let _others = [2, 3].map(|n| {
            site.until(&format!("ctl 1 member add x --peer-urls {}", url(n)));
            site.start(n, &flags(n, &format!(",Node.1={} {EXISTING}", url(1))))
        });
        site.wait_for_voters(3);
        drop(first);
        site.until("rm -rf d1; ctl 2 put a 1");
        let _first = site.start(1, &flags(1, ""));
        assert_eq!(site.run("ctl 1 get a"), "a\n1\n");
    });
}
