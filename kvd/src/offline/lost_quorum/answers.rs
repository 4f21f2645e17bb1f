//! What the members have answered, and whether that speaks against a recovery.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::NodeId;

use super::plan::Plan;
use kvd_core::peers::wire::standing::Standing;

/// What came of asking one member. A later kind tells more, and replaces an earlier one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// Nothing answered at its addresses.
    Silent,
    /// The question could not be put, for this reason. The member may well be running.
    NotAsked(String),
    /// It runs, with a release that is too old to be asked.
    TooOld,
    /// It runs.
    Answered(Standing),
}

impl Reply {
    fn weight(&self) -> u8 {
        match self {
            Reply::Silent => 0,
            Reply::NotAsked(_) => 1,
            Reply::TooOld => 2,
            Reply::Answered(_) => 3,
        }
    }

    pub(super) fn standing(&self) -> Option<&Standing> {
        match self {
            Reply::Answered(standing) => Some(standing),
            Reply::Silent | Reply::NotAsked(_) | Reply::TooOld => None,
        }
    }

    /// Whether the member may serve, without having said so.
    pub(super) fn is_unknown(&self) -> bool {
        matches!(self, Reply::NotAsked(_) | Reply::TooOld)
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self, Reply::TooOld | Reply::Answered(_))
    }
}

/// Why a recovery is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// Members of another line run.
    OtherLine,
    /// The node of a given directory runs, so that directory is a copy.
    Copy,
    /// The members that answer have a leader.
    Leader,
    /// The members that answer are a majority, alone or with the nodes of the given directories.
    Majority,
    /// A member that answers has committed entries that the newest directory lacks.
    Ahead,
    /// Nobody knows whether some members serve.
    Unknown,
}

/// The name and the reply of each member that was to be asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Answers(BTreeMap<u64, (String, Reply)>);

impl Answers {
    /// Adds the result of one address.
    pub(super) fn note(&mut self, id: u64, name: &str, reply: Reply) {
        let known = self.0.get(&id);
        if known.is_none_or(|(_, known)| known.weight() < reply.weight()) {
            self.0.insert(id, (name.to_owned(), reply));
        }
    }

    /// Drops members that are expected to be off, unless they run: those whose directories are at
    /// hand, and those that were left behind before.
    pub(super) fn leave_out(&mut self, off: &BTreeSet<u64>) {
        self.0
            .retain(|id, (_, reply)| reply.is_running() || !off.contains(id));
    }

    /// Name and reply of each member, by name. A silent one is left out if an empty node answers
    /// under its name.
    pub(super) fn replies(&self) -> Vec<(&str, &Reply)> {
        let replies = self.0.values().map(|(name, reply)| (&name[..], reply));
        let mut replies: Vec<_> = replies.collect();
        let is_empty = |reply: &Reply| reply.standing().is_some_and(|it| it.line.is_none());
        let is_emptied = |name| self.0.values().any(|it| it.0 == name && is_empty(&it.1));
        replies.retain(|(name, reply)| **reply != Reply::Silent || !is_emptied(*name));
        replies.sort_by_key(|(name, _)| *name);
        replies
    }

    /// The names of the members with such a reply.
    pub(super) fn names(&self, is_meant: impl Fn(&Reply) -> bool) -> Vec<&str> {
        let meant = self.replies().into_iter().filter(|it| is_meant(it.1));
        meant.map(|(name, _)| name).collect()
    }

    /// The standings of the members that belong to the line of the newest directory.
    fn of_line<'a>(&'a self, plan: &Plan) -> impl Iterator<Item = (u64, &'a Standing)> + use<'a> {
        let line = Some(plan.newest().line());
        let standings = self.0.iter();
        let standings = standings.filter_map(|(id, (_, reply))| Some((*id, reply.standing()?)));
        standings.filter(move |(_, standing)| standing.line == line)
    }

    /// Corrects what the directories alone made the plan say.
    pub(super) fn correct(&self, plan: &mut Plan) {
        let may_run = |id: &NodeId| self.0.get(&id.0).is_some_and(|it| it.1 != Reply::Silent);
        plan.lost.retain(|id| !may_run(id));
        let commit = self.of_line(plan).map(|(_, it)| it.commit).max();
        let ahead = commit
            .unwrap_or(0)
            .saturating_sub(plan.newest().usable.index.0);
        plan.loss.entries_at_least = plan.loss.entries_at_least.max(ahead);
        plan.loss.is_none &= ahead == 0 && self.obstacle(plan) != Some(Obstacle::OtherLine);
    }

    /// The members of the same line that answer and have more entries than the newest directory.
    pub(super) fn ahead(&self, plan: &Plan) -> Vec<&str> {
        let usable = plan.newest().usable.index.0;
        let ahead = self.of_line(plan).filter(|(_, it)| it.commit > usable);
        ahead.map(|(id, _)| &self.0[&id].0[..]).collect()
    }

    /// The members that run although a directory of theirs is given.
    pub(super) fn copied(&self, plan: &Plan) -> Vec<&str> {
        let is_given = |id: &u64| plan.survivors.iter().any(|it| it.node == *id);
        let given = self.0.iter().filter(|(id, _)| is_given(id));
        let running = given.filter(|(_, (_, reply))| reply.is_running());
        running.map(|(_, (name, _))| &name[..]).collect()
    }

    /// The weightiest reason against a recovery, if there is one.
    pub(super) fn obstacle(&self, plan: &Plan) -> Option<Obstacle> {
        let replies = || self.0.values().map(|(_, reply)| reply);
        let line = plan.newest().line();
        let mut lines = replies().filter_map(|reply| reply.standing()?.line.as_ref());
        if lines.any(|other| *other != line) {
            Some(Obstacle::OtherLine)
        } else if !self.copied(plan).is_empty() {
            Some(Obstacle::Copy)
        } else if self.of_line(plan).any(|(_, it)| it.has_leader) {
            Some(Obstacle::Leader)
        } else if self.can_elect(plan) {
            Some(Obstacle::Majority)
        } else if !self.ahead(plan).is_empty() {
            Some(Obstacle::Ahead)
        } else {
            replies()
                .any(Reply::is_unknown)
                .then_some(Obstacle::Unknown)
        }
    }

    fn can_elect(&self, plan: &Plan) -> bool {
        let mut present = plan.sound();
        present.extend(self.of_line(plan).map(|(id, _)| NodeId(id)));
        let is_quorum = |it: &Standing| it.is_quorum(|id| present.contains(&NodeId(id)));
        self.of_line(plan).any(|(_, it)| is_quorum(it))
    }

    /// The members that an operator must name to recover in spite of an obstacle.
    pub(super) fn to_abandon(&self) -> Vec<&str> {
        self.names(|reply| *reply != Reply::Silent)
    }
}

#[cfg(test)]
mod tests;
