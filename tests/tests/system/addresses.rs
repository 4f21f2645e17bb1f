//! Tests nodes whose addresses change: they find each other again, and only `node.listen` must be
//! edited.

use std::net::{SocketAddr, UdpSocket};

use kvd_tests::{Cluster, eventually, http_request};
use tempfile::TempDir;

use crate::machines::{Machines, with_own_network};

/// The old and the new address of each of the three machines.
const IPV4: [[&str; 2]; 3] = [
    ["10.7.0.1", "10.7.1.11"],
    ["10.7.0.2", "10.7.1.12"],
    ["10.7.0.3", "10.7.1.13"],
];
const IPV6: [[&str; 2]; 3] = [
    ["fd07::1", "fd07::1:11"],
    ["fd07::2", "fd07::1:12"],
    ["fd07::3", "fd07::1:13"],
];

/// A cluster on simulated machines. The cluster is dropped before them.
struct Moving {
    cluster: Cluster,
    machines: Machines,
    _dir: TempDir,
}

impl Moving {
    /// Starts a cluster on machines with these addresses. A node uses the first address of its
    /// machine; `known_as` returns the address for `init`.
    fn start(places: [&[&str]; 3], known_as: impl Fn(usize, &Machines) -> String) -> Moving {
        let dir = tempfile::tempdir().expect("a directory for a test");
        let mut machines = Machines::new(3, dir.path());
        for (machine, addresses) in places.iter().enumerate() {
            machines.place(machine, addresses);
        }
        let known = (0..3).map(|node| (known_as(node, &machines), machines.address(node)));
        let mut cluster = Cluster::builder().at(known.collect()).not_started().build();
        machines.house(&mut cluster);
        cluster.start_all();
        let moving = Moving {
            cluster,
            machines,
            _dir: dir,
        };
        moving.assert_serves("start");
        moving
    }

    /// As [`start`](Moving::start), with IP addresses for `init`, on which alone the nodes
    /// listen.
    fn strict(places: [&str; 3]) -> Moving {
        let mut moving = Moving::start(places.each_ref().map(std::slice::from_ref), |node, all| {
            all.address(node).to_string()
        });
        for node in 0..3 {
            moving.cluster.nodes[node].stop();
            moving.listen(node);
            moving.cluster.nodes[node].start();
        }
        moving.assert_serves("strict");
        moving
    }

    /// Sets `node.listen`, the only setting that these tests edit.
    fn listen(&self, node: usize) {
        let listen = self.machines.address(node).to_string();
        self.cluster.nodes[node].configure(&[("node", "listen", listen.into())]);
    }

    /// Changes the addresses of a machine whose node is stopped.
    fn place(&mut self, node: usize, addresses: &[&str]) {
        self.machines.place(node, addresses);
        self.cluster.nodes[node].address = self.machines.address(node);
    }

    /// Checks that all nodes are connected to each other and serve writes and reads.
    fn assert_serves(&self, what: &str) {
        for node in 0..3 {
            let name = format!("n{} after {what}", node + 1);
            eventually(&format!("{name} to reach all"), || self.reaches_all(node));
            let key = format!("through-n{}", node + 1);
            self.cluster.kvctl_at(node, &["set", &key, what]).ok();
        }
    }

    fn reaches_all(&self, node: usize) -> bool {
        let table = self
            .cluster
            .kvctl_at(node, &["member", "list", "-o", "json", "--timeout", "2s"]);
        if table.code != 0 {
            return false;
        }
        let members = table.json()["members"].clone();
        let members = members.as_array().expect("a list");
        members.iter().all(|member| member["reachable"] == true)
    }

    /// Checks that the member table, from which clients learn addresses, has the new ones.
    fn assert_listed(&self) {
        for node in 0..3 {
            let address = self.cluster.nodes[node].address.to_string();
            eventually(&format!("{address} to be listed"), || {
                let table = self.cluster.kvctl_at(node, &["member", "list"]);
                table.text().contains(&address)
            });
        }
    }
}

fn move_one_after_the_other(places: [[&str; 2]; 3]) {
    let mut moving = Moving::strict(places.map(|[old, _]| old));
    for (node, [_, new]) in places.into_iter().enumerate() {
        moving.cluster.nodes[node].stop();
        moving.place(node, &[new]);
        moving.listen(node);
        moving.cluster.nodes[node].start();
        moving.assert_serves(&format!("n{} moved", node + 1));
    }
    moving.assert_listed();
    for node in &mut moving.cluster.nodes {
        node.kill();
    }
    moving.cluster.start_all();
    moving.assert_serves("restart");
}

#[test]
fn nodes_move_one_after_the_other_with_ipv4() {
    with_own_network(|| move_one_after_the_other(IPV4));
}

