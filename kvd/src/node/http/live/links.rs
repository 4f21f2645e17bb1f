//! Links that were down while both of their ends ran and reached other members.

use std::collections::BTreeMap;

use kvd_timeline::{Course, Event, Story, Trouble};

use super::missing::Missing;
use super::stretch::Stretch;

/// A node that has started or woken up may need this long to link again.
const LINKING_US: i64 = 2_000_000;

/// A time in which a node had no link to another one.
pub(super) struct LostLink<'a> {
    pub(super) node: &'a str,
    pub(super) peer: &'a str,
    pub(super) stretch: Stretch,
}

/// The lost links that no mark of the course explains. `missing` has an item for each lane.
pub(super) fn lost_links<'a>(
    story: &'a Story,
    course: &Course,
    missing: &[Missing],
) -> Vec<LostLink<'a>> {
    let window = Stretch::new(course.from_us, course.to_us);
    let mut lost = Vec::new();
    for ((lane, peer), stretch) in times_down(story, course.to_us) {
        let marks = course
            .marks
            .iter()
            .filter(|mark| mark.trouble != Trouble::SlowDisk && [lane, peer].contains(&mark.lane));
        let explained = marks.map(|mark| Stretch::new(mark.from_us, mark.to_us));
        let explained = explained.chain(missing[lane].for_certain());
        let parts = stretch.within(window).without(explained, LINKING_US);
        lost.extend(parts.into_iter().map(|stretch| LostLink {
            node: &story.lanes[lane].node,
            peer: &story.lanes[peer].node,
            stretch,
        }));
    }
    lost
}

/// When the link from one lane to another was down, by the records of the first.
fn times_down(story: &Story, now_us: i64) -> Vec<((usize, usize), Stretch)> {
    let lane_of = |name: &str| story.lanes.iter().position(|lane| lane.node == name);
    let mut down = BTreeMap::new();
    let mut times = Vec::new();
    for entry in &story.entries {
        let event = &entry.record.event;
        let (Event::LinkDown { peer } | Event::LinkUp { peer }) = event else {
            continue;
        };
        let Some(link) = lane_of(peer).map(|peer| (entry.lane, peer)) else {
            continue;
        };
        if let Event::LinkDown { .. } = event {
            down.entry(link).or_insert(entry.at_us);
        } else if let Some(from_us) = down.remove(&link) {
            times.push((link, Stretch::new(from_us, entry.at_us)));
        }
    }
    let open = down.into_iter();
    times.extend(open.map(|(link, from_us)| (link, Stretch::new(from_us, now_us))));
    times
}
