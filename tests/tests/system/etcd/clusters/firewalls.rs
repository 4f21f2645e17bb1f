//! A firewall means what it meant to etcd.

use rustix::process::Signal;

use super::{ALONE, EXISTING, FORCE, Site, with_site};
use crate::released::with_0_1_4;

const WITH_SECRET: &str = "KVD_CLUSTER_SECRET_FILE=secret etcd";

fn udp_ports(site: &Site) -> usize {
    site.run("ss -Hunl sport = :2380").lines().count()
}

#[test]
fn rule_for_tcp_keeps_an_added_member_out() {
    with_site(|site| {
        let _nodes = site.found("");
        site.until("[ -z \"$(ss -Hunl sport = :2380)\" ]");
        site.until("ctl 1 member add x --peer-urls http://10.9.9.4:2380");
        site.run("ctl 1 put a secret; iptables -A INPUT -p tcp --dport 2380 -s 10.9.9.4 ! -d 10.9.9.4 -j DROP");
        let added = site.spawn(4, EXISTING);
        added.wait_for_note("waiting: ");
        // It has asked several times, and has got no place.
        site.until("[ $(iptables -vxnL INPUT | awk '/10.9.9.4/ { print $1 }') -gt 20 ]");
        site.run("! grep -rqs secret d4; [ ! -e d4/member/snap/db/data/identity ]; iptables -F");
        let _added = super::ready(added);
        assert_eq!(site.run("ctl 4 get a"), "a\nsecret\n");
        site.until("[ -z \"$(ss -Hunl sport = :2380)\" ]");
    });
}

#[test]
fn status_names_no_carrier_that_it_was_not_told() {
    with_site(|site| {
        let _nodes = site.found("");
        let carriers = r#"kvctl --data-dir d1 status -o json | grep -o '"carrier": *"..."' | grep -o '.[cd]p'"#;
        site.until(&format!("[ $({carriers} | wc -l) -ge 2 ]"));
        assert_eq!(site.run(carriers), "tcp\ntcp\n");
        let answer = site.run("curl -s --noproxy '*' 10.9.9.1:2380/version");
        assert!(answer.contains("use TCP or UDP"), "{answer}");
    });
}

#[test]
fn open_peers_leave_the_descriptors_to_the_clients_of_etcd() {
    with_site(|mut site| {
        site.program = "prlimit --nofile=1024 etcd";
        // The node keeps the other half for its files.
        site.spawn(1, ALONE).wait_for_note(r#""slots":512"#);
    });
}

#[test]
fn cluster_of_0_1_4_takes_no_tcp_until_it_is_moved() {
    with_0_1_4(|release| {
        with_site(|mut site| {
            site.run(&format!("ln -s {:?} old", release.programs.kvd));
            site.program = "./old etcd";
            let mut nodes = site.found("");
            site.run("ctl 1 put a kept");
            let steps = [
                ("etcd", 3, false),
                ("KVD_NODE_CARRIER=both etcd", 3, true),
                ("KVD_NODE_CARRIER=tcp etcd", 0, true),
                ("etcd", 0, true),
            ];
            for (program, on_udp, takes_tcp) in steps {
                site.program = program;
                for (n, node) in (1..).zip(&mut nodes) {
                    node.send(Signal::TERM);
                    assert_eq!(node.end(), Some(0));
                    *node = site.start(n, "");
                    site.until("ctl 1 endpoint health --cluster");
                }
                assert_eq!(udp_ports(&site), on_udp, "{program}");
                let greet = r"exec 3<>/dev/tcp/10.9.9.1/2380; printf '\x89kvd\1\0\r\n' >&3; head -c4 <&3 | tail -c3";
                let answer = site.run(&format!("bash -c \"{greet}\""));
                assert_eq!(answer, if takes_tcp { "kvd" } else { "TTP" }, "{program}");
            }
            assert_eq!(site.run("ctl 2 get a"), "a\nkept\n");
        });
    });
}

#[test]
fn rejected_udp_makes_no_second_cluster() {
    with_site(|mut site| {
        site.run("kvd secret secret; iptables -A INPUT -p udp -j REJECT");
        site.program = WITH_SECRET;
        let first = site.start(1, ALONE);
        let second = site.add(2);
        let third = site.add(3);
        site.wait_for_voters(3);
        site.run("ctl 1 put a kept");
        drop(first);

        let mut forced = site.spawn(1, &format!("{ALONE} {FORCE}"));
        forced.wait_for_note("the members that answer");
        assert_eq!(forced.end(), Some(2));

        // Only the questions of the others tell it of them.
        site.run("rm -r d1");
        let _first = site.start(1, ALONE);
        assert_eq!(site.run("ctl 1 get a"), "a\nkept\n");
        drop((second, third));
    });
}

#[test]
fn member_that_takes_only_udp_is_not_silent_to_a_recovery() {
    with_site(|mut site| {
        site.run("kvd secret secret");
        site.program = "KVD_CLUSTER_SECRET_FILE=secret KVD_NODE_CARRIER=udp etcd";
        let [first, _second, _third] = site.found("");
        drop(first);
        site.run("iptables -A INPUT -p udp -j REJECT");
        let said = site.run("! KVD_CLUSTER_SECRET_FILE=secret KVD_NODE_NAME=node-1 KVD_CLUSTER_MEMBERS=node-1=10.9.9.1:2380 kvd recover apply d1 --confirm kvd 2>&1");
        assert!(said.contains("over TCP, but not over UDP"), "{said}");
    });
}
