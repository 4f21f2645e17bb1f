//! When nodes did not run, or are not known to have run.

use super::Trouble;
use super::index::Index;
use super::outage::{Accuracy, MOMENT_US};
use crate::record::Event;
use crate::window::Presence;

/// A link times out this long after its last packet.
pub(crate) const LINK_TIMEOUT_US: i64 = 1_000_000;

/// A time in which a node was crashed, stopped, paused or silent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Absence {
    pub(crate) trouble: Trouble,
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
    /// How well `from_us` is known; `None` if it is not even a bound.
    pub(crate) accuracy: Option<Accuracy>,
    /// The record that shows it best.
    pub(crate) shown_by: Option<usize>,
}

/// The absences of each lane, in the order of time.
pub(crate) struct Absences(Vec<Vec<Absence>>);

impl Absences {
    pub(crate) fn of(index: &Index<'_>) -> Absences {
        Absences(index.lanes().map(|lane| of_lane(index, lane)).collect())
    }

    pub(crate) fn of_lane(&self, lane: usize) -> &[Absence] {
        &self.0[lane]
    }

    /// The absence of a node that covers most of the given time span.
    pub(crate) fn during(&self, lane: usize, from_us: i64, to_us: i64) -> Option<&Absence> {
        let all = self.of_lane(lane);
        let later = &all[all.partition_point(|it| it.to_us < from_us)..];
        let meeting = later.iter().take_while(|it| it.from_us <= to_us);
        meeting.max_by_key(|it| it.to_us.min(to_us) - it.from_us.max(from_us))
    }
}

fn of_lane(index: &Index<'_>, lane: usize) -> Vec<Absence> {
    let mut found = Vec::new();
    if index.own(lane).is_empty() {
        found = reported_stops(index, lane);
    }
    let (mut last, mut stop) = (None, None);
    for &place in index.own(lane) {
        let event = index.event(place);
        let (from_us, to_us) = (index.began(place), index.at(place));
        if let Event::Paused { .. } = event {
            found.push(Absence {
                trouble: Trouble::Pause,
                from_us,
                to_us,
                accuracy: Some(Accuracy::About),
                shown_by: Some(place),
            });
        } else if let Event::Stopping = event {
            stop = Some(place);
        } else if let Event::Started { .. } = event {
            let ended = Ending { lane, last, stop };
            found.extend(ended.until_start(index, place));
            stop = None;
        }
        last = Some(place);
    }
    found.extend(Ending { lane, last, stop }.until_end(index));
    found
}

/// The stops of a node without records that ended with a new link to it.
fn reported_stops(index: &Index<'_>, lane: usize) -> Vec<Absence> {
    let reports = index.about(index.name(lane));
    let parts = reports.split_inclusive(|place| is_link_up(index, *place));
    let stops = parts.filter_map(|part| {
        let linked = *part.last().filter(|place| is_link_up(index, **place))?;
        let stop = farewell(index, part)?;
        Some(Absence {
            trouble: Trouble::Stop,
            from_us: index.at(stop),
            to_us: index.at(linked),
            accuracy: Some(Accuracy::About),
            shown_by: Some(stop),
        })
    });
    stops.collect()
}

/// When an absence began, and how well that is known.
type Start = (i64, Option<Accuracy>);

/// The end of the records of a process.
struct Ending {
    lane: usize,
    /// Its last record.
    last: Option<usize>,
    /// The record of its stop request.
    stop: Option<usize>,
}

impl Ending {
    fn until_start(&self, index: &Index<'_>, start: usize) -> Option<Absence> {
        let to_us = index.at(start);
        let reports = self.reports(index, to_us + LINK_TIMEOUT_US);
        // If the node's own records begin here, the records of others may also cover earlier
        // absences.
        let is_earlier_link = |it: &usize| {
            self.last.is_none() && is_link_up(index, *it) && index.at(*it) + MOMENT_US < to_us
        };
        let linked = reports.iter().rposition(is_earlier_link);
        let reports = &reports[linked.map_or(0, |at| at + 1)..];
        let reports = without_next_process(index, reports, to_us);
        let (from_us, accuracy) = self.last_sign(index, &reports, to_us)?;
        let stop = self.stop.or_else(|| farewell(index, &reports));
        let trouble = match (stop, self.last) {
            (Some(_), _) => Trouble::Stop,
            (None, Some(_)) => Trouble::Crash,
            (None, None) => Trouble::Silent,
        };
        Some(Absence {
            trouble,
            from_us,
            to_us,
            accuracy,
            shown_by: stop.or(Some(start)),
        })
    }

    fn until_end(&self, index: &Index<'_>) -> Option<Absence> {
        let presence = index.story.presence(self.lane);
        let has_stopped = presence == Presence::NotAsked && self.stop.is_some();
        if !index.is_away(self.lane) && !has_stopped {
            return None;
        }
        let reports = self.reports(index, i64::MAX);
        // Links that came up again were lost in an earlier absence.
        let linked = reports.iter().rposition(|it| is_link_up(index, *it));
        let linked_us = linked.map(|at| index.at(reports[at]));
        let reports = &reports[linked.map_or(0, |at| at + 1)..];
        let stop = self.stop.or_else(|| farewell(index, reports));
        let trouble = match presence {
            _ if stop.is_some() => Trouble::Stop,
            Presence::Ended => Trouble::Crash,
            Presence::Paused => Trouble::Pause,
            Presence::Runs | Presence::Leads(_) | Presence::Silent | Presence::NotAsked => {
                Trouble::Silent
            }
        };
        let start = match (reports, linked_us) {
            // The other nodes have not noticed its absence yet.
            ([], Some(_)) => Some((index.end_us, None)),
            _ => self.last_sign(index, reports, index.end_us),
        };
        let (from_us, accuracy) = start.unwrap_or((linked_us.unwrap_or(index.from_us), None));
        Some(Absence {
            trouble,
            from_us: from_us.max(linked_us.unwrap_or(from_us)),
            to_us: index.end_us,
            accuracy,
            shown_by: stop.or(reports.first().copied()),
        })
    }