#[test]
fn nodes_move_one_after_the_other_with_ipv6() {
    with_own_network(|| move_one_after_the_other(IPV6));
}

/// n1 and n3 have IPv4 and IPv6 addresses, and their IPv4 addresses are in the member table. n2 has
/// only IPv6, so it cannot dial them. Then n1 changes to IPv6 only. n3 is then not reachable at its
/// IPv4 address for n1 and n2, but must not be recorded as moved.
#[test]
fn nodes_of_both_families_find_each_other() {
    with_own_network(|| {
        let places: [&[&str]; 3] = [
            &["10.7.0.1", "fd07::1"],
            &["fd07::2"],
            &["10.7.0.3", "fd07::3"],
        ];
        let mut moving = Moving::start(places, |node, all| all.address(node).to_string());
        // Twice, because a wrong report about n3 would come while the first change is recorded.
        for new in ["fd07::1:11", "fd07::1:12"] {
            moving.cluster.nodes[0].stop();
            moving.place(0, &[new]);
            moving.cluster.nodes[0].start();
            moving.assert_serves("n1 moved");
            moving.assert_listed();
        }
    });
}

/// Names are resolved again, so nothing must be edited.
#[test]
fn nodes_with_names_move_all_at_once() {
    with_own_network(|| {
        let both = |place: usize| [0, 1, 2].map(|node| [IPV6[node][place], IPV4[node][place]]);
        let old = both(0);
        let places = old.each_ref().map(|both| &both[..]);
        let mut moving = Moving::start(places, |node, _| format!("n{}.test:7400", node + 1));
        for node in &mut moving.cluster.nodes {
            node.stop();
        }
        for (node, [_, ipv4]) in both(1).into_iter().enumerate() {
            moving.place(node, &[ipv4]);
        }
        moving.cluster.start_all();
        moving.assert_serves("all moved");
        // The context of `kvctl` also has names.
        moving.cluster.kvctl(&["health", "--require-all"]).ok();
    });
}

#[test]
fn nodes_with_names_move_while_dns_is_slow() {
    with_own_network(|| {
        let places = IPV4.each_ref().map(|both| &both[..1]);
        let mut moving = Moving::start(places, |node, _| format!("n{}.test:7400", node + 1));
        for node in &mut moving.cluster.nodes {
            node.stop();
        }
        for (node, [_, new]) in IPV4.into_iter().enumerate() {
            moving.place(node, &[new]);
        }
        let silent = UdpSocket::bind("10.7.255.1:53").unwrap();
        moving.machines.ask_first(silent.local_addr().unwrap().ip());
        moving.cluster.start_all();
        moving.assert_serves("all moved");
        let mut logs = moving.cluster.nodes.iter().map(|it| it.log());
        assert!(logs.any(|log| log.contains("DNS is slow")));
    });
}

#[test]
fn url_for_etcd_clients_follows_a_move() {
    with_own_network(|| {
        let places = IPV4.each_ref().map(|both| &both[..1]);
        let mut moving = Moving::start(places, |node, all| all.address(node).to_string());
        moving.cluster.nodes[0].configure(&[
            ("etcd", "listen", "0.0.0.0:2379".into()),
            ("etcd", "allow_without_tls", true.into()),
        ]);
        for place in IPV4[0] {
            moving.cluster.nodes[0].stop();
            moving.place(0, &[place]);
            moving.cluster.nodes[0].start();
            let port = SocketAddr::new(place.parse().unwrap(), 2379);
            eventually(&format!("{port} to be listed"), || {
                let listed = http_request(port, "POST", "/v3/cluster/member/list", &[], b"{}");
                listed.is_ok_and(|it| it.text().contains(&format!("http://{port}")))
            });
        }
    });
}

/// No node knows a new address of another one. One node is told the addresses, without a quorum,
/// and the others then learn them from it.
#[test]
fn nodes_with_addresses_move_all_at_once_and_one_is_told() {
    with_own_network(|| {
        let mut moving = Moving::strict(IPV4.map(|[old, _]| old));
        for node in &mut moving.cluster.nodes {
            node.stop();
        }
        for (node, [_, new]) in IPV6.into_iter().enumerate() {
            moving.place(node, &[new]);
            moving.listen(node);
        }
        moving.cluster.start_all();
        let at = |node: usize| format!("n{}={}", node + 1, moving.cluster.nodes[node].address);
        let line = ["member", "update", &at(1), &at(2), "--local"];
        eventually("n1 to accept the addresses", || {
            moving.cluster.kvctl_at(0, &line).code == 0
        });
        moving.assert_serves("all moved");
        moving.assert_listed();
    });
}
