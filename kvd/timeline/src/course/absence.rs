//! When nodes did not run, or are not known to have run.

use super::Trouble;
use super::index::Index;
use crate::record::Event;
use crate::window::Presence;

/// A link is given up this long after its last packet.
pub(crate) const LINK_TIMEOUT_US: i64 = 1_000_000;

/// A time in which a node was crashed, stopped, paused or silent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Absence {
    pub(crate) trouble: Trouble,
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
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

    /// The absence of a node that covers most of a time.
    pub(crate) fn during(&self, lane: usize, from_us: i64, to_us: i64) -> Option<&Absence> {
        let all = self.of_lane(lane);
        let later = &all[all.partition_point(|it| it.to_us < from_us)..];
        let meeting = later.iter().take_while(|it| it.from_us <= to_us);
        meeting.max_by_key(|it| it.to_us.min(to_us) - it.from_us.max(from_us))
    }
}

fn of_lane(index: &Index<'_>, lane: usize) -> Vec<Absence> {
    let mut found = Vec::new();
    let (mut last, mut stop) = (None, None);
    for &place in index.own(lane) {
        let event = index.event(place);
        let (from_us, to_us) = (index.began(place), index.at(place));
        if let Event::Paused { .. } = event {
            found.push(Absence {
                trouble: Trouble::Pause,
                from_us,
                to_us,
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

/// The end of the records of a process.
struct Ending {
    lane: usize,
    /// Its last record.
    last: Option<usize>,
    /// Where it was told to stop.
    stop: Option<usize>,
}

impl Ending {
    fn until_start(&self, index: &Index<'_>, start: usize) -> Option<Absence> {
        let to_us = index.at(start);
        let reports = self.reports(index, to_us + LINK_TIMEOUT_US);
        let from_us = self.last_sign(index, reports, to_us)?;
        let stop = self.stop.or_else(|| farewell(index, reports));
        let trouble = match (stop, self.last) {
            (Some(_), _) => Trouble::Stop,
            (None, Some(_)) => Trouble::Crash,
            (None, None) => Trouble::Silent,
        };
        Some(Absence {
            trouble,
            from_us,
            to_us,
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
        let is_up = |place: &usize| matches!(index.event(*place), Event::LinkUp { .. });
        let linked = reports.iter().rposition(is_up);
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
        let from_us = match (reports, linked_us) {
            // The others have not missed it yet.
            ([], Some(_)) => Some(index.end_us),
            _ => self.last_sign(index, reports, index.end_us).max(linked_us),
        };
        Some(Absence {
            trouble,
            from_us: from_us.unwrap_or(index.from_us),
            to_us: index.end_us,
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
    fn last_sign(&self, index: &Index<'_>, reports: &[usize], before_us: i64) -> Option<i64> {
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
            is_lost.then(|| index.at(*place) - LINK_TIMEOUT_US)
        });
        let unheard = latest(&|place| {
            let is_silence = matches!(index.event(place), Event::MajorityUnheard { .. });
            is_silence.then(|| index.began(place))
        });
        // A leader misses its majority when the last node of it has gone, and not the first.
        let missed = [lost, unheard].into_iter().flatten().min();
        let own = self.last.map(|place| index.at(place));
        stopped.or(heard).or(missed).max(own)
    }
}

/// Where another node recorded that this one stopped.
fn farewell(index: &Index<'_>, reports: &[usize]) -> Option<usize> {
    let mut places = reports.iter().copied();
    places.find(|place| matches!(index.event(*place), Event::PeerStopped { .. }))
}
