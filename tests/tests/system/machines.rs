//! Simulates a machine for each node with a network namespace on a common bridge, so that a test
//! can change its addresses.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvd_tests::{Cluster, run_command};
use test_tier::{Missing, need_programs};

use crate::namespaces::{need_inside, with_namespaces};

/// Port of every node.
const PORT: u16 = 7400;

/// Runs the current test where it can create [`Machines`], or skips it.
pub(crate) fn with_own_network(test: impl FnOnce()) {
    with_namespaces(need_network, test);
}

/// Checks that [`Machines`] can be created.
pub(crate) fn need_network() -> Result<(), Missing> {
    need_programs(&["mount", "nsenter"])?;
    need_inside(
        "mount -t tmpfs none /run && ip link add lan type bridge && ip netns add n1 && \
         ip link add n1 type veth peer name eth0 netns n1",
    )
}

/// Runs a tool that must succeed.
fn run(line: &str) {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().expect("a tool"));
    command.args(words);
    run_command(command, b"").ok();
}

/// Machines `n1`, `n2`... on one network, to which the test itself is connected too.
#[derive(Debug)]
pub(crate) struct Machines {
    /// The file that replaces `/etc/hosts`.
    hosts: PathBuf,
    addresses: Vec<Vec<IpAddr>>,
}

impl Machines {
    /// Creates machines without addresses.
    pub(crate) fn new(count: usize, dir: &Path) -> Machines {
        run("mount -t tmpfs none /run");
        run("ip link add lan type bridge");
        run("ip link set lan up");
        run("ip addr add 10.7.255.1/16 dev lan");
        // The network of the documentation.
        run("ip addr add 10.0.255.1/16 dev lan");
        run("ip addr add fd07::ffff/64 dev lan nodad");
        for number in 1..=count {
            let name = format!("n{number}");
            run(&format!("ip netns add {name}"));
            run(&format!(
                "ip link add {name} type veth peer name eth0 netns {name}"
            ));
            run(&format!("ip link set {name} master lan up"));
            run(&format!("ip -n {name} link set lo up"));
            run(&format!("ip -n {name} link set eth0 up"));
        }
        let hosts = dir.join("hosts");
        fs::write(&hosts, "").expect("the test owns the directory");
        run(&format!("mount --bind {} /etc/hosts", hosts.display()));
        Machines {
            hosts,
            addresses: vec![Vec::new(); count],
        }
    }

    /// Sets the addresses of a machine, and what its name resolves to.
    pub(crate) fn place(&mut self, machine: usize, addresses: &[&str]) {
        let name = format!("n{}", machine + 1);
        run(&format!("ip -n {name} addr flush dev eth0 scope global"));
        let parse = |text: &&str| text.parse::<IpAddr>().expect("an address");
        self.addresses[machine] = addresses.iter().map(parse).collect();
        for address in &self.addresses[machine] {
            let (bits, nodad) = match address {
                IpAddr::V4(_) => (16, ""),
                IpAddr::V6(_) => (64, "nodad"),
            };
            run(&format!(
                "ip -n {name} addr add {address}/{bits} dev eth0 {nodad}"
            ));
        }
        let lines = self.addresses.iter().zip(1..).flat_map(|(all, number)| {
            all.iter()
                .map(move |address| format!("{address} n{number}.test\n"))
        });
        // Written in place, because the file is mounted.
        fs::write(&self.hosts, lines.collect::<String>()).expect("the test owns the directory");
    }

    /// Lets each lookup of a name wait two seconds for this server.
    pub(crate) fn ask_first(&self, server: IpAddr) {
        let servers = format!("nameserver {server}\noptions timeout:2 attempts:1\n");
        for (name, text) in [("resolv", &*servers), ("nsswitch", "hosts: dns files\n")] {
            let file = self.hosts.with_file_name(name);
            fs::write(&file, text).expect("the test owns the directory");
            run(&format!("mount --bind {} /etc/{name}.conf", file.display()));
        }
    }

    /// The address of the node on this machine: the first address of the machine.
    pub(crate) fn address(&self, machine: usize) -> SocketAddr {
        SocketAddr::new(self.addresses[machine][0], PORT)
    }

    /// Makes the nodes of a cluster start on these machines.
    pub(crate) fn house(&self, cluster: &mut Cluster) {
        for (at, node) in cluster.nodes.iter_mut().enumerate() {
            let script = node.dir.with_extension("sh");
            let text = format!(
                "#!/bin/sh\nPATH=/usr/sbin:/usr/bin:/sbin:/bin exec nsenter --net=/run/netns/n{} {} \"$@\"\n",
                at + 1,
                node.program.display()
            );
            fs::write(&script, text).expect("the test owns the directory");
            let executable = fs::Permissions::from_mode(0o755);
            fs::set_permissions(&script, executable).expect("the test owns the file");
            node.program = script;
        }
    }
}
