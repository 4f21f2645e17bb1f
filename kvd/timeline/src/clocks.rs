//! Estimates the clock offsets of nodes from events that two nodes record at the same moment.

use std::collections::HashMap;

use crate::parse::NodeRecords;
use crate::record::{Event, Record};

/// Smaller offsets are not corrected, because records of entries are up to 100 ms late.
pub(crate) const CLOCK_TOLERANCE_US: i64 = 1_000_000;

/// For this long after its return, a node may record commits that the others recorded long before.
const CATCH_UP_US: i64 = 2_000_000;

/// The end of the year 9999. Later times cannot be printed.
pub(crate) const TIME_MAX_US: i64 = 253_402_300_799_000_000;

/// Something that several nodes record at about the same time.
#[derive(PartialEq, Eq, Hash)]
enum Moment<'a> {
    Commit(u64),
    /// The term and the candidate.
    Vote(u64, &'a str),
    /// The start of the last link between two nodes. The names are sorted.
    Link(&'a str, &'a str),
}

/// The time of a record by the clock of its node.
pub(crate) fn time(record: &Record) -> i64 {
    i64::try_from(record.t).map_or(TIME_MAX_US, |us| us.min(TIME_MAX_US))
}

/// The offset to add to the clock of each node. The node with the most records has the reference
/// clock.
pub(crate) fn clock_offsets(nodes: &[NodeRecords]) -> Vec<i64> {
    let reference = nodes.iter().max_by_key(|node| node.records.len());
    let right = reference.map(moments).unwrap_or_default();
    let offset = |node: &NodeRecords| {
        let own = moments(node);
        let both = own.iter().filter_map(|(it, at)| Some(right.get(it)? - at));
        let mut differences: Vec<i64> = both.collect();
        differences.sort_unstable();
        let is_far = differences.iter().all(|it| it.abs() > CLOCK_TOLERANCE_US);
        let median = differences.get(differences.len() / 2).copied();
        median.filter(|_| is_far).unwrap_or(0)
    };
    nodes.iter().map(offset).collect()
}

fn moments(node: &NodeRecords) -> HashMap<Moment<'_>, i64> {
    let mut moments = standing_links(node);
    let mut caught_up_at = i64::MIN;
    for record in &node.records {
        let (event, at) = (&record.event, time(record));
        let moment = if let Event::VotesAsked { term } = event {
            Moment::Vote(*term, &node.node)
        } else if let Event::VoteGranted { term, to } = event {
            Moment::Vote(*term, to)
        } else if let Event::Committed { index } = event
            && at >= caught_up_at
        {
            Moment::Commit(*index)
        } else {
            if may_be_behind(event) {
                caught_up_at = at + CATCH_UP_US;
            }
            continue;
        };
        moments.entry(moment).or_insert(at);
    }
    moments
}

fn standing_links(node: &NodeRecords) -> HashMap<Moment<'_>, i64> {
    let mut links = HashMap::new();
    for record in &node.records {
        if let Event::LinkUp { peer } = &record.event {
            links.insert(&peer[..], time(record));
        } else if let Event::LinkDown { peer } = &record.event {
            links.remove(&peer[..]);
        } else if let Event::Started { .. } = record.event {
            links.clear();
        }
    }
    let own = &node.node[..];
    let links = links.into_iter();
    links
        .map(|(peer, at)| (Moment::Link(own.min(peer), own.max(peer)), at))
        .collect()
}

/// Whether a node may have missed commits before this event.
fn may_be_behind(event: &Event) -> bool {
    matches!(
        event,
        Event::Started { .. } | Event::Paused { .. } | Event::Leader { .. } | Event::Role { .. }
    )
}
