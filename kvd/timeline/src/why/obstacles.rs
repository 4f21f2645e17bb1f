//! Explains why the other nodes could not elect a leader.

use kvd_api::health::quorum_size;
use kvd_api::wording::agreeing;

use super::cause::{Cause, Finding};
use crate::course::absence::LINK_TIMEOUT_US;
use crate::course::outage::{Gap, MOMENT_US};
use crate::course::tenure::Tenure;
use crate::course::{Facts, Trouble};
use crate::record::Event;
use crate::words::{clause, list};

/// How many reports are searched for the state of a link. This bounds the work for each outage.
const SEARCHED_MAX: usize = 256;

impl Facts<'_> {
    /// The absences and lost links of the other nodes in an outage, if no majority was left.
    pub(super) fn obstacles(&self, gap: &Gap<'_>, finding: &Finding) -> Vec<String> {
        let (Some(old), Some(outage)) = (gap.old, gap.outage) else {
            return Vec::new();
        };
        // Nothing can have prolonged such a short outage.
        if finding.is_complete || outage.to_us - outage.from_us <= MOMENT_US {
            return Vec::new();
        }
        let at_us = if outage.is_over {
            outage.from_us.midpoint(outage.to_us)
        } else {
            outage.to_us
        };
        let is_cut_off = |lane| Some(lane) == old.lane && finding.causes.contains(&Cause::Cut);
        let is_running =
            |lane: &usize| self.trouble_at(*lane, at_us).is_none() && !is_cut_off(*lane);
        let (voters, count) = self.voters(old, at_us);
        let running: Vec<usize> = voters.iter().copied().filter(is_running).collect();
        let reaches_majority = |lane: &usize| {
            let is_reached = |peer: &&usize| !self.is_link_lost(*lane, **peer, at_us);
            running.iter().filter(is_reached).count() >= quorum_size(count)
        };
        if running.iter().any(reaches_majority) {
            return Vec::new();
        }
        // The sentence for an ongoing outage already begins with the absent nodes.
        let absent = outage
            .is_over
            .then(|| self.absent(&voters, old.lane, at_us));
        [absent.unwrap_or_default(), self.lost_links(&running, at_us)].concat()
    }

    /// The lanes of the voters at a time after a reign, and the number of all voters. Every node
    /// counts if none recorded the members.
    fn voters(&self, old: &Tenure<'_>, at_us: i64) -> (Vec<usize>, usize) {
        let index = &self.index;
        let Some(voters) = self.membership.voters_at(at_us) else {
            return (index.lanes().collect(), self.nodes_with(old));
        };
        let votes = |lane: &usize| voters.iter().any(|it| it == index.name(*lane));
        (index.lanes().filter(votes).collect(), voters.len())
    }

    fn trouble_at(&self, lane: usize, at_us: i64) -> Option<Trouble> {
        let absence = self.absences.during(lane, at_us, at_us);
        absence.map(|absence| absence.trouble)
    }

    /// A clause for each way in which nodes besides the old leader were away.
    fn absent(&self, voters: &[usize], leader: Option<usize>, at_us: i64) -> Vec<String> {
        let those = |troubles: &[Trouble]| -> Vec<&str> {
            let others = voters.iter().copied().filter(|lane| Some(*lane) != leader);
            let found = others.filter(|lane| {
                let trouble = self.trouble_at(*lane, at_us);
                trouble.is_some_and(|it| troubles.contains(&it))
            });
            found.map(|lane| self.index.name(lane)).collect()
        };
        let down = those(&[Trouble::Crash, Trouble::Stop]);
        let clauses = [
            clause(&down, "was down", "were down"),
            clause(&those(&[Trouble::Pause]), "was paused", "were paused"),
            clause(&those(&[Trouble::Silent]), "was silent", "were silent"),
        ];
        clauses.into_iter().flatten().collect()
    }

    /// Clauses that name each lost link between these nodes once.
    fn lost_links(&self, lanes: &[usize], at_us: i64) -> Vec<String> {
        let of_lane = |&lane: &usize| {
            let later = lanes.iter().copied().filter(|peer| *peer > lane);
            let lost = later.filter(|peer| self.is_link_lost(lane, *peer, at_us));
            let names: Vec<&str> = lost.map(|peer| self.index.name(peer)).collect();
            let links = agreeing(names.len(), "link", "links");
            let (name, peers) = (self.index.name(lane), list(&names, "and"));
            (!names.is_empty()).then(|| format!("{name} had lost the {links} to {peers}"))
        };
        lanes.iter().filter_map(of_lane).collect()
    }

    /// Whether the link between two nodes was down, and neither had been away since it broke.
    fn is_link_lost(&self, one: usize, other: usize, at_us: i64) -> bool {
        let ends = [(one, other), (other, one)].into_iter();
        let mut losses = ends.filter_map(|(lane, peer)| self.link_lost_us(lane, peer, at_us));
        losses.any(|lost_us| {
            let from_us = lost_us - LINK_TIMEOUT_US;
            let ran = |lane| self.absences.during(lane, from_us, at_us).is_none();
            ran(one) && ran(other)
        })
    }

    /// When a node recorded the loss of a link that was still down at this time.
    fn link_lost_us(&self, lane: usize, peer: usize, at_us: i64) -> Option<i64> {
        let index = &self.index;
        let about = index.about(index.name(peer));
        let earlier = &about[..about.partition_point(|place| index.at(*place) <= at_us)];
        let last = earlier.iter().rev().take(SEARCHED_MAX).find(|place| {
            let event = index.event(**place);
            let is_of_link = matches!(event, Event::LinkUp { .. } | Event::LinkDown { .. });
            is_of_link && index.lane(**place) == lane
        })?;
        matches!(index.event(*last), Event::LinkDown { .. }).then(|| index.at(*last))
    }
}
