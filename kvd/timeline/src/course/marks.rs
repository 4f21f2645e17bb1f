//! The marks of a course: absences, cuts, slow disks and removals.

use std::collections::BTreeMap;

use super::absence::LINK_TIMEOUT_US;
use super::outage::{Accuracy, Gap, MOMENT_US};
use super::{Facts, Mark, Trouble};
use crate::clocks::CLOCK_TOLERANCE_US;
use crate::record::{Event, Role};
use crate::why::Cause;
use crate::window::Presence;

/// Slow syncs with less time between them share a mark.
const SLOW_SYNCS_APART_US: i64 = 1_000_000;

/// A trouble of a node before it becomes a mark.
#[derive(Clone, Copy)]
struct Span {
    lane: usize,
    trouble: Trouble,
    from_us: i64,
    to_us: i64,
    accuracy: Option<Accuracy>,
}

impl Facts<'_> {
    pub(super) fn marks(&self) -> Vec<Mark> {
        let gaps = self.gaps();
        let cut_leaders: Vec<Span> = gaps.iter().filter_map(|gap| self.cut_leader(gap)).collect();
        let mut spans = Vec::new();
        for lane in self.index.lanes() {
            let troubles = self.troubles(lane, &cut_leaders).into_iter();
            spans.extend(troubles.filter_map(|it| self.while_member(it)));
            spans.extend(self.removals(lane));
        }
        spans.sort_by_key(|it| (it.from_us, it.lane));
        let marks = spans.into_iter().map(|it| Mark {
            lane: it.lane,
            trouble: it.trouble,
            from_us: it.from_us,
            to_us: it.to_us,
            whole: self.extent(it.from_us, it.to_us, it.accuracy),
        });
        marks.collect()
    }

    fn troubles(&self, lane: usize, cut_leaders: &[Span]) -> Vec<Span> {
        let absences = self.absences.of_lane(lane).iter().map(|it| Span {
            accuracy: it.accuracy,
            ..span(lane, it.trouble, it.from_us, it.to_us)
        });
        let mut cuts = self.cuts(lane);
        for cut in &mut cuts {
            cut.from_us = self.leader_lost_us(cut).unwrap_or(cut.from_us);
            cut.from_us = common_start(cut, cut_leaders);
        }
        cuts.extend(cut_leaders.iter().filter(|it| it.lane == lane));
        let slow = joined(self.slow_syncs(lane), SLOW_SYNCS_APART_US);
        absences.chain(slow).chain(joined(cuts, 0)).collect()
    }

    /// The part of a trouble in which its node was a member.
    fn while_member(&self, mut span: Span) -> Option<Span> {
        for outside in self.membership.outside(span.lane) {
            if (outside.from_us..outside.to_us).contains(&span.from_us) {
                // In older records, a node that seems to be added may have been a learner before.
                let is_added = outside.from_us > i64::MIN || self.is_new_cluster();
                span.from_us = outside.to_us;
                span.accuracy = Some(if is_added {
                    Accuracy::About
                } else {
                    Accuracy::AtLeast
                });
            } else if span.from_us < outside.from_us {
                span.to_us = span.to_us.min(outside.from_us);
            }
        }
        (span.from_us <= span.to_us).then_some(span)
    }

    fn removals(&self, lane: usize) -> impl Iterator<Item = Span> {
        let outside = self.membership.outside(lane).iter();
        let removed = outside.filter(|it| it.from_us > i64::MIN);
        let end_us = self.index.end_us;
        removed.map(move |it| span(lane, Trouble::Removed, it.from_us, it.to_us.min(end_us)))
    }

    /// When a follower last heard its leader, if that was at the start of a cut. This time is
    /// measured, while lost links date a cut only to within the link timeout.
    fn leader_lost_us(&self, cut: &Span) -> Option<i64> {
        let index = &self.index;
        let own = index.own(cut.lane);
        let earliest_us = cut.from_us - LINK_TIMEOUT_US;
        let later = own[own.partition_point(|it| index.at(*it) < earliest_us)..].iter();
        let during = later.copied().take_while(|it| index.at(*it) <= cut.to_us);
        let losses = during.filter(|it| matches!(index.event(*it), Event::LeaderUnheard { .. }));
        let mut starts = losses.map(|place| index.began(place));
        starts.find(|at_us| (earliest_us..=cut.from_us).contains(at_us))
    }

    fn slow_syncs(&self, lane: usize) -> Vec<Span> {
        let index = &self.index;
        let slow = index.own(lane).iter().copied().filter(|place| {
            matches!(
                index.event(*place),
                Event::SlowSync { .. } | Event::SlowDisk { .. }
            )
        });
        let slow = slow.map(|it| span(lane, Trouble::SlowDisk, index.began(it), index.at(it)));
        slow.collect()
    }

    /// The span from the moment a leader was cut off until it knows a leader again.
    fn cut_leader(&self, gap: &Gap<'_>) -> Option<Span> {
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
        Some(span(lane, Trouble::Cut, outage.from_us, to_us))
    }

    /// The times in which a node lacked links to more than half of the other nodes, although these
    /// ran.
    fn cuts(&self, lane: usize) -> Vec<Span> {
        let mut steps: Vec<(i64, bool)> = Vec::new();
        for (from_us, to_us) in self.broken_links(lane) {
            steps.extend([(from_us, true), (to_us, false)]);
        }
        steps.sort_unstable();
        let (mut broken, mut since_us, mut cuts) = (0, None, Vec::new());
        for (at_us, breaks) in steps {
            broken = if breaks { broken + 1 } else { broken - 1 };
            let lanes = self.index.lanes();
            let members = lanes.filter(|it| self.membership.is_member(*it, at_us));
            if broken > members.count().saturating_sub(1) / 2 {
                since_us.get_or_insert(at_us);
            } else if let Some(from_us) = since_us.take() {
                cuts.push(span(lane, Trouble::Cut, from_us, at_us));
            }
        }
        cuts
    }

    /// The times in which each link of a node was down while both ends ran and were members.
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
            let ran = |lane: usize| {
                self.absences.during(lane, from_us, lost_us).is_none()
                    && !self.may_have_ended(lane, lost_us)
                    && self
                        .membership
                        .is_member(lane, lost_us + CLOCK_TOLERANCE_US)
            };
            // A link that a newer one replaces at once does not count as broken.
            let is_broken = to_us - lost_us > MOMENT_US;
            (is_broken && ran(lane) && ran(index.lane_of(peer)?)).then_some((from_us, to_us))
        });
        broken.collect()
    }

    /// Whether the records of a node that was not asked end before this time.
    fn may_have_ended(&self, lane: usize, at_us: i64) -> bool {
        let index = &self.index;
        let last_us = index.own(lane).last().map(|place| index.at(*place));
        index.story.presence(lane) == Presence::NotAsked && last_us < Some(at_us)
    }
}

fn span(lane: usize, trouble: Trouble, from_us: i64, to_us: i64) -> Span {
    Span {
        lane,
        trouble,
        from_us,
        to_us,
        accuracy: Some(Accuracy::About),
    }
}

/// Lost links date a cut only to within the link timeout. If a leader was cut off within that time,
/// it is the same cut, and the leader has measured its start.
fn common_start(cut: &Span, cut_leaders: &[Span]) -> i64 {
    let is_same = |leader: &&Span| {
        (leader.from_us - cut.from_us).abs() <= LINK_TIMEOUT_US
            && leader.from_us < cut.to_us
            && cut.from_us < leader.to_us
    };
    let same = cut_leaders.iter().find(is_same);
    same.map_or(cut.from_us, |leader| leader.from_us)
}

/// Joins spans that overlap or are at most `apart_us` apart.
fn joined(mut spans: Vec<Span>, apart_us: i64) -> Vec<Span> {
    spans.sort_by_key(|span| span.from_us);
    spans.dedup_by(|next, kept| {
        let is_near = next.from_us <= kept.to_us + apart_us;
        if is_near {
            kept.to_us = kept.to_us.max(next.to_us);
        }
        is_near
    });
    spans
}
