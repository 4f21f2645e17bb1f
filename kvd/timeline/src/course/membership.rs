//! When nodes were not members of the cluster.

use super::index::Index;
use crate::record::Event;

/// A time in which a node was not a member. `i64::MIN` means no start and `i64::MAX` no end. Only a
/// time that began with a removal has a start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outside {
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
}

/// Who was a member at which time.
pub(crate) struct Membership {
    /// The times outside of the cluster for each lane, in their order.
    outside: Vec<Vec<Outside>>,
    /// The voters of each configuration, and since when.
    voters: Vec<(i64, Vec<String>)>,
}

/// A configuration, and when the first node recorded it.
struct Configuration<'a> {
    entry: u64,
    at_us: i64,
    voters: &'a [String],
    learners: &'a [String],
}

impl Membership {
    pub(crate) fn of(index: &Index<'_>) -> Membership {
        let all = configurations(index);
        let lanes = index.lanes().map(|lane| outside(index, &all, lane));
        Membership {
            outside: lanes.collect(),
            voters: all
                .iter()
                .map(|it| (it.at_us, it.voters.to_vec()))
                .collect(),
        }
    }

    /// `None` if no node recorded the members before this time.
    pub(crate) fn voters_at(&self, at_us: i64) -> Option<&[String]> {
        let known = self
            .voters
            .partition_point(|(since_us, _)| *since_us <= at_us);
        self.voters[..known].last().map(|(_, voters)| &voters[..])
    }

    pub(crate) fn outside(&self, lane: usize) -> &[Outside] {
        &self.outside[lane]
    }

    pub(crate) fn is_member(&self, lane: usize, at_us: i64) -> bool {
        let mut outside = self.outside(lane).iter();
        !outside.any(|it| (it.from_us..it.to_us).contains(&at_us))
    }
}

/// The configurations that were not undone, the oldest first.
fn configurations<'a>(index: &Index<'a>) -> Vec<Configuration<'a>> {
    let mut all: Vec<Configuration<'a>> = Vec::new();
    let mut latest = vec![0; index.lanes().len()];
    for place in 0..index.story.entries.len() {
        let Event::Members {
            index: entry,
            voters,
            learners,
        } = index.event(place)
        else {
            continue;
        };
        // A node returns to an earlier configuration if the entry of a later one is replaced.
        let before = std::mem::replace(&mut latest[index.lane(place)], *entry);
        all.retain(|it| it.entry <= *entry || it.entry > before);
        if all.last().is_none_or(|last| last.entry < *entry) {
            all.push(Configuration {
                entry: *entry,
                at_us: index.at(place),
                voters,
                learners,
            });
        }
    }
    all
}

fn outside(index: &Index<'_>, all: &[Configuration<'_>], lane: usize) -> Vec<Outside> {
    let name = index.name(lane);
    let has = |names: &[String]| names.iter().any(|it| it == name);
    let Some(first) = all.first() else {
        return Vec::new();
    };
    // The configuration before the first one is not recorded. A node joins as a learner.
    let seen = [index.about(name).first(), index.own(lane).first()];
    let was_seen = (seen.into_iter().flatten()).any(|place| index.at(*place) < first.at_us);
    let was_voter = has(first.voters);
    let is_added_next = !has(first.learners) && all.iter().any(|it| has(it.learners));
    let was_member = was_voter || was_seen && !is_added_next;
    let mut left_us = (!was_member).then_some(i64::MIN);
    let mut found = Vec::new();
    for it in all {
        if has(it.voters) || has(it.learners) {
            let to_us = it.at_us;
            found.extend(left_us.take().map(|from_us| Outside { from_us, to_us }));
        } else {
            left_us.get_or_insert(it.at_us);
        }
    }
    // A node that no record names may be one whose addition is missing from the records.
    let (left_us, to_us) = (left_us.filter(|us| *us > i64::MIN), i64::MAX);
    found.extend(left_us.map(|from_us| Outside { from_us, to_us }));
    found
}
