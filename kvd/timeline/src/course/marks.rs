//! The marks of a course: absences, cuts and slow disks.

use std::collections::BTreeMap;

use super::absence::LINK_TIMEOUT_US;
use super::outage::{Gap, MOMENT_US};
use super::{Facts, Mark, Trouble};
use crate::record::{Event, Role};
use crate::why::Cause;

/// Slow syncs with less time between them share a mark.
const SLOW_SYNCS_APART_US: i64 = 1_000_000;

impl Facts<'_> {
    pub(super) fn marks(&self) -> Vec<Mark> {
        let gaps = self.gaps();
        let cut_leaders: Vec<Mark> = gaps.iter().filter_map(|gap| self.cut_leader(gap)).collect();
        let mut marks = Vec::new();
        for lane in self.index.lanes() {
            let absences = self.absences.of_lane(lane).iter();
            marks.extend(absences.map(|it| mark(lane, it.trouble, it.from_us, it.to_us)));
            marks.extend(joined(self.slow_syncs(lane), SLOW_SYNCS_APART_US));
            let mut cuts = self.cuts(lane);
            for cut in &mut cuts {
                cut.from_us = common_start(cut, &cut_leaders);
            }
            cuts.extend(cut_leaders.iter().filter(|it| it.lane == lane));
            marks.extend(joined(cuts, 0));
        }
        marks.sort_by_key(|it| (it.from_us, it.lane));
        marks
    }

    fn slow_syncs(&self, lane: usize) -> Vec<Mark> {
        let index = &self.index;
        let slow = index.own(lane).iter().copied().filter(|place| {
            matches!(
                index.event(*place),
                Event::SlowSync { .. } | Event::SlowDisk { .. }
            )
        });
        let slow = slow.map(|it| mark(lane, Trouble::SlowDisk, index.began(it), index.at(it)));
        slow.collect()
    }

    /// From the moment at which a leader was cut off until it has a leader again.
    fn cut_leader(&self, gap: &Gap<'_>) -> Option<Mark> {
        let index = &self.index;
        let (old, outage) = (gap.old?, gap.outage?);
        let (lane, last) = (old.lane?, old.last?);
        if self.finding(gap).causes != [Cause::Cut] {
            return None;
        }
        let mut later = index.own_from(lane, last + 1).iter().copied();
        let back = later.find(|place| {
            matches!(
                index.event(*place),
                Event::Leader {
                    leader: Some(_),
                    ..
                } | Event::Role {
                    to: Role::Leader,
                    ..
                } | Event::Started { .. }
            )
        });
        let to_us = back.map_or(index.end_us, |place| index.at(place));
        let absence = self.absences.during(lane, index.at(last), to_us);
        let ended = absence.filter(|it| it.trouble != Trouble::Pause);
        let to_us = ended.map_or(to_us, |it| it.from_us).max(outage.from_us);
        Some(mark(lane, Trouble::Cut, outage.from_us, to_us))
    }

    /// The times in which a node lacked links to more than half of the others, which ran.
    fn cuts(&self, lane: usize) -> Vec<Mark> {
        let mut steps: Vec<(i64, bool)> = Vec::new();
        for (from_us, to_us) in self.broken_links(lane) {
            steps.extend([(from_us, true), (to_us, false)]);
        }
        steps.sort_unstable();
        let needed = self.index.lanes().len().saturating_sub(1) / 2 + 1;
        let (mut broken, mut since_us, mut cuts) = (0, 0, Vec::new());
        for (at_us, breaks) in steps {
            if breaks {
                broken += 1;
                if broken == needed {
                    since_us = at_us;
                }
            } else {
                if broken == needed {
                    cuts.push(mark(lane, Trouble::Cut, since_us, at_us));
                }
                broken -= 1;
            }
        }
        cuts
    }

    /// From when to when each link of a node was down while both of its ends ran.
    fn broken_links(&self, lane: usize) -> Vec<(i64, i64)> {
        let index = &self.index;
        let mut down: BTreeMap<&str, i64> = BTreeMap::new();
        let mut spans = Vec::new();
        let mut last_us = 0;
        for &place in index.own(lane) {
            let (event, at_us) = (index.event(place), index.at(place));
            if let Event::LinkDown { peer } = event {
                down.entry(peer).or_insert(at_us);
            } else if let Event::LinkUp { peer } = event {
                spans.extend(down.remove_entry(&peer[..]).map(|link| (link, at_us)));
            } else if let Event::Started { .. } = event {
                spans.extend(
                    std::mem::take(&mut down)
                        .into_iter()
                        .map(|link| (link, last_us)),
                );
            }
            last_us = at_us;
        }
        let end_us = if index.is_away(lane) {
            last_us
        } else {
            index.end_us
        };
        spans.extend(down.into_iter().map(|link| (link, end_us)));
        let broken = spans.into_iter().filter_map(|((peer, lost_us), to_us)| {
            let from_us = lost_us - LINK_TIMEOUT_US;
            let ran = |lane: usize| self.absences.during(lane, from_us, lost_us).is_none();
            // A link that a newer one replaces is down for no time.
            let is_broken = to_us - lost_us > MOMENT_US;
            (is_broken && ran(lane) && ran(index.lane_of(peer)?)).then_some((from_us, to_us))
        });
        broken.collect()
    }
}

fn mark(lane: usize, trouble: Trouble, from_us: i64, to_us: i64) -> Mark {
    Mark {
        lane,
        trouble,
        from_us,
        to_us,
    }
}

/// Lost links date a cut only to about their timeout. If a leader was cut off within that time, it
/// was the same cut, and the leader has measured it.
fn common_start(cut: &Mark, cut_leaders: &[Mark]) -> i64 {
    let is_same = |leader: &&Mark| {
        (leader.from_us - cut.from_us).abs() <= LINK_TIMEOUT_US
            && leader.from_us < cut.to_us
            && cut.from_us < leader.to_us
    };
    let same = cut_leaders.iter().find(is_same);
    same.map_or(cut.from_us, |leader| leader.from_us)
}

/// Joins marks that overlap or are at most `apart_us` apart.
fn joined(mut marks: Vec<Mark>, apart_us: i64) -> Vec<Mark> {
    marks.sort_by_key(|mark| mark.from_us);
    marks.dedup_by(|next, kept| {
        let is_near = next.from_us <= kept.to_us + apart_us;
        if is_near {
            kept.to_us = kept.to_us.max(next.to_us);
        }
        is_near
    });
    marks
}
