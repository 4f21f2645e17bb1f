//! The gaps between tenures, and how long the cluster had no leader in each.

use std::collections::BTreeMap;

use super::absence::Absence;
use super::tenure::{End, Tenure};
use super::{Facts, Outage};
use crate::clocks::CLOCK_TOLERANCE_US;
use crate::record::{Event, Reason, Role};
use crate::window::Presence;

/// A leader that wakes up notices within this time that it was replaced. Its links may have to be
/// made again first.
const WAKING_US: i64 = 1_500_000;

/// By how much two times of one node may differ and still mean the same moment.
pub(crate) const MOMENT_US: i64 = 100_000;

/// The time between two leaders, or before the first one, or after the last one.
pub(crate) struct Gap<'a> {
    pub(crate) old: Option<&'a Tenure<'a>>,
    pub(crate) new: Option<&'a Tenure<'a>>,
    /// For each follower that timed out on the old leader, the place of that record.
    pub(crate) losses: Vec<usize>,
    /// `None` if the records do not show it.
    pub(crate) outage: Option<Outage>,
    pub(crate) accuracy: Accuracy,
}

/// How the true length of an outage relates to the stated one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Accuracy {
    /// The nodes measured it. The error is up to one heartbeat plus their clock offset.
    About,
    /// It is counted from the moment at which a node noticed it.
    AtLeast,
    /// It is counted from the last sign of life of the leader.
    AtMost,
}

