//! Chooses the hosts for the certificate of a node.

use kvd_api::protocol::MemberAddress;
use raft_net::pki::host_name;

use super::split;

/// How a program on the machine of a node dials it.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The hosts for the certificate of the member at `address`: the host of that address, `further`
/// ones, and those of loopback.
///
/// The result has no host of another one of the `members`, unless both run on it: a client that
/// dials one member must not accept another. It also lacks what no certificate can name, such as
/// `0.0.0.0`.
pub fn node_hosts(
    address: &str,
    further: impl IntoIterator<Item = String>,
    members: &[MemberAddress],
) -> Vec<String> {
    let further = further.into_iter().filter_map(|host| host_name(&host).ok());
    let further = further.filter(|host| other_member_at(host, address, members).is_none());
    let all = host_of(address).into_iter().chain(further);
    let mut hosts = Vec::new();
    for host in all.chain(LOOPBACK.map(str::to_owned)) {
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    hosts
}

/// The member that runs on `host`, unless the member at `address` runs there too.
pub(super) fn other_member_at<'a>(
    host: &str,
    address: &str,
    members: &'a [MemberAddress],
) -> Option<&'a MemberAddress> {
    let is_at = |address: &str| host_of(address).is_some_and(|it| it == host);
    if is_at(address) || LOOPBACK.contains(&host) {
        return None;
    }
    members.iter().find(|member| is_at(&member.address))
}

/// The host of `HOST:PORT` as a certificate holds it.
fn host_of(address: &str) -> Option<String> {
    host_name(split(address)?.0).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_gets_its_own_hosts_once_and_none_of_another_member() {
        let members = ["[fd00::1]:1", "[fd00::1]:2", "DB2.example.org:1"]
            .map(|address| MemberAddress::named_after(address, 1).unwrap());
        let further = [
            "0.0.0.0",
            "db2.example.org",
            "n2.node.kvd",
            "lb",
            "fd00::1",
            "::1",
        ];
        assert_eq!(
            node_hosts("[fd00::1]:1", further.map(str::to_owned), &members),
            ["fd00::1", "lb", "::1", "localhost", "127.0.0.1"]
        );
        assert_eq!(node_hosts("n2.node.kvd:1", [], &[]), LOOPBACK);
    }
}
