//! Makes new nodes like the members: gives them the listeners and limits that all of those share.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use kvd_api::protocol::MemberAddress;
use kvd_api::settings::NodeSettings;
use kvd_client::bootstrap::HTTP_PORT;
use kvd_client::client::{ClusterHealth, MemberList};

use super::new_node::{NewNode, impatient, stays};
use super::ports::{Ports, host_of, ip_of};
use crate::cli::Global;
use crate::connect::{Session, authority_file};
use crate::output::Printer;

/// A member that has answered, with its settings.
type Told<'a> = (&'a MemberAddress, NodeSettings);

/// What the members have in common in one kind of listener.
#[derive(Debug, PartialEq, Eq)]
enum Shared {
    /// All have it, in a way that leads to this address for the new node.
    At(SocketAddr),
    /// None has it.
    Off,
    Nothing,
}

/// Gives the nodes their limits, and the listeners that the user has not given.
pub(super) async fn inherit(
    new: &mut [NewNode],
    table: &MemberList,
    global: &Global,
    session: &Session,
) {
    let printer = &session.printer;
    let health = impatient(session).await.cluster_health().await;
    let told = told(table, &health, printer);
    let limits = shared_limits(&told, printer);
    let mut ports = ports_in_use(new, table, &health, global);
    for node in new.iter_mut().filter(|node| !node.is_resumed) {
        node.limits.clone_from(&limits);
        choose_listeners(node, &told, &mut ports, printer);
        ports.add_node(node.node.host());
    }
}

/// The members that answer, with their settings. None count if one does not tell them, because then
/// nothing is known to be shared.
fn told<'a>(table: &'a MemberList, health: &ClusterHealth, printer: &Printer) -> Vec<Told<'a>> {
    let answers =
        |member: &&MemberAddress| health.status.answers().any(|node| node.name == member.name);
    let members = table.members.iter().map(|line| &line.address);
    let told = members.filter(answers).map(|member| {
        let settings = health.settings.get(&member.name).ok_or(&member.name)?;
        Ok((member, *settings))
    });
    told.collect::<Result<_, &String>>().unwrap_or_else(|name| {
        printer.note(format_args!(
            "note: no ports or limits are copied from the members, because {name} does not tell its own; nodes do from release 0.2.0 on"
        ));
        Vec::new()
    })
}

