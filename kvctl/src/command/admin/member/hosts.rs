//! Finds the hosts that belong to the whole cluster, such as the name of its load balancer.

use kvd_client::bootstrap::{FurtherHost, node_hosts};
use kvd_client::client::{Client, ClusterStatus};
use raft_net::CertificateDer;
use raft_net::pki::CertificateFacts;

use crate::fault::Fault;
use crate::output::Printer;

/// The further hosts that all members which answer have in their certificates.
pub(super) async fn common(
    client: &Client,
    status: &ClusterStatus,
    printer: &Printer,
) -> Result<Vec<FurtherHost>, Fault> {
    let mut lists = Vec::new();
    for node in status.nodes.iter().filter(|it| it.status.is_ok()) {
        match client.certificate(node).await {
            Ok(der) => {
                let mut hosts = CertificateFacts::of(&CertificateDer::from(&der[..]))?.hosts;
                let own = node_hosts(&node.address, [], &[]);
                hosts.retain(|host| !own.contains(host));
                lists.push(hosts);
            }
            Err(error) => printer.note(format_args!(
                "note: the hosts of {} are not known: {error}",
                node.address
            )),
        }
    }
    let mut hosts = lists.pop().unwrap_or_default();
    // One certificate does not tell the hosts of the cluster from those of its node.
    if lists.is_empty() && !hosts.is_empty() {
        printer.note(format_args!(
            "note: only one member is known to have {}; a new node gets such a host with --host",
            hosts.join(", ")
        ));
        return Ok(Vec::new());
    }
    hosts.retain(|host| lists.iter().all(|list| list.contains(host)));
    let parse = |host: &String| {
        let noted = |why: &String| printer.note(format_args!("note: {host} is left out: {why}"));
        host.parse().inspect_err(noted).ok()
    };
    Ok(hosts.iter().filter_map(parse).collect())
}
