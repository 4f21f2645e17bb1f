//! `leader` and `follower` in place of the name of a node.
//!
//! A fault often ends the role by which its node was named. So a command that ends a fault means
//! the node that had the role when the fault began: `restart leader` undoes `crash leader`.

use std::time::Duration;

use kvd_api::health::quorum_size;
use kvd_api::wording::counted;

use super::Shell;
use crate::cli::demo::cluster::DemoNode;
use crate::cli::demo::line::{Line, Role};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Stopped,
    Paused,
    Cut,
    Delayed,
    Lossy,
    SlowDisk,
}

/// What a line does to the nodes that it names.
#[derive(Clone, Copy)]
enum Effect {
    Begins(Fault),
    Ends(Fault),
}

/// A fault of a node, and the role that the node had when it began.
pub(super) struct Struck {
    pub(super) node: String,
    role: Role,
    fault: Fault,
}

impl Effect {
    fn of(line: &Line) -> Option<Effect> {
        use Effect::{Begins, Ends};
        let by_measure = |fault, is_zero| Some(if is_zero { Ends(fault) } else { Begins(fault) });
        if let Line::Crash { .. } | Line::CrashTorn { .. } | Line::Shutdown { .. } = line {
            Some(Begins(Fault::Stopped))
        } else if let Line::Restart { .. } = line {
            Some(Ends(Fault::Stopped))
        } else if let Line::Pause { .. } = line {
            Some(Begins(Fault::Paused))
        } else if let Line::Resume { .. } = line {
            Some(Ends(Fault::Paused))
        } else if let Line::Disconnect { .. } | Line::Partition(..) = line {
            Some(Begins(Fault::Cut))
        } else if let Line::Reconnect { .. } = line {
            Some(Ends(Fault::Cut))
        } else if let Line::Delay { delay, .. } = line {
            by_measure(Fault::Delayed, *delay == Duration::ZERO)
        } else if let Line::Loss { share, .. } = line {
            by_measure(Fault::Lossy, *share == 0.0)
        } else if let Line::SlowDisk { delay, .. } = line {
            by_measure(Fault::SlowDisk, *delay == Duration::ZERO)
        } else {
            None
        }
    }
}

impl Shell {
    /// Executes a line after replacing the roles in it by names.
    pub(super) fn execute_with_roles(&mut self, mut line: Line) -> Result<super::Flow, String> {
        let effect = Effect::of(&line);
        let mut names = line.nodes_mut();
        let leader = if names.iter().any(|name| self.role_in(name).is_some()) {
            self.settled_leader().or_else(|| self.leader())
        } else {
            effect.and_then(|_| self.leader())
        };
        let leader = leader.map(|status| status.name);
        for place in 0..names.len() {
            if let Some(role) = self.role_in(names[place]) {
                let named: Vec<&str> = names.iter().map(|name| name.as_str()).collect();
                *names[place] = self.node_with(role, leader.as_deref(), effect, &named)?;
            }
        }
        let names: Vec<String> = names.into_iter().map(|name| name.clone()).collect();
        let flow = self.carry_out(line)?;
        if let Some(effect) = effect {
            self.note_faults(effect, names, leader.as_deref());
        }
        Ok(flow)
    }

    /// Forgets the faults of links, which have ended.
    pub(super) fn note_healed(&mut self) {
        let is_of_link = |fault| matches!(fault, Fault::Cut | Fault::Delayed | Fault::Lossy);
        self.struck.retain(|it| !is_of_link(it.fault));
    }

    /// The role that a word stands for. A node that is really called `leader` keeps its name.
    fn role_in(&self, word: &str) -> Option<Role> {
        Role::parse(word).filter(|_| self.cluster.node(word).is_err())
    }

    /// Resolves a role to a node. `follower` skips the nodes in `named`.
    fn node_with(
        &self,
        role: Role,
        leader: Option<&str>,
        effect: Option<Effect>,
        named: &[&str],
    ) -> Result<String, String> {
        if let Some(Effect::Ends(fault)) = effect {
            return self.struck_as(role, fault, named);
        }
        match role {
            Role::Leader => leader.map(str::to_owned).ok_or_else(|| self.no_leader()),
            Role::Follower => {
                let mut followers = self.followers(leader);
                let follower = followers.find(|node| !named.contains(&node.name.as_str()));
                let follower = follower.map(|node| node.name.clone());
                follower.ok_or_else(|| "no follower is left to choose; see status".to_owned())
            }
        }
    }

    /// The nodes that answer and do not lead; first those that reach a majority.
    fn followers(&self, leader: Option<&str>) -> impl Iterator<Item = &DemoNode> {
        let nodes = self.cluster.electable().chain(self.cluster.nodes());
        nodes.filter(move |node| node.answering().is_some() && Some(node.name.as_str()) != leader)
    }

    /// The node that got a fault last while it had this role.
    fn struck_as(&self, role: Role, fault: Fault, named: &[&str]) -> Result<String, String> {
        let is_meant = |it: &&Struck| {
            it.role == role && it.fault == fault && !named.contains(&it.node.as_str())
        };
        let struck = self.struck.iter().rfind(is_meant);
        struck.map(|it| it.node.clone()).ok_or_else(|| {
            let what = match fault {
                Fault::Stopped => "is stopped",
                Fault::Paused => "is paused",
                Fault::Cut => "is cut off",
                Fault::Delayed => "has a delayed link",
                Fault::Lossy => "has a lossy link",
                Fault::SlowDisk => "has a slow disk",
            };
            format!("no former {} {what}; name the node", role.word())
        })
    }

    fn note_faults(&mut self, effect: Effect, nodes: Vec<String>, leader: Option<&str>) {
        let (Effect::Begins(fault) | Effect::Ends(fault)) = effect;
        self.struck
            .retain(|it| it.fault != fault || !nodes.contains(&it.node));
        if let Effect::Begins(_) = effect {
            self.struck.extend(nodes.into_iter().map(|node| {
                let role = if Some(node.as_str()) == leader {
                    Role::Leader
                } else {
                    Role::Follower
                };
                Struck { node, role, fault }
            }));
        }
    }

    /// Says that no node leads, and why.
    pub(super) fn no_leader(&self) -> String {
        let count = self.cluster.len();
        match self.cluster.electable().next() {
            Some(_) => "no node leads: the election has no winner yet".to_owned(),
            None if count == 1 => "no node leads: the only node does not answer".to_owned(),
            None => format!(
                "no node leads: that takes {} of {} that reach each other",
                quorum_size(count),
                counted(count, "node")
            ),
        }
    }
}
