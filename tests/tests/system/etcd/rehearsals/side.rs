//! Carries out the steps with one program, and looks at their outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::path::Path;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use kvd_tests::{Background, EtcdHome, Ran, eventually};
use rustix::process::Signal;

use super::step::{Node, Step};
use super::verdict::{Losses, Served, View, mark};
use crate::etcd::tools;

/// Refusals of a change of members that end by themselves, and the time that they may last.
pub(super) const PASSING: [&str; 3] = [
    "unhealthy cluster",
    "in sync with leader",
    "not enough started",
];
const PASSING_MAX: Duration = Duration::from_secs(15);

/// Enough clients that each of three nodes nearly always has a lease and a watch.
const BYSTANDERS: usize = 12;

/// The fields are dropped in this order: the directory outlasts its processes.
pub(super) struct Side {
    processes: BTreeMap<Node, Background>,
    bystanders: Option<Background>,
    /// The nodes whose `member` was put back while they ran. etcd goes on with its open files, and kvd
    /// exits soon. A start before their next stop would let only kvd serve what was put back.
    uprooted: BTreeSet<Node>,
    /// The token in the last start line of each node.
    tokens: BTreeMap<Node, String>,
    /// The first three numbers of its addresses.
    net: String,
    scheme: &'static str,
    home: EtcdHome,
}

impl Side {
    pub(super) fn new(program: &Path, net: String, scheme: &'static str) -> Side {
        let side = Side {
            processes: BTreeMap::new(),
            bystanders: None,
            uprooted: BTreeSet::new(),
            tokens: BTreeMap::new(),
            net,
            scheme,
            home: EtcdHome::of(program),
        };
        let site = include_str!("site.sh");
        std::fs::write(side.home.file("site.sh"), site).expect("the directory is new");
        let bin = tools::directory("bin");
        side.run(&format!(
            "ln -s {program:?} tested; ln -s {bin:?}/etcd real; certify
            ln -s {bin:?}/etcdctl {bin:?}/etcdutl {bin:?}/go-client-newest ."
        ))
        .ok();
        side
    }

    fn script(&self, line: &str) -> String {
        format!(
            "NET={} SCHEME={}; . ./site.sh; {line}",
            self.net, self.scheme
        )
    }

    fn run(&self, line: &str) -> Ran {
        self.home.run(&self.script(line))
    }

    /// Returns the error of a command that has failed.
    pub(super) fn take(&mut self, step: &Step) -> Result<(), String> {
        self.forget_ended();
        if let Step::Stop(node) | Step::Kill(node) = step {
            self.uprooted.remove(node);
        }
        match step {
            Step::Start(node, _)
                if self.processes.contains_key(node) || self.uprooted.contains(node) => {}
            Step::Start(node, flags) => {
                let file = format!("start{node}");
                let script = self.script(&flags.line(*node));
                std::fs::write(self.home.file(&file), script).expect("the directory is ours");
                let process = self.home.spawn(&format!("sh {file}"));
                self.processes.insert(*node, process);
                self.tokens.insert(*node, flags.token.clone());
            }
            Step::Stop(node) => {
                if let Some(mut process) = self.processes.remove(node) {
                    process.send(Signal::TERM);
                    process.end();
                }
            }
            Step::Kill(node) => drop(self.processes.remove(node)),
            Step::Command(command, node, words) => {
                // Which files a starting node has read when they go is chance, and so is its message.
                match *command {
                    "wipe" | "restore" => self.await_port(*node),
                    "unpack" => {
                        self.await_port(*node);
                        if self.processes.contains_key(node) {
                            self.uprooted.insert(*node);
                        }
                    }
                    "copy" => self.await_port(words.trim().parse().expect("it names a node")),
                    _ => {}
                }
                return self.insist(&step.to_string());
            }
            Step::Aside(line) => drop(self.run(line)),
        }
        Ok(())
    }