fn shared_limits(told: &[Told<'_>], printer: &Printer) -> BTreeMap<String, u64> {
    let mut shared = BTreeMap::new();
    let Some((_, first)) = told.first() else {
        return shared;
    };
    for limit @ (key, value) in first.limits() {
        if told
            .iter()
            .all(|(_, settings)| settings.limits().contains(&limit))
        {
            shared.insert(key.to_owned(), value);
        } else {
            printer.note(format_args!(
                "note: limits.{key} is not copied, because it differs between the members; see kvctl health"
            ));
        }
    }
    shared
}

/// The ports of the members that stay, and those that the new nodes have already.
fn ports_in_use(
    new: &[NewNode],
    table: &MemberList,
    health: &ClusterHealth,
    global: &Global,
) -> Ports {
    // A learner that waits for its bundle has no port yet, and a lost member leaves its ports.
    let members = table.members.iter().map(|line| &line.address);
    let members: Vec<_> = members.filter(|member| stays(member, new)).collect();
    // Without the CA directory, only the members that answer tell their ports.
    let ca = authority_file(global).unwrap_or_default();
    let mut ports = Ports::of(&members, ca.parent().unwrap_or(Path::new("")));
    for member in members {
        if let Some(settings) = health.settings.get(&member.name) {
            ports.take(
                host_of(member),
                settings.http.into_iter().chain(settings.etcd),
            );
        }
    }
    for node in new {
        ports.take(
            node.node.host(),
            node.node.http.into_iter().chain(node.etcd),
        );
    }
    ports
}

fn choose_listeners(new: &mut NewNode, told: &[Told<'_>], ports: &mut Ports, printer: &Printer) {
    let member = new.member();
    let host = host_of(&member);
    let name = &member.name;
    let usual = SocketAddr::from((Ipv4Addr::LOCALHOST, HTTP_PORT));
    if new.node.http.is_none() {
        new.node.http = match shared(told, |settings| settings.http, host) {
            Shared::At(wanted) => Some(ports.next(host, wanted)),
            Shared::Off => None,
            Shared::Nothing => Some(ports.next(host, usual)),
        };
        let is_public = |listen: SocketAddr| !listen.ip().is_loopback();
        if let Some(listen) = new.node.http
            && told
                .iter()
                .any(|(_, settings)| settings.http.is_some_and(is_public))
        {
            printer.note(format_args!(
                "note: {name} serves HTTP at {listen}; --http gives another address"
            ));
        }
    }
    if new.etcd.is_none() {
        match shared(told, |settings| settings.etcd, host) {
            Shared::At(wanted) => {
                let listen = ports.next(host, wanted);
                new.etcd = Some(listen);
                printer.note(format_args!("note: {name} serves the etcd API at {listen}; --etcd gives another address"));
            }
            Shared::Nothing if !told.is_empty() => printer.note(format_args!(
                "note: {name} does not serve the etcd API, because the members have no address for it in common; --etcd gives it one"
            )),
            Shared::Off | Shared::Nothing => {}
        }
    }
}

/// The listener for a node on `host`. It is public only if every member's listener is.
fn shared(
    told: &[Told<'_>],
    listener: fn(&NodeSettings) -> Option<SocketAddr>,
    host: &str,
) -> Shared {
    let Some((_, first)) = told.first() else {
        return Shared::Nothing;
    };
    let first = listener(first);
    let is_same = told.iter().all(|(_, settings)| listener(settings) == first);
    let Some(first) = first else {
        return if is_same {
            Shared::Off
        } else {
            Shared::Nothing
        };
    };
    // Every machine has these addresses.
    if is_same && (first.ip().is_loopback() || first.ip().is_unspecified()) {
        return Shared::At(first);
    }
    let on = |host| ip_of(host).map(|ip| SocketAddr::new(ip, first.port()));
    let is_on_own_host = |(member, settings): &Told<'_>| {
        listener(settings).is_some_and(|listen| {
            Some(listen.ip()) == ip_of(host_of(member)) && listen.port() == first.port()
        })
    };
    match on(host) {
        Some(own) if told.iter().all(is_on_own_host) => Shared::At(own),
        _ => Shared::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The listener of a node on `host`, if members on 10.0.0.1 and 10.0.0.2 have these.
    fn beside(listeners: [&str; 2], host: &str) -> Shared {
        let members = [1, 2].map(|id| MemberAddress {
            name: format!("n{id}"),
            id,
            address: format!("10.0.0.{id}:7400"),
        });
        let settings = listeners.map(|listen| NodeSettings {
            http: listen.parse().ok(),
            etcd: None,
            key_bytes: 1,
            value_bytes: 1,
            request_bytes: 1,
            txn_ops: 1,
        });
        let told: Vec<_> = members.iter().zip(settings).collect();
        shared(&told, |settings| settings.http, host)
    }

    #[test]
    fn a_listener_is_copied_only_if_all_members_have_it() {
        let at = |text: &str| Shared::At(text.parse().unwrap());
        for (listeners, host, expected) in [
            (["0.0.0.0:80", "0.0.0.0:80"], "db4", at("0.0.0.0:80")),
            (["[::1]:80", "[::1]:80"], "10.0.0.4", at("[::1]:80")),
            (
                ["10.0.0.1:80", "10.0.0.2:80"],
                "10.0.0.4",
                at("10.0.0.4:80"),
            ),
            (
                ["10.0.0.1:80", "10.0.0.2:80"],
                "[fd00::4]",
                at("[fd00::4]:80"),
            ),
            (["", ""], "db4", Shared::Off),
            (["10.0.0.1:80", "10.0.0.2:80"], "db4", Shared::Nothing),
            (["10.0.0.1:80", "10.0.0.2:81"], "10.0.0.4", Shared::Nothing),
            (["10.9.0.1:80", "10.9.0.2:80"], "10.0.0.4", Shared::Nothing),
            (["0.0.0.0:80", "127.0.0.1:80"], "10.0.0.4", Shared::Nothing),
            (["0.0.0.0:80", ""], "10.0.0.4", Shared::Nothing),
            (["", "0.0.0.0:80"], "10.0.0.4", Shared::Nothing),
        ] {
            assert_eq!(beside(listeners, host), expected, "{listeners:?} {host}");
        }
    }
}
