//! Who led which term, and what that leader recorded until its reign ended.

use std::collections::BTreeMap;

use super::index::Index;
use crate::record::{Event, Reason, Role};
use crate::window::Presence;

/// The leadership of one node in one term.
#[derive(Debug)]
pub(crate) struct Tenure<'a> {
    pub(crate) term: u64,
    pub(crate) name: &'a str,
    /// `None` if the node was not asked for its records.
    pub(crate) lane: Option<usize>,
    /// The first record that shows it.
    pub(crate) shown_by: Option<usize>,
    /// Whether `shown_by` is its election. Otherwise it began before the records.
    pub(crate) is_elected: bool,
    pub(crate) from_us: i64,
    /// Whether it began at `from_us`. Otherwise it may have begun earlier.
    pub(crate) is_dated: bool,
    /// The leader's records in this tenure, without routine events.
    pub(crate) deeds: Vec<usize>,
    /// The leader's last record in this tenure.
    pub(crate) last: Option<usize>,
    pub(crate) end: End,
}

/// How a tenure ends in the records of its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The leader stepped down at this record.
    Fall(usize, Reason),
    /// The leader's next process started at this record.
    Restart(usize),
    /// Its records end, or it has none.
    Open,
    /// The leader's records continue, but the end of the tenure is missing from them.
    Lost,
}

impl<'a> Tenure<'a> {
    fn new(index: &Index<'a>, term: u64, name: &'a str, shown_by: Option<usize>) -> Tenure<'a> {
        Tenure {
            term,
            name,
            lane: index.lane_of(name),
            shown_by,
            is_elected: false,
            from_us: shown_by.map_or(index.from_us, |place| index.began(place)),
            is_dated: false,
            deeds: Vec::new(),
            last: None,
            end: End::Open,
        }
    }

    /// The leader's last record of a kind.
    pub(crate) fn last_deed(&self, index: &Index<'_>, is: fn(&Event) -> bool) -> Option<usize> {
        let mut deeds = self.deeds.iter().copied();
        deeds.rfind(|place| is(index.event(*place)))
    }

    /// The record in which the leader lost contact with its majority, unless it regained it.
    pub(crate) fn isolation(&self, index: &Index<'_>) -> Option<usize> {
        let last = self.last_deed(index, |event| {
            matches!(event, Event::MajorityUnheard { .. } | Event::MajorityHeard)
        });
        last.filter(|place| *index.event(*place) != Event::MajorityHeard)
    }

    /// Determines when the tenure began.
    fn date(&mut self, index: &Index<'_>, is_first: bool) {
        let Some(first) = self.shown_by else {
            return;
        };
        let is_vote = |place: usize| matches!(index.event(place), Event::VoteGranted { to, .. } if to == self.name);
        let has_votes = index.of_term(self.term).any(is_vote);
        let event = index.event(first);
        self.is_elected = matches!(
            event,
            Event::Role {
                to: Role::Leader,
                ..
            }
        ) || has_votes && matches!(event, Event::Leader { .. });
        // Only the leader itself knows for how long it has led.
        let knows = matches!(event, Event::Alive { .. }) && Some(index.lane(first)) == self.lane;
        self.is_dated |= self.is_elected || knows;
        if is_first && !self.is_dated && !has_candidate_before(index, self.from_us) {
            self.from_us = self.from_us.min(index.from_us);
        }
    }

    /// Reads the records of the leader until the tenure ends.
    fn follow(&mut self, index: &Index<'_>) {
        let Some(lane) = self.lane else {
            return;
        };
        for &place in index.own_from(lane, self.first_place(index, lane)) {
            if let Some(end) = self.end_at(index, place) {
                self.end = end;
                return;
            }
            self.last = Some(place);
            let event = index.event(place);
            if !event.is_routine() {
                self.deeds.push(place);
            } else if matches!(event, Event::Alive { .. }) && !self.is_dated {
                (self.from_us, self.is_dated) = (index.began(place), true);
            }
        }
    }

    /// The place where the tenure begins in the records of its leader. The election may be missing
    /// there, so the search uses terms: unlike clocks, they are the same on all nodes.
    fn first_place(&self, index: &Index<'_>, lane: usize) -> usize {
        let own = index
            .of_term(self.term)
            .filter(|it| index.lane(*it) == lane);
        let mut roles = own.filter(|place| {
            matches!(
                index.event(*place),
                Event::Role {
                    to: Role::Candidate | Role::Leader,
                    ..
                }
            )
        });
        let earlier = || {
            index
                .last_before_term(lane, self.term)
                .map(|place| place + 1)
        };
        match roles.next_back() {
            Some(role)
                if matches!(
                    index.event(role),
                    Event::Role {
                        to: Role::Leader,
                        ..
                    }
                ) =>
            {
                role
            }
            Some(candidacy) => candidacy + 1,
            None if !self.is_elected => earlier().unwrap_or(0),
            // A power cut erased the record of its candidacy, and all records up to its next start.
            None => {
                let mut later = index.own_from(lane, earlier().unwrap_or(0)).iter().copied();
                let next = later.find(|it| {
                    matches!(index.event(*it), Event::Started { .. } | Event::Role { .. })
                });
                next.unwrap_or(usize::MAX)
            }
        }
    }

    fn end_at(&self, index: &Index<'_>, place: usize) -> Option<End> {
        let event = index.event(place);
        if let Event::Role {
            from,
            to,
            why,
            term,
            ..
        } = event
        {
            match (from, to) {
                (Role::Leader, _) => Some(End::Fall(place, *why)),
                (_, Role::Leader) if *term == self.term => None,
                _ => Some(End::Lost),
            }
        } else if let Event::Started { .. } = event {
            Some(End::Restart(place))
        } else {
            None
        }
    }
}