impl Facts<'_> {
    /// All gaps, the oldest first.
    pub(crate) fn gaps(&self) -> Vec<Gap<'_>> {
        let olds = [None].into_iter().chain(self.tenures.iter().map(Some));
        let news = self.tenures.iter().map(Some).chain([None]);
        let pairs = olds.zip(news).filter(|pair| match pair {
            (None, Some(first)) => first.is_elected,
            (Some(last), None) => self.is_over(last),
            (None, None) | (Some(_), Some(_)) => true,
        });
        pairs.map(|(old, new)| self.gap(old, new)).collect()
    }

    fn gap<'a>(&self, old: Option<&'a Tenure<'a>>, new: Option<&'a Tenure<'a>>) -> Gap<'a> {
        let mut gap = Gap {
            old,
            new,
            losses: old.map_or_else(Vec::new, |old| self.losses(old)),
            outage: None,
            accuracy: Accuracy::About,
        };
        let to_us = new.map_or(self.index.end_us, |new| new.from_us);
        let start = match old {
            Some(old) => self.start_of_outage(old, &gap, to_us),
            None => self.start_without_leader(to_us, new.is_some()),
        };
        if let Some((from_us, accuracy)) = start.filter(|_| new.is_none_or(|new| new.is_dated)) {
            let earliest = old.map_or(i64::MIN, |old| old.from_us);
            gap.accuracy = accuracy;
            gap.outage = Some(Outage {
                from_us: from_us.max(earliest).min(to_us),
                to_us,
                is_over: new.is_some(),
                accuracy,
                uncut: None,
            });
        }
        gap
    }

    /// Whether the last tenure has ended.
    fn is_over(&self, last: &Tenure<'_>) -> bool {
        let index = &self.index;
        let presence = last.lane.map(|lane| index.story.presence(lane));
        match presence {
            _ if last.end != End::Open => true,
            Some(Presence::Ended | Presence::Paused) => true,
            Some(Presence::Runs | Presence::Leads(_)) => false,
            Some(Presence::Silent | Presence::NotAsked) | None => self.is_abandoned(last),
        }
    }

    /// Whether half of the other nodes have timed out on a leader or cannot be asked, and at least
    /// one has timed out.
    fn is_abandoned(&self, tenure: &Tenure<'_>) -> bool {
        let index = &self.index;
        let lost: Vec<usize> = self
            .losses(tenure)
            .iter()
            .map(|it| index.lane(*it))
            .collect();
        let has_link = |lane: usize| {
            let mut reports = index
                .about(tenure.name)
                .iter()
                .filter(|it| index.lane(**it) == lane);
            let last = reports.next_back().map(|place| index.event(*place));
            !matches!(
                last,
                Some(Event::LinkDown { .. } | Event::PeerStopped { .. })
            )
        };
        let others = index.lanes().filter(|lane| Some(*lane) != tenure.lane);
        let loyal = others.filter(|it| !lost.contains(it) && !index.is_away(*it) && has_link(*it));

        self.has_stopped(tenure) || !lost.is_empty() && loyal.count() <= lost.len()
    }

    /// The record in which each follower timed out on this leader, unless it later followed it
    /// again.
    fn losses(&self, tenure: &Tenure<'_>) -> Vec<usize> {
        let mut lost = BTreeMap::new();
        for place in self.index.of_term(tenure.term) {
            let (lane, event) = (self.index.lane(place), self.index.event(place));
            if let Event::Leader {
                leader: Some(_), ..
            } = event
            {
                lost.remove(&lane);
            } else if let Event::LeaderUnheard { .. } = event {
                lost.insert(lane, place);
            } else if let Event::Role {
                why: Reason::ElectionTimeout,
                ..
            } = event
                && Some(lane) != tenure.lane
            {
                lost.entry(lane).or_insert(place);
            }
        }
        lost.into_values().collect()
    }

    /// The first request for votes after a tenure. The old leader cannot continue after it.
    pub(crate) fn next_candidacy(&self, old: &Tenure<'_>) -> Option<usize> {
        let mut next = self.index.of_term(old.term.saturating_add(1));
        next.find(|it| {
            matches!(
                self.index.event(*it),
                Event::Role {
                    to: Role::Candidate,
                    ..
                }
            )
        })
    }

    /// The pause during which a leader was replaced.
    pub(crate) fn last_pause(&self, old: &Tenure<'_>, losses: &[usize]) -> Option<usize> {
        let index = &self.index;
        let pause = old.last_deed(index, |event| matches!(event, Event::Paused { .. }))?;
        let woke_us = index.at(pause);
        let first_loss_us = losses.iter().map(|place| index.at(*place)).min()?;
        let leads = match (old.isolation(index), old.end) {
            (Some(isolation), _) => {
                isolation > pause && index.began(isolation) <= woke_us + MOMENT_US
            }
            (None, End::Fall(fall, _)) => index.at(fall) <= woke_us + WAKING_US,
            (None, End::Restart(_) | End::Open | End::Lost) => {
                let is_during = (index.began(pause)..=woke_us).contains(&first_loss_us);
                is_during && self.outlasts_patience(pause, losses)
            }
        };
        leads.then_some(pause)
    }

    /// Whether a pause alone was long enough for a follower to time out. It compares lengths, so
    /// clock offsets do not matter.
    pub(crate) fn outlasts_patience(&self, pause: usize, losses: &[usize]) -> bool {
        let paused_us = self.index.lasted(pause);
        let silences = losses.iter().map(|place| self.index.lasted(*place));
        match silences.filter(|us| *us > 0).min() {
            Some(waited_us) => waited_us <= paused_us + MOMENT_US,
            // Older releases do not record for how long they waited.
            None => paused_us >= WAKING_US,
        }
    }

    fn start_of_outage(
        &self,
        old: &Tenure<'_>,
        gap: &Gap<'_>,
        to_us: i64,
    ) -> Option<(i64, Accuracy)> {
        let index = &self.index;
        let pause = self.last_pause(old, &gap.losses);
        let own = pause.into_iter().chain(old.isolation(index));
        let own_us = own.map(|place| index.began(place)).min();
        let ended_us = self.ended_us(old);
        let timeouts = gap.losses.iter().map(|place| index.at(*place));
        let noticed_us = timeouts.filter(|at_us| *at_us <= to_us).max();
        let is_planned = self.takeover(old).is_some()
            || matches!(old.end, End::Fall(_, why) if !matches!(why, Reason::QuorumLost | Reason::HigherTerm));
        let heard_us = if is_planned {
            own_us.or(ended_us)
        } else {
            own_us.or_else(|| self.last_heard(old, gap, to_us))
        };
        match heard_us {
            Some(us) => Some((
                ended_us.map_or(us, |ended_us| ended_us.min(us)),
                Accuracy::About,
            )),
            None => self.start_by_last_sign(old, noticed_us, ended_us),
        }
    }

    /// When the leader stepped down or another node stood for the next term, whichever came first.
    fn ended_us(&self, old: &Tenure<'_>) -> Option<i64> {
        let fall = match old.end {
            End::Fall(place, _) => Some(place),
            End::Restart(_) | End::Open | End::Lost => None,
        };
        let ends = fall.into_iter().chain(self.next_candidacy(old));
        ends.map(|place| self.index.at(place)).min()
    }

    /// The start of an outage whose nodes did not record when they last heard each other.
    fn start_by_last_sign(
        &self,
        old: &Tenure<'_>,
        noticed_us: Option<i64>,
        ended_us: Option<i64>,
    ) -> Option<(i64, Accuracy)> {
        let at_least = [noticed_us, ended_us].into_iter().flatten().min();
        let at_least = at_least.map(|at_us| (at_us, Accuracy::AtLeast));
        let Some(died) = self.death(old) else {
            return at_least;
        };
        let lived_us = old.last.map_or(old.from_us, |place| self.index.at(place));
        let has_followers = |at_us: i64| {
            let others = self.index.lanes().filter(|lane| Some(*lane) != old.lane);
            let mut others = others.filter(|lane| !self.index.own(*lane).is_empty());
            others.any(|lane| self.absences.during(lane, died.from_us, at_us).is_none())
        };
        match at_least {
            _ if self.has_stopped(old) => Some((died.from_us, Accuracy::About)),
            Some((at_us, _)) if has_followers(at_us) => at_least,
            // Without records of the leader, the bound would be its whole reign.
            _ if old.last.is_none() => at_least,
            Some(_) | None => Some((lived_us, Accuracy::AtMost)),
        }
    }

    /// The absence that ended a tenure.
    pub(crate) fn death(&self, tenure: &Tenure<'_>) -> Option<&Absence> {
        let to_us = match tenure.end {
            End::Restart(start) => self.index.at(start),
            End::Open => self.index.end_us,
            End::Fall(..) | End::Lost => return None,
        };
        let lane = tenure.lane?;
        let is_final =
            tenure.end != End::Open || self.index.is_away(lane) || self.has_stopped(tenure);
        let all = self.absences.of_lane(lane);
        let found = all[..all.partition_point(|it| it.to_us <= to_us)].last();
        found.filter(|it| is_final && it.to_us == to_us)
    }

    fn has_stopped(&self, tenure: &Tenure<'_>) -> bool {
        let stop = tenure.last_deed(&self.index, |event| *event == Event::Stopping);
        stop.is_some()
    }

    /// The record in which a node stood for election at the request of the old leader.
    pub(crate) fn takeover(&self, old: &Tenure<'_>) -> Option<usize> {
        let mut next = self.index.of_term(old.term.saturating_add(1));
        next.find(|it| {
            matches!(
                self.index.event(*it),
                Event::Role {
                    why: Reason::Transfer,
                    ..
                }
            )
        })
    }

    /// When the followers that went on to the next term last heard the old leader.
    fn last_heard(&self, old: &Tenure<'_>, gap: &Gap<'_>, to_us: i64) -> Option<i64> {
        let index = &self.index;
        let has_elected = |lane: usize| {
            gap.new.is_none_or(|new| {
                let is_vote = |it: usize| {
                    index.lane(it) == lane && matches!(index.event(it), Event::VoteGranted { .. })
                };
                new.lane == Some(lane) || index.of_term(new.term).any(is_vote)
            })
        };
        let measured = gap
            .losses
            .iter()
            .copied()
            .filter(|it| index.lasted(*it) > 0);
        let measured = measured.filter(|it| index.began(*it) <= to_us + CLOCK_TOLERANCE_US);
        let heard = measured.map(|it| (has_elected(index.lane(it)), index.began(it)));
        let (_, heard_us) = heard.max()?;
        // A leader that died without missing its majority had one until its last record.
        let lived_us = self.death(old).and(old.last).map(|place| index.at(place));
        Some(heard_us.max(lived_us.unwrap_or(heard_us)))
    }

    /// The start of the outage, if the records show no earlier leader.
    fn start_without_leader(&self, to_us: i64, is_over: bool) -> Option<(i64, Accuracy)> {
        let index = &self.index;
        if is_over && self.is_new_cluster() {
            return None;
        }
        let places = (0..index.story.entries.len()).filter(|place| {
            let event = index.event(*place);
            matches!(event, Event::Alive { .. } | Event::PreVotesAsked { .. })
        });
        let from_us = places.map(|place| index.began(place)).min();
        Some((
            from_us.filter(|from_us| *from_us <= to_us)?,
            Accuracy::AtLeast,
        ))
    }

    /// Whether the records begin with the first election of the cluster.
    pub(crate) fn is_new_cluster(&self) -> bool {
        let mut first_term = self.index.of_term(1).map(|place| self.index.event(place));
        first_term.any(|it| matches!(it, Event::VotesAsked { .. } | Event::VoteGranted { .. }))
    }

    /// Until when a node considered itself the leader.
    pub(super) fn end_of_reign(&self, tenure: &Tenure<'_>, next: Option<&Tenure<'_>>) -> i64 {
        let index = &self.index;
        if let End::Fall(place, _) = tenure.end {
            return index.at(place);
        }
        let death = self.death(tenure);
        if next.is_none() && !self.is_over(tenure)
            || death.is_none() && tenure.end == End::Open && tenure.last.is_some()
        {
            return index.end_us;
        }
        let outage = self.gap(Some(tenure), next).outage.map(|it| it.from_us);
        let latest_us = next.map_or(index.end_us, |next| next.from_us);
        let lived_us = tenure.last.map(|place| index.at(place));
        outage
            .unwrap_or(latest_us)
            .max(lived_us.unwrap_or(i64::MIN))
    }
}
