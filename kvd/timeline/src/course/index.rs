//! Finds records by node and by term, so that no question needs a pass over the whole story.

use std::collections::HashMap;

use crate::order::Story;
use crate::record::Event;
use crate::window::Presence;

/// The entries of a story by node and by term. A place is an index into [`Story::entries`].
pub(crate) struct Index<'a> {
    pub(crate) story: &'a Story,
    /// The window.
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
    /// The end of the window, or the last record if that is later.
    pub(crate) end_us: i64,
    /// The records of each lane.
    own: Vec<Vec<usize>>,
    terms: HashMap<u64, Vec<usize>>,
    /// The records of each lane that name a term, each with that term. A node's term never
    /// decreases.
    own_terms: Vec<Vec<(u64, usize)>>,
    /// The records of other nodes about their contact with a node.
    about: HashMap<&'a str, Vec<usize>>,
}

impl<'a> Index<'a> {
    pub(crate) fn of(story: &'a Story) -> Index<'a> {
        let (from_us, to_us) = story.span();
        let mut index = Index {
            story,
            from_us,
            to_us,
            end_us: to_us,
            own: vec![Vec::new(); story.lanes.len()],
            terms: HashMap::new(),
            own_terms: vec![Vec::new(); story.lanes.len()],
            about: HashMap::new(),
        };
        for (place, entry) in story.entries.iter().enumerate() {
            let event = &entry.record.event;
            if matches!(event, Event::Asked { .. }) {
                continue;
            }
            index.end_us = index.end_us.max(entry.at_us);
            index.own[entry.lane].push(place);
            if let Some(term) = term_of(event) {
                index.terms.entry(term).or_default().push(place);
                index.own_terms[entry.lane].push((term, place));
            }
            for peer in peers_of(event) {
                index.about.entry(peer).or_default().push(place);
            }
        }
        index
    }

    pub(crate) fn event(&self, place: usize) -> &'a Event {
        &self.story.entries[place].record.event
    }

    pub(crate) fn at(&self, place: usize) -> i64 {
        self.story.entries[place].at_us
    }

    pub(crate) fn lane(&self, place: usize) -> usize {
        self.story.entries[place].lane
    }

    pub(crate) fn lanes(&self) -> std::ops::Range<usize> {
        0..self.own.len()
    }

    pub(crate) fn name(&self, lane: usize) -> &'a str {
        &self.story.lanes[lane].node
    }

    pub(crate) fn lane_of(&self, name: &str) -> Option<usize> {
        self.lanes().find(|lane| self.name(*lane) == name)
    }

    /// The start of the period that a record measures, such as a pause or a silence.
    pub(crate) fn began(&self, place: usize) -> i64 {
        self.at(place) - self.lasted(place)
    }

    /// The length of the period that a record measures, in microseconds.
    pub(crate) fn lasted(&self, place: usize) -> i64 {
        /// Thirty years. Sums of times must not overflow, whatever a record says.
        const MS_MAX: u64 = 1 << 40;
        let (Event::Paused { ms }
        | Event::LeaderUnheard { ms, .. }
        | Event::MajorityUnheard { ms, .. }
        | Event::Alive { ms, .. }
        | Event::SlowSync { ms }
        | Event::SlowDisk { ms }) = self.event(place)
        else {
            return 0;
        };
        (*ms).min(MS_MAX).cast_signed() * 1_000
    }

    /// The records of a node.
    pub(crate) fn own(&self, lane: usize) -> &[usize] {
        &self.own[lane]
    }

    /// The records of a node from a place on.
    pub(crate) fn own_from(&self, lane: usize, place: usize) -> &[usize] {
        let own = self.own(lane);
        &own[own.partition_point(|it| *it < place)..]
    }

    /// Elections, votes and changes of the leader in a term.
    pub(crate) fn of_term(&self, term: u64) -> impl DoubleEndedIterator<Item = usize> {
        self.terms.get(&term).into_iter().flatten().copied()
    }

    /// The last record of a node that belongs to an earlier term.
    pub(crate) fn last_before_term(&self, lane: usize, term: u64) -> Option<usize> {
        let own = &self.own_terms[lane];
        let earlier = &own[..own.partition_point(|(it, _)| *it < term)];
        earlier.last().map(|(_, place)| *place)
    }

    /// The records of other nodes about their contact with a node.
    pub(crate) fn about(&self, name: &str) -> &[usize] {
        self.about.get(name).map_or(&[], Vec::as_slice)
    }

    /// Whether the node did not answer the reader, or is known not to run.
    pub(crate) fn is_away(&self, lane: usize) -> bool {
        let presence = self.story.presence(lane);
        matches!(
            presence,
            Presence::Silent | Presence::Ended | Presence::Paused
        )
    }
}

fn term_of(event: &Event) -> Option<u64> {
    let (Event::Role { term, .. }
    | Event::Leader { term, .. }
    | Event::VotesAsked { term }
    | Event::VoteGranted { term, .. }
    | Event::LeaderUnheard { term, .. }) = event
    else {
        return None;
    };
    Some(*term)
}

fn peers_of(event: &Event) -> &[String] {
    if let Event::LinkUp { peer }
    | Event::LinkDown { peer }
    | Event::PeerStopped { peer }
    | Event::LeaderUnheard { leader: peer, .. } = event
    {
        std::slice::from_ref(peer)
    } else if let Event::MajorityUnheard { peers, .. } = event {
        peers
    } else {
        &[]
    }
}