    fn insist(&self, line: &str) -> Result<(), String> {
        let deadline = Instant::now() + PASSING_MAX;
        loop {
            let ran = self.run(line);
            if ran.code == 0 {
                return Ok(());
            }
            let is_passing = PASSING.iter().any(|text| ran.stderr.contains(text));
            if !is_passing || Instant::now() > deadline {
                return Err(ran.stderr);
            }
            sleep(Duration::from_secs(1));
        }
    }

    /// Waits until the node has opened its port for clients, or does not run.
    fn await_port(&mut self, node: Node) {
        eventually("the end of a start", || {
            self.forget_ended();
            !self.processes.contains_key(&node)
                || TcpStream::connect(format!("{}.{node}:2379", self.net)).is_ok()
        });
    }

    fn forget_ended(&mut self) {
        self.processes
            .retain(|_, process| process.status().is_none());
    }

    /// Connects clients that know these nodes.
    pub(super) fn bring_bystanders(&mut self, nodes: &[Node]) {
        let address = |node| format!("{}.{node}:2379", self.net);
        let endpoints = nodes.iter().map(address).collect::<Vec<_>>().join(",");
        let clients = self.home.spawn(&format!(
            "go-client-newest --scenario=bystanders --clients={BYSTANDERS} --endpoints={endpoints}"
        ));
        assert_eq!(clients.line(), "ready");
        self.bystanders = Some(clients);
    }

    /// Waits for as long as a lease lasts. Returns `None` without clients, or if nobody serves them.
    pub(super) fn losses(&mut self) -> Option<Losses> {
        let mut clients = self.bystanders.take()?;
        clients.send(Signal::TERM);
        serde_json::from_str(&clients.line()).expect("a report")
    }

    /// Writes a mark at each running node, and then reads all marks there.
    pub(super) fn view(&mut self, round: usize) -> View {
        self.forget_ended();
        let running = self.processes.keys().copied().collect::<Vec<_>>();
        let put = |node| format!("put {} v", mark(&self.tokens[&node], round, node));
        let writable = self.ask_each(&running, put).into_keys().collect::<Vec<_>>();
        let lists = self.ask_each(&writable, |_| "get mark/ --prefix --keys-only".to_owned());
        let served = |(node, list): (Node, String)| {
            let marks = list.split_whitespace().map(str::to_owned);
            let is_fresh = |mark: &String| mark.contains(&format!("/{round}."));
            let (fresh, older): (BTreeSet<_>, _) = marks.partition(is_fresh);
            let token = self.tokens[&node].clone();
            (
                node,
                Served {
                    token,
                    fresh,
                    older,
                },
            )
        };
        lists.into_iter().map(served).collect()
    }

    /// Runs `etcdctl` at all these nodes at once, and returns the outputs of those that succeed.
    fn ask_each(&self, nodes: &[Node], words: impl Fn(Node) -> String) -> BTreeMap<Node, String> {
        let home = &self.home;
        scope(|scope| {
            let ask = |node: &Node| {
                let line = format!(
                    "ctl {node} --command-timeout 4s --dial-timeout 4s {}",
                    words(*node)
                );
                let script = self.script(&line);
                (*node, scope.spawn(move || home.run(&script)))
            };
            let asked = nodes.iter().map(ask).collect::<Vec<_>>();
            let ended = asked
                .into_iter()
                .map(|(node, thread)| (node, thread.join().expect("etcdctl ends")));
            let answered = ended.filter(|(_, ran)| ran.code == 0);
            answered.map(|(node, ran)| (node, ran.text())).collect()
        })
    }

    /// What the nodes have said about each force that they have refused or ignored.
    pub(super) fn failed_forces(&self) -> String {
        let messages = "does not try again|force-new-cluster does nothing";
        self.run(&format!("grep -hE '{messages}' n?.log")).text()
    }

    /// The last complaints of each node that has been started and does not serve.
    pub(super) fn last_words(&self, serving: &View) -> String {
        let mut text = String::new();
        let started = self.tokens.keys();
        for node in started.filter(|node| !serving.contains_key(node)) {
            let end = self.run(&format!("complaints {node}")).ok();
            text += &format!("--- n{node}\n{end}");
        }
        text
    }
}
