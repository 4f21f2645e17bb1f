//! What a demo says when it starts: what to try, and how other programs reach it.

use std::net::SocketAddr;

use kvd_api::wording::{agreeing, counted};

use super::cluster::Cluster;
use super::output;
use super::text::{Text, Tone};

/// Three lines for a person at the shell. `page` is the HTTP endpoint of a node.
pub(super) fn greet(cluster: &Cluster, page: Option<SocketAddr>) {
    let up = Text::new(Tone::Strong, format!("{}.", nodes_up(cluster)));
    output::line(&match page {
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
}

/// The addresses of the nodes, and commands that use them.
pub(super) fn print_addresses(cluster: &Cluster) {
    say!("{}; data in {}", nodes_up(cluster), cluster.dir().display());
    for node in cluster.nodes() {
        let (name, quic, http) = (&node.name, node.address, node.http_text());
        say!("  {name}  quic {quic}  http {http}");
    }
    let (kvctl, flags) = (kvctl_command(), cluster.kvctl_flags());
    say!("In a second terminal:");
    say!(Command: "  {kvctl} {flags} set color red");
    say!(Command: "  {kvctl} {flags} get color");
    let mut answering = cluster.nodes().iter().filter(|it| it.answering().is_some());
    if let Some(http) = answering.find_map(|node| node.http) {
        say!(Command: "  curl -d value=blue http://{http}/set/color");
        say!(Command: "  curl http://{http}/get/color");
        say!(Command: "  curl http://{http}/status");
        print_page(http);
    }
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

/// The client beside this program, or the command that runs it from a checkout.
fn kvctl_command() -> String {
    let beside = std::env::current_exe()
        .ok()
        .map(|own| own.with_file_name("kvctl"));
    match beside {
        Some(path) if path.is_file() => path.display().to_string(),
        _ => "cargo run -q --release -p kvctl --".into(),
    }
}
