//! Describes the present state. The newest records of a node may be missing, so the reports of the
//! members take precedence over the records.

use std::collections::BTreeSet;

use kvd_api::health::{Contact, Health, Survey};
use kvd_timeline::{Course, Story};

use super::links::LostLink;
use super::stretch::Stretch;

/// What this node can tell of the cluster at this moment.
pub(super) struct Sight<'a> {
    /// The name of this node.
    pub(super) node: &'a str,
    pub(super) survey: &'a Survey,
    pub(super) health: &'a Health,
}

impl Sight<'_> {
    /// The time without a leader in which a majority may have gone on without this node.
    pub(super) fn unseen(&self, course: &Course) -> Option<Stretch> {
        let open = course.outages.last().filter(|it| !it.is_over)?;
        let stretch = Stretch::new(open.from_us, open.to_us);
        self.misses_majority().then_some(stretch)
    }

    /// Whether the voters that do not answer are enough to elect a leader.
    fn misses_majority(&self) -> bool {
        let own = self.survey.members.get(self.node).and_then(Contact::status);
        let voters = own.map_or(&[][..], |status| &status.voters);
        let silent = voters.iter().filter(|name| self.is_silent(name));
        !self.health.serves() && silent.count() > voters.len() / 2
    }

    fn is_silent(&self, name: &str) -> bool {
        matches!(self.survey.members.get(name), Some(Contact::Silent(_)))
    }

    /// The state of the cluster, if the story would tell it wrongly or leave out a trouble.
    pub(super) fn correction(&self, story: &Story, lost: &[&LostLink<'_>]) -> Option<String> {
        if self.misses_majority() {
            return Some(self.doubt());
        }
        let objection = self.objection(story);
        if lost.is_empty() {
            return objection;
        }
        let state = objection.unwrap_or_else(|| story.present().text);
        let ends = |it: &&LostLink<'_>| {
            let (one, other) = (it.node.min(it.peer), it.node.max(it.peer));
            format!("; {one} and {other} have no link")
        };
        let links: BTreeSet<String> = lost.iter().map(ends).collect();
        Some(state + &String::from_iter(links))
    }

    fn doubt(&self) -> String {
        let node = self.node;
        let mut others = self.survey.members.keys().filter(|name| *name != node);
        let whom = if others.all(|name| self.is_silent(name)) {
            "no other member"
        } else {
            "no majority"
        };
        format!(
            "{node} reaches {whom}: either the others are down, or {node} is cut off and they go \
             on without it"
        )
    }

    /// Who leads by the reports, if the records disagree on whether somebody does.
    fn objection(&self, story: &Story) -> Option<String> {
        let node = self.node;
        let ends_in_outage = story.changes().last().is_some_and(|it| it.new.is_none());
        let is_halted = self.survey.vitals(node).is_some_and(|it| it.is_halted);
        match &self.health.leader {
            None if is_halted => Some(format!("{node} is halted and knows no leader")),
            None if !ends_in_outage => Some(format!("no leader answers {node}")),
            Some(leader) if ends_in_outage && self.health.serves() => Some(format!(
                "{leader} leads; the records of its election are missing"
            )),
            Some(_) | None => None,
        }
    }
}
