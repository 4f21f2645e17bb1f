//! What a demo says when it starts: what to try, and how other programs reach it.

use std::net::SocketAddr;

use kvd_api::wording::{agreeing, counted};

use super::cluster::{Cluster, DemoNode};
use super::output;
use super::text::{Text, Tone};

/// Four lines for a person at the shell. The addresses in them are those of `shown`.
pub(super) fn greet(cluster: &Cluster, shown: Option<&DemoNode>) {
    let up = Text::new(Tone::Strong, format!("{}.", nodes_up(cluster)));
    output::line(&match shown.and_then(|node| node.http) {
        Some(page) => up
            .then(Tone::Plain, " Open the live page: ")
            .then(Tone::Command, format!("http://{page}/")),
        None => up,
    });
    let story = match cluster.len() {
        ..3 => Text::new(Tone::Plain, "Type ")
            .then(Tone::Command, "cluster 3")
            .then(Tone::Plain, ", then "),
        _ => Text::new(Tone::Plain, "Type "),
    };
    let story = story
        .then(Tone::Command, "story split-brain")
        .then(Tone::Plain, " to see an incident explained.");
    output::line(&story);
    let crash = Text::new(Tone::Plain, "Or type ")
        .then(Tone::Command, "crash leader")
        .then(Tone::Plain, " and ask ")
        .then(Tone::Command, "why")
        .then(Tone::Plain, ". Type ")
        .then(Tone::Command, "help")
        .then(Tone::Plain, " for all commands.");
    output::line(&crash);
    shown.into_iter().for_each(print_etcdctl);
}

/// A command of `etcdctl` for one node.
pub(super) fn print_etcdctl(node: &DemoNode) {
    if let Some(etcd) = node.etcd {
        let words = Text::new(Tone::Plain, "In a second terminal: ");
        let command = format!("etcdctl --endpoints={etcd} put color red");
        output::line(&words.then(Tone::Command, command));
    }
}

/// The addresses of the nodes, and commands that use them.
pub(super) fn print_addresses(cluster: &Cluster) {
    say!("{}; data in {}", nodes_up(cluster), cluster.dir().display());
    for node in cluster.nodes() {
        let (name, quic) = (&node.name, node.address);
        let (http, etcd) = (address_text(node.http), address_text(node.etcd));
        say!("  {name}  quic {quic}  http {http}  etcd {etcd}");
    }
    let (kvctl, flags) = (kvctl_command(), cluster.kvctl_flags());
    say!("In a second terminal:");
    say!(Command: "  {kvctl} {flags} set color red");
    say!(Command: "  {kvctl} {flags} get color");
    let etcd = cluster.nodes().iter().filter_map(|node| node.etcd);
    let endpoints: Vec<String> = etcd.map(|address| address.to_string()).collect();
    say!(Command: "  etcdctl --endpoints={} get color", endpoints.join(","));
    let mut answering = cluster.nodes().iter().filter(|it| it.answering().is_some());
    if let Some(http) = answering.find_map(|node| node.http) {
        say!(Command: "  curl -X PUT -d blue http://{http}/set/color");
        say!(Command: "  curl http://{http}/get/color");
        say!(Command: "  curl http://{http}/status");
        print_page(http);
    }
}

fn address_text(address: Option<SocketAddr>) -> String {
    address.map_or_else(|| "off".into(), |address| address.to_string())
}

/// The link to the live page of a node.
pub(super) fn print_page(http: SocketAddr) {
    let words = Text::new(Tone::Plain, "The live page: ");
    output::line(&words.then(Tone::Command, format!("http://{http}/")));
}

fn nodes_up(cluster: &Cluster) -> String {
    let count = cluster.nodes().iter().filter(|it| it.is_running()).count();
    let verb = agreeing(count, "is", "are");
    format!("{} {verb} up", counted(count, "node"))
}

/// The client beside this program, or the command that runs it from a checkout. That command names
/// the profile of this program, whose libraries are built already.
fn kvctl_command() -> String {
    let beside = std::env::current_exe()
        .ok()
        .map(|own| own.with_file_name("kvctl"));
    match beside {
        Some(path) if path.is_file() => path.display().to_string(),
        _ if cfg!(debug_assertions) => "cargo run -q -p kvctl --".into(),
        _ => "cargo run -q --release -p kvctl --".into(),
    }
}
