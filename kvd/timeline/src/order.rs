//! Puts the records of several nodes into one order.
//!
//! The clocks of machines differ, by milliseconds or by minutes. So causes are ordered before their
//! effects: n2 votes for n1 after n1 has asked, and n1 leads after a vote. Only records that do not
//! depend on each other are ordered by their clocks. A clock that is more than a second off is
//! corrected as a whole, see [`clock_offsets`].

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap, HashSet};
use std::mem::discriminant;

use crate::clocks::{CLOCK_TOLERANCE_US, clock_offsets, time};
use crate::parse::NodeRecords;
use crate::record::{Event, Record, Role};

/// What a cluster did, in order.
///
/// ```
/// # use kvd_timeline::{NodeRecords, Story};
/// # fn example(n1: NodeRecords, n2: NodeRecords) {
/// let story = Story::merge(vec![n1, n2]);
/// print!("{}", kvd_timeline::draw_text(&story, true));
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Story {
    /// The nodes, each with a lane in diagrams.
    pub lanes: Vec<Lane>,
    /// What happened; causes come before their effects.
    pub entries: Vec<Entry>,
    /// Notes for the reader about missing or corrected data.
    pub notes: Vec<String>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    /// Its name.
    pub node: String,
    /// Ranges of places in [`Story::entries`] in which the node was dead or cut off, as far as the
    /// records tell.
    pub silent: Vec<std::ops::Range<usize>>,
}

/// One record in its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Index of the node in [`Story::lanes`].
    pub lane: usize,
    /// Microseconds since 1970, with the clock of the node corrected if it is far off. Never before
    /// the causes of the entry.
    pub at_us: i64,
    /// What the node wrote.
    pub record: Record,
}

impl Story {
    /// Merges the records of several nodes.
    ///
    /// ```
    /// # use kvd_timeline::{NodeRecords, Story};
    /// # fn example(first: &[u8], second: &[u8]) {
    /// let story = Story::merge(vec![NodeRecords::parse("n1", first), NodeRecords::parse("n2", second)]);
    /// # }
    /// ```
    #[must_use]
    pub fn merge(nodes: Vec<NodeRecords>) -> Story {
        let offsets = clock_offsets(&nodes);
        let mut notes: Vec<String> = Vec::new();
        for (node, offset) in nodes.iter().zip(&offsets) {
            notes.extend(node.gaps.iter().cloned());
            if *offset != 0 {
                let way = if *offset < 0 { "ahead" } else { "behind" };
                let seconds = offset.unsigned_abs().div_ceil(1_000_000);
                notes.push(format!(
                    "the clock of {} is about {seconds} s {way}; corrected here",
                    node.node
                ));
            }
        }
        let entries = sort(&nodes, &offsets);
        let lane = |(place, node): (usize, &NodeRecords)| Lane {
            node: node.node.clone(),
            silent: silences(place, &node.node, &entries),
        };
        Story {
            lanes: nodes.iter().enumerate().map(lane).collect(),
            entries,
            notes,
        }
    }

    /// A story of records that are in order already, such as those of a simulation.
    #[must_use]
    pub fn in_order(records: Vec<Record>) -> Story {
        let nodes: BTreeSet<String> = records.iter().map(|record| record.node.clone()).collect();
        let nodes: Vec<String> = nodes.into_iter().collect();
        let entry = |record: Record| Entry {
            lane: nodes.partition_point(|node| *node < record.node),
            at_us: time(&record),
            record,
        };
        let entries: Vec<Entry> = records.into_iter().map(entry).collect();
        let lane = |(place, node): (usize, &String)| Lane {
            node: node.clone(),
            silent: silences(place, node, &entries),
        };
        Story {
            lanes: nodes.iter().enumerate().map(lane).collect(),
            entries,
            notes: Vec::new(),
        }
    }