    /// What others recorded about the node after its last record.
    fn reports<'a>(&self, index: &'a Index<'_>, to_us: i64) -> &'a [usize] {
        let about = index.about(index.name(self.lane));
        let later = &about[about.partition_point(|place| Some(*place) < self.last)..];
        &later[..later.partition_point(|place| index.at(*place) <= to_us)]
    }

    /// When the process was last known to run. An idle node records little, so the others often
    /// know better.
    fn last_sign(&self, index: &Index<'_>, reports: &[usize], before_us: i64) -> Option<Start> {
        let latest = |time: &dyn Fn(usize) -> Option<i64>| {
            let times = reports.iter().filter_map(|place| time(*place));
            times.filter(|at_us| *at_us <= before_us).max()
        };
        let heard = latest(&|place| {
            let is_silence = matches!(index.event(place), Event::LeaderUnheard { .. });
            is_silence.then(|| index.began(place))
        });
        let stopped = farewell(index, reports).map(|place| index.at(place).min(before_us));
        let lost = reports.iter().find_map(|place| {
            let is_lost = matches!(index.event(*place), Event::LinkDown { .. });
            is_lost.then(|| link_failure(index, *place, before_us))
        });
        let unheard = latest(&|place| {
            let is_silence = matches!(index.event(place), Event::MajorityUnheard { .. });
            is_silence.then(|| index.began(place))
        });
        // A leader loses its majority when the last node of that majority goes, not the first.
        let unheard = unheard.map(|at_us| (at_us, Some(Accuracy::AtLeast)));
        let missed = match (lost, unheard) {
            (Some((lost_us, Some(Accuracy::About))), Some((unheard_us, _))) => {
                Some((lost_us.min(unheard_us), Some(Accuracy::About)))
            }
            _ => lost.into_iter().chain(unheard).min_by_key(|start| start.0),
        };
        let measured = stopped.or(heard).map(|us| (us, Some(Accuracy::About)));
        self.not_before_last_record(index, measured.or(missed))
    }

    /// The process ran at its last record. If the others lost it earlier, or never, it is unknown
    /// how much longer it ran.
    fn not_before_last_record(&self, index: &Index<'_>, reported: Option<Start>) -> Option<Start> {
        let Some(own_us) = self.last.map(|place| index.at(place)) else {
            return reported;
        };
        Some(match reported {
            _ if self.stop.is_some() => {
                let at_us = reported.map_or(own_us, |start| start.0.max(own_us));
                (at_us, Some(Accuracy::About))
            }
            Some((at_us, accuracy)) if own_us <= at_us + MOMENT_US => (at_us.max(own_us), accuracy),
            Some(_) | None => (own_us, Some(Accuracy::AtMost)),
        })
    }
}

/// Drops the reports about links to the next process, which started at this time.
fn without_next_process(index: &Index<'_>, reports: &[usize], start_us: i64) -> Vec<usize> {
    let is_new = |it: &usize| is_link_up(index, *it) && index.at(*it) + MOMENT_US >= start_us;
    let (old, new) = reports.split_at(reports.iter().position(is_new).unwrap_or(reports.len()));
    let silences = new.iter().filter(|place| {
        matches!(
            index.event(**place),
            Event::LeaderUnheard { .. } | Event::MajorityUnheard { .. }
        )
    });
    old.iter().chain(silences).copied().collect()
}

/// When a peer fell silent, by the record of the lost link. The peer was back at `back_us`.
fn link_failure(index: &Index<'_>, lost: usize, back_us: i64) -> Start {
    let (observer, from_us) = (index.lane(lost), index.at(lost) - LINK_TIMEOUT_US);
    let own = index.own(observer);
    let earlier = own[..own.partition_point(|it| *it < lost)].iter().rev();
    let mut recent = earlier.take_while(|place| index.at(**place) >= from_us);
    let is_long_pause = |place: &usize| {
        matches!(index.event(*place), Event::Paused { .. }) && index.began(*place) < from_us
    };
    let accuracy = if recent.any(is_long_pause) {
        // A node that resumes after a pause drops its links, whether its peers run or not.
        None
    } else if index.at(lost) + MOMENT_US >= back_us && back_us < index.end_us {
        // The next process replaced the link before it timed out.
        Some(Accuracy::AtMost)
    } else {
        Some(Accuracy::About)
    };
    (from_us, accuracy)
}

fn is_link_up(index: &Index<'_>, place: usize) -> bool {
    matches!(index.event(place), Event::LinkUp { .. })
}

/// The record in which another node noted that this one stopped.
fn farewell(index: &Index<'_>, reports: &[usize]) -> Option<usize> {
    let mut places = reports.iter().copied();
    places.find(|place| matches!(index.event(*place), Event::PeerStopped { .. }))
}