/// All tenures of which the story knows, by term.
pub(crate) fn tenures<'a>(index: &Index<'a>) -> Vec<Tenure<'a>> {
    let mut first: BTreeMap<(u64, &str), Option<usize>> = BTreeMap::new();
    for place in 0..index.story.entries.len() {
        if let Some(led) = leader_in(index, place) {
            first.entry(led).or_insert(Some(place));
        }
    }
    for lane in index.lanes() {
        let name = index.name(lane);
        if let Some((term, place)) = first_fall(index, lane)
            && !first.range(..=(term, name)).any(|(led, _)| led.1 == name)
        {
            // It was elected before the first record, and so before every other leader in the
            // records.
            let lowest = first.keys().next().map(|(it, _)| it.saturating_sub(1));
            first.insert((lowest.map_or(term, |it| it.min(term)), name), Some(place));
        }
        if let Presence::Leads(term) = index.story.presence(lane) {
            first.entry((term, name)).or_insert(None);
        }
    }
    let mut tenures: Vec<Tenure<'a>> = Vec::new();
    for ((term, name), shown_by) in first {
        let mut tenure = Tenure::new(index, term, name, shown_by);
        if shown_by.is_none() && !tenures.is_empty() {
            // It was elected after the records were read.
            tenure.from_us = index.end_us;
        }
        tenure.date(index, tenures.is_empty());
        tenure.follow(index);
        tenures.push(tenure);
    }
    tenures
}

/// The term and the leader that a record names.
fn leader_in<'a>(index: &Index<'a>, place: usize) -> Option<(u64, &'a str)> {
    let event = index.event(place);
    if let Event::Role {
        to: Role::Leader,
        term,
        ..
    } = event
    {
        Some((*term, index.name(index.lane(place))))
    } else if let Event::Leader {
        term,
        leader: Some(leader),
    }
    | Event::Alive {
        term,
        leader: Some(leader),
        ..
    }
    | Event::LeaderUnheard { term, leader, .. } = event
    {
        Some((*term, leader))
    } else {
        None
    }
}

/// The term that a node led and the record of its step-down, if that is its first change of role.
/// Older releases record nothing else about a reign that began before their records.
fn first_fall(index: &Index<'_>, lane: usize) -> Option<(u64, usize)> {
    let mut own = index.own(lane).iter().copied();
    let place = own.find(|place| matches!(index.event(*place), Event::Role { .. }))?;
    let Event::Role {
        from: Role::Leader,
        term,
        why,
        ..
    } = index.event(place)
    else {
        return None;
    };
    let is_next_term = *why == Reason::HigherTerm;
    Some((term.saturating_sub(u64::from(is_next_term)), place))
}

/// Whether a node stood for election in the window before this time. Then it is not
/// certain that the first known leader led from the start of the window.
fn has_candidate_before(index: &Index<'_>, at_us: i64) -> bool {
    let mut earlier = index.story.shown().take_while(|(_, it)| it.at_us < at_us);
    earlier.any(|(_, it)| matches!(it.record.event, Event::VotesAsked { .. }))
}