    /// The story with only the entries for which `keep` returns true.
    #[must_use]
    pub fn filtered(mut self, mut keep: impl FnMut(&Entry) -> bool) -> Story {
        // How many entries are left before each place.
        let mut before = vec![0];
        let mut left = 0;
        self.entries.retain(|entry| {
            let is_kept = keep(entry);
            left += usize::from(is_kept);
            before.push(left);
            is_kept
        });
        for lane in &mut self.lanes {
            for silent in &mut lane.silent {
                *silent = before[silent.start]..before[silent.end];
            }
            lane.silent.retain(|silent| !silent.is_empty());
        }
        self
    }

    /// The story without the appends and commits of a steady cluster. After any other event, each
    /// node keeps only the first of each kind. The records that the course and the explanations
    /// need also stay: the last sign of life of each process, and the records of slow writes.
    #[must_use]
    pub fn condensed(self) -> Story {
        let mut needed = self.last_signs_of_life();
        needed.extend(self.telling_writes());
        let mut shown = HashSet::new();
        let mut places = 0..;
        self.filtered(|entry| {
            let event = &entry.record.event;
            let is_needed = places.next().is_some_and(|place| needed.contains(&place));
            if !event.is_routine() {
                shown.clear();
                return true;
            }
            let is_first = shown.insert((entry.lane, discriminant(event)));
            is_needed || is_first && !matches!(event, Event::Writes { .. })
        })
    }

    /// Places of the last record of each process.
    pub(crate) fn last_signs_of_life(&self) -> HashSet<usize> {
        let mut last = vec![None; self.lanes.len()];
        let mut found = HashSet::new();
        for (place, entry) in self.entries.iter().enumerate() {
            let event = &entry.record.event;
            if matches!(event, Event::Started { .. } | Event::Asked { .. }) {
                found.extend(last[entry.lane]);
            }
            last[entry.lane] = Some(place);
        }
        found.extend(last.into_iter().flatten());
        found
    }

    /// Whether a node was dead or cut off when the entry at this place happened.
    #[must_use]
    pub fn is_silent(&self, lane: usize, place: usize) -> bool {
        let mut silent = self.lanes[lane].silent.iter();
        silent.any(|range| range.contains(&place))
    }
}

/// A record by node and place.
type Place = (usize, usize);

/// Sorts by cause first and time second.
fn sort(nodes: &[NodeRecords], offsets: &[i64]) -> Vec<Entry> {
    let causes = Causes::of(nodes, offsets);
    let clock = |(lane, at): Place| time(&nodes[lane].records[at]) + offsets[lane];
    let mut effects: HashMap<Place, Vec<Place>> = HashMap::new();
    let mut waits: HashMap<Place, usize> = HashMap::new();
    for (lane, node) in nodes.iter().enumerate() {
        for (at, record) in node.records.iter().enumerate() {
            let own = at.checked_sub(1).map(|before| (lane, before));
            // A node asks for pre-votes repeatedly in one term, and the request for this answer may
            // be missing. A much later request is not its cause.
            let is_repeated = matches!(
                record.event,
                Event::PreVoteGranted { .. } | Event::VoteRefused { .. }
            );
            let is_much_later =
                |cause: Place| clock(cause) > clock((lane, at)) + CLOCK_TOLERANCE_US;
            let other = causes.of_record(&node.node, record);
            let other = other.filter(|it| it.0 != lane && !(is_repeated && is_much_later(*it)));
            for cause in own.into_iter().chain(other) {
                effects.entry(cause).or_default().push((lane, at));
                *waits.entry((lane, at)).or_default() += 1;
            }
        }
    }
    let mut ready = BinaryHeap::new();
    let mut not_before: HashMap<Place, i64> = HashMap::new();
    for (lane, node) in nodes.iter().enumerate() {
        if !node.records.is_empty() && !waits.contains_key(&(lane, 0)) {
            ready.push(Reverse((clock((lane, 0)), lane, 0)));
        }
    }
    let mut entries = Vec::new();
    let mut taken = vec![0; nodes.len()];
    loop {
        let Some(Reverse((at_us, lane, at))) = ready.pop().or_else(|| {
            // Contradictory records, such as from a restored disk, wait for each other. Then the
            // clock decides.
            let left = (0..nodes.len()).filter(|lane| taken[*lane] < nodes[*lane].records.len());
            let next = left.map(|lane| (clock((lane, taken[lane])), lane, taken[lane]));
            next.min().map(Reverse)
        }) else {
            return entries;
        };
        if at < taken[lane] {
            continue;
        }
        taken[lane] = at + 1;
        entries.push(Entry {
            lane,
            at_us,
            record: nodes[lane].records[at].clone(),
        });
        for effect in effects.remove(&(lane, at)).into_iter().flatten() {
            let earliest = not_before.entry(effect).or_insert(i64::MIN);
            *earliest = at_us.max(*earliest);
            if let Some(count) = waits.get_mut(&effect) {
                *count -= 1;
                if *count == 0 {
                    let at_us = clock(effect).max(*earliest);
                    ready.push(Reverse((at_us, effect.0, effect.1)));
                }
            }
        }
    }
}

