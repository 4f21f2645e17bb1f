//! The story in one sentence.

use kvd_api::wording::agreeing;

use super::{Cause, Change};
use crate::course::outage::MOMENT_US;
use crate::course::{Course, Facts, Mark, Reign, Trouble};
use crate::order::Story;
use crate::words::{clause, length, list, moment};

/// The title of a picture, and the time of the incident that it names.
type Title = (String, Option<i64>);

impl Story {
    /// The title of a picture: the sentence for the main incident, or that nothing happened.
    #[must_use]
    pub fn headline(&self) -> String {
        Facts::of(self).title().0
    }

    /// When the incident of the title began.
    pub(crate) fn incident_us(&self) -> Option<i64> {
        Facts::of(self).title().1
    }
}

impl Facts<'_> {
    fn title(&self) -> Title {
        let weight = |change: &Change| {
            let lasted = change.outage.map(|it| it.to_us - it.from_us);
            (change.new.is_none(), lasted)
        };
        let (starts, incidents): (Vec<Change>, Vec<Change>) = (self.changes().into_iter())
            .partition(|change| change.new.is_some() && change.causes == [Cause::NewCluster]);
        if let Some(main) = incidents.into_iter().max_by_key(weight) {
            return (main.explanation.text, main.outage.map(|it| it.from_us));
        }
        let course = self.course();
        let Some(reign) = course.reigns.last().filter(|_| !self.is_window_empty()) else {
            return (self.without_reign(), None);
        };
        let weight = |it: &&Mark| (it.trouble != Trouble::Removed, it.to_us - it.from_us);
        // What was over before a new cluster had its first leader has delayed no write.
        let founded_us = starts
            .first()
            .and(course.reigns.first())
            .map(|it| it.from_us);
        let marks = course.marks.iter().filter(|it| Some(it.to_us) > founded_us);
        match (marks.max_by_key(weight), starts.first()) {
            (Some(mark), _) => (self.with_trouble(&course, mark, reign), Some(mark.from_us)),
            (None, Some(start)) => (start.explanation.text.clone(), None),
            (None, None) => (self.without_trouble(reign), None),
        }
    }

    /// A window in the future has no length.
    fn is_window_empty(&self) -> bool {
        let index = &self.index;
        let has_records = index.lanes().any(|lane| !index.own(lane).is_empty());
        index.from_us == index.to_us && has_records && index.story.shown().next().is_none()
    }

    /// The title for a window without a leader. It ignores the present state unless the window
    /// reaches the present.
    fn without_reign(&self) -> String {
        let index = &self.index;
        let is_empty = self.is_window_empty();
        if index.to_us == index.end_us && !is_empty {
            return self.present().text;
        }
        let tenure = self.tenures.iter().rfind(|it| it.from_us <= index.to_us);
        match tenure.filter(|it| it.lane.is_none() && !is_empty) {
            Some(tenure) => format!("{} led term {}", tenure.name, tenure.term),
            None if index.story.shown().next().is_some() => {
                "the records show no leader in this time".to_owned()
            }
            None => "the records show nothing of this time".to_owned(),
        }
    }

    fn without_trouble(&self, reign: &Reign) -> String {
        let index = &self.index;
        let led = format!("{} led term {}", index.name(reign.lane), reign.term);
        if reign.to_us < index.to_us {
            let end = moment(reign.to_us, index.to_us);
            return format!("{led} when the records ended at {end}");
        }
        if reign.from_us > index.from_us {
            let start = reign.whole.start(index.to_us).unwrap_or_default();
            return format!("{led} from {start}");
        }
        let lasted = length(reign.to_us - reign.from_us);
        let mut shown = index.story.shown();
        if shown.all(|(_, entry)| entry.record.event.is_routine()) {
            format!("nothing happened: {led} the whole time ({lasted})")
        } else {
            format!("{led} the whole time ({lasted})")
        }
    }

    fn with_trouble(&self, course: &Course, mark: &Mark, reign: &Reign) -> String {
        let is_same = |it: &&Mark| {
            let is_near = |one: i64, other: i64| (one - other).abs() <= MOMENT_US;
            (it.trouble, it.whole.accuracy) == (mark.trouble, mark.whole.accuracy)
                && is_near(it.whole.from_us, mark.whole.from_us)
                && is_near(it.whole.to_us, mark.whole.to_us)
        };
        let same = course.marks.iter().filter(is_same);
        let mut names: Vec<&str> = same.map(|it| self.index.name(it.lane)).collect();
        names.sort_unstable();
        names.dedup();
        let trouble = trouble(&names, mark, self.index.to_us);
        let (leader, middle_us) = (reign.lane, mark.from_us.midpoint(mark.to_us));
        let absence = self.absences.during(leader, middle_us, middle_us);
        let leader = self.index.name(leader);
        if absence.is_some_and(|it| it.trouble == Trouble::Pause) {
            format!("{trouble}; writes had to wait for the leader {leader}")
        } else {
            format!("{trouble}; {leader} kept leading term {}", reign.term)
        }
    }
}

/// What was wrong with the nodes that share a mark, and when.
fn trouble(names: &[&str], mark: &Mark, now_us: i64) -> String {
    let (all, when) = (list(names, "and"), mark.whole.in_words(now_us));
    let (one, several) = if mark.whole.is_over {
        ("was", "were")
    } else {
        ("has been", "have been")
    };
    let be = agreeing(names.len(), one, several);
    match mark.trouble {
        Trouble::Crash => format!("{all} crashed and {be} down {when}"),
        Trouble::Stop => format!("{all} {be} stopped {when}"),
        Trouble::Pause if mark.whole.is_over => format!("{all} did not run {when}"),
        Trouble::Pause => format!("{all} {be} paused {when}"),
        Trouble::Cut => format!("{all} {be} cut off {when}"),
        Trouble::SlowDisk if names.len() == 1 => format!("the disk of {all} {be} slow {when}"),
        Trouble::SlowDisk => format!("the disks of {all} {be} slow {when}"),
        Trouble::Silent => format!("{all} {be} silent {when}"),
        Trouble::Removed => {
            let removed = clause(names, "was removed", "were removed").unwrap_or_default();
            format!("{removed} at {}", moment(mark.whole.from_us, now_us))
        }
    }
}