/// The places of the records that other records depend on, by node and term.
#[derive(Default)]
struct Causes<'a> {
    pre_votes_asked: HashMap<(&'a str, u64), Place>,
    votes_asked: HashMap<(&'a str, u64), Place>,
    /// The first vote of another node, by corrected clocks.
    first_vote: HashMap<(&'a str, u64), (i64, Place)>,
    leads: HashMap<(&'a str, u64), Place>,
}

impl<'a> Causes<'a> {
    fn of(nodes: &'a [NodeRecords], offsets: &[i64]) -> Causes<'a> {
        let mut causes = Causes::default();
        for (lane, node) in nodes.iter().enumerate() {
            for (at, record) in node.records.iter().enumerate() {
                let (name, place) = (&node.node[..], (lane, at));
                if let Event::PreVotesAsked { term } = record.event {
                    causes.pre_votes_asked.entry((name, term)).or_insert(place);
                } else if let Event::VotesAsked { term } = record.event {
                    causes.votes_asked.entry((name, term)).or_insert(place);
                } else if let Event::VoteGranted { term, to } = &record.event {
                    let vote = (time(record) + offsets[lane], place);
                    let first = causes.first_vote.entry((to, *term)).or_insert(vote);
                    *first = vote.min(*first);
                } else if let Event::Role {
                    to: Role::Leader,
                    term,
                    ..
                } = record.event
                {
                    causes.leads.entry((name, term)).or_insert(place);
                }
            }
        }
        causes
    }

    /// The record of another node that must have come before this one.
    fn of_record(&self, node: &str, record: &Record) -> Option<Place> {
        let found = |places: &HashMap<(&str, u64), Place>, node: &str, term: u64| {
            places.get(&(node, term)).copied()
        };
        let event = &record.event;
        if let Event::PreVoteGranted { term, to } = event {
            found(&self.pre_votes_asked, to, *term)
        } else if let Event::VoteGranted { term, to } = event {
            found(&self.votes_asked, to, *term)
        } else if let Event::VoteRefused { term, to, .. } = event {
            found(&self.pre_votes_asked, to, *term).or_else(|| found(&self.votes_asked, to, *term))
        } else if let Event::Role {
            to: Role::Leader,
            term,
            ..
        } = event
        {
            self.first_vote.get(&(node, *term)).map(|(_, vote)| *vote)
        } else if let Event::Leader {
            term,
            leader: Some(leader),
        } = event
        {
            found(&self.leads, leader, *term)
        } else {
            None
        }
    }
}

/// Where a node was silent: between its last record and a start without a stop before it, and after
/// its last record if others have lost the link to it since.
fn silences(lane: usize, name: &str, entries: &[Entry]) -> Vec<std::ops::Range<usize>> {
    let mut silent = Vec::new();
    let mut last: Option<usize> = None;
    for (place, entry) in entries.iter().enumerate() {
        if entry.lane != lane {
            continue;
        }
        if let (Event::Started { .. }, Some(before)) = (&entry.record.event, last) {
            silent.push(before + 1..place);
        }
        last = Some(place);
    }
    let after = last.map_or(0, |last| last + 1);
    let is_lost =
        |entry: &Entry| matches!(&entry.record.event, Event::LinkDown { peer } if peer == name);
    let has_stopped =
        last.is_some_and(|last| matches!(entries[last].record.event, Event::Stopping));
    if last.is_none() || has_stopped || entries[after..].iter().any(is_lost) {
        silent.push(after..entries.len());
    }
    silent
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Reason;

    const SECOND: u64 = 1_000_000;

    fn node(name: &str, clock: u64, events: Vec<(u64, Event)>) -> NodeRecords {
        let record = |(n, (at, event)): (usize, (u64, Event))| Record {
            n: n as u64,
            t: clock + at,
            node: name.into(),
            boot: 1,
            event,
        };
        NodeRecords {
            node: name.into(),
            records: events.into_iter().enumerate().map(record).collect(),
            gaps: Vec::new(),
        }
    }

    fn lead(term: u64) -> Event {
        Event::Role {
            from: Role::Candidate,
            to: Role::Leader,
            term,
            why: Reason::ElectionWon,
            by: None,
        }
    }

    fn vote(term: u64, to: &str) -> Event {
        let to = to.to_owned();
        Event::VoteGranted { term, to }
    }

    fn names(story: &Story) -> Vec<String> {
        let entries = story.entries.iter();
        entries
            .map(|it| format!("{} {}", it.record.node, it.record.event))
            .collect()
    }

    /// n2's clock is 40 ms behind: by the clocks it votes before it is asked.
    #[test]
    fn cause_comes_before_its_effect_whatever_the_clocks_say() {
        let n1 = vec![(50_000, Event::VotesAsked { term: 2 }), (52_000, lead(2))];
        let n2 = vec![(11_000, vote(2, "n1"))];
        let n3 = vec![(51_000, vote(2, "n1"))];
        let nodes = [("n1", n1), ("n2", n2), ("n3", n3)];
        let story = Story::merge(nodes.map(|(name, events)| node(name, 0, events)).into());
        let order = names(&story);
        assert_eq!(order[0], "n1 asks for votes, term 2");
        assert_eq!(order[1], "n2 vote for n1, term 2");
        let times: Vec<i64> = story.entries.iter().map(|it| it.at_us).collect();
        assert!(times.is_sorted(), "{times:?}");
        assert!(story.notes.is_empty());
    }

    #[test]
    fn clock_that_is_minutes_off_is_corrected_and_named() {
        let commits = || (1..9).map(|index| (index * SECOND, Event::Committed { index }));
        let ahead = node("n2", 120 * SECOND, commits().take(5).collect());
        let story = Story::merge(vec![node("n1", 0, commits().collect()), ahead]);
        let expected = "the clock of n2 is about 120 s ahead; corrected here";
        assert_eq!(story.notes, [expected]);
        let order = names(&story);
        assert_eq!(
            order[..4],
            ["n1 commit 1", "n2 commit 1", "n1 commit 2", "n2 commit 2"]
        );
    }

    /// After the restore of an older disk, the records may show two leaders of one term.
    #[test]
    fn records_that_contradict_each_other_are_all_shown() {
        let crossed = |own: &str, other: &str| {
            let events = vec![(1, vote(2, other)), (2, Event::VotesAsked { term: 2 })];
            node(own, 0, events)
        };
        let story = Story::merge(vec![crossed("n1", "n2"), crossed("n2", "n1")]);
        assert_eq!(story.entries.len(), 4);
    }

    #[test]
    fn node_is_silent_until_it_starts_again() {
        let started = || Event::Started {
            version: "0.1.0".into(),
            last: 1,
        };
        let lost = Event::LinkDown { peer: "n1".into() };
        let n1 = vec![(1, started()), (9, started())];
        let n2 = vec![(5, lost), (12, Event::LinkUp { peer: "n1".into() })];
        let story = Story::merge(vec![node("n1", 0, n1), node("n2", 0, n2)]);
        let silent: Vec<bool> = (0..4).map(|place| story.is_silent(0, place)).collect();
        assert_eq!(silent, [false, true, false, false]);
        // A node whose records are left out was alive all the same.
        let others = story.filtered(|entry| entry.lane == 1);
        assert!(others.is_silent(0, 0) && !others.is_silent(0, 1));
    }
}
