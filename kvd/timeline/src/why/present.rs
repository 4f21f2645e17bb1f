//! The state at the end of a story, and the story in one sentence.

use super::{Cause, Change, Explanation};
use crate::course::outage::{Accuracy, Gap};
use crate::course::tenure::Tenure;
use crate::course::{Facts, Mark, Trouble};
use crate::order::Story;
use crate::window::Presence;
use crate::words::{clause, length, moment};

impl Story {
    /// The state at the end: who leads and since when, or since when nobody does and why.
    #[must_use]
    pub fn present(&self) -> Explanation {
        Facts::of(self).present()
    }

    /// The title of a picture: the sentence for the main incident, or that nothing happened.
    #[must_use]
    pub fn headline(&self) -> String {
        Facts::of(self).headline()
    }
}

impl Facts<'_> {
    pub(super) fn present(&self) -> Explanation {
        let open = self.gaps().pop().filter(|gap| gap.new.is_none());
        match (open, self.tenures.last()) {
            (Some(gap), _) if gap.old.is_some() || gap.outage.is_some() => {
                self.change(&gap).explanation
            }
            (None, Some(last)) => self.explanation(self.with_leader(last), Vec::new()),
            (Some(_), _) | (None, None) => {
                let away = self.away().map(|away| format!("; {away}"));
                let text = format!("the records show no leader{}", away.unwrap_or_default());
                self.explanation(text, Vec::new())
            }
        }
    }

    fn with_leader(&self, tenure: &Tenure<'_>) -> String {
        let index = &self.index;
        let (name, term) = (tenure.name, tenure.term);
        let is_asked =
            |lane| !index.is_away(lane) && index.story.presence(lane) != Presence::NotAsked;
        if !index.lanes().any(is_asked) {
            let last = index
                .lanes()
                .filter_map(|lane| index.own(lane).last())
                .max();
            let time = moment(last.map_or(index.end_us, |it| index.at(*it)), index.end_us);
            return format!("{name} led term {term} when the records ended at {time}");
        }
        let since = moment(tenure.from_us, index.end_us);
        let earlier = if tenure.is_dated { "" } else { " or earlier" };
        let away = self.away().map(|away| format!("; {away}"));
        let away = away.unwrap_or_default();
        format!("{name} leads term {term} since {since}{earlier}{away}")
    }

    /// The sentence for an outage that is not over.
    pub(super) fn without_leader(&self, gap: &Gap<'_>, cause: &str) -> String {
        let since = gap.outage.map(|outage| {
            let time = moment(outage.from_us, self.index.end_us);
            match gap.accuracy {
                Accuracy::About => format!(" since {time}"),
                Accuracy::AtLeast => format!(" since {time} or earlier"),
                Accuracy::AtMost => format!(" since {time} or later"),
            }
        });
        let since = since.unwrap_or_default();
        match self.away() {
            Some(away) if gap.old.is_none() => format!("no leader{since}: {away}"),
            Some(away) => format!("no leader{since}: {away}; {cause}"),
            None => format!("no leader{since}: {cause}"),
        }
    }

    /// The nodes that do not answer.
    fn away(&self) -> Option<String> {
        let lanes = self.index.lanes().filter(|lane| self.index.is_away(*lane));
        let names: Vec<&str> = lanes.map(|lane| self.index.name(lane)).collect();
        clause(&names, "does not answer", "do not answer")
    }

    fn headline(&self) -> String {
        let weight = |change: &Change| {
            let lasted = change.outage.map(|it| it.to_us - it.from_us);
            (change.new.is_none(), lasted)
        };
        let (starts, incidents): (Vec<Change>, Vec<Change>) = (self.changes().into_iter())
            .partition(|change| change.new.is_some() && change.causes == [Cause::NewCluster]);
        if let Some(main) = incidents.into_iter().max_by_key(weight) {
            return main.explanation.text;
        }
        let course = self.course();
        let Some(reign) = course.reigns.last() else {
            return self.present().text;
        };
        let (name, term) = (self.index.name(reign.lane), reign.term);
        let longest = course.marks.iter().max_by_key(|it| it.to_us - it.from_us);
        match (longest, starts.into_iter().next()) {
            (Some(mark), _) => format!("{}; {name} kept leading term {term}", self.trouble(mark)),
            (None, Some(start)) => start.explanation.text,
            (None, None) => {
                let lasted = length(reign.to_us - reign.from_us);
                format!("nothing happened: {name} led term {term} the whole time ({lasted})")
            }
        }
    }

    fn trouble(&self, mark: &Mark) -> String {
        let name = self.index.name(mark.lane);
        let what = match mark.trouble {
            Trouble::Crash => format!("{name} crashed and was down"),
            Trouble::Stop => format!("{name} was stopped"),
            Trouble::Pause => format!("{name} did not run"),
            Trouble::Cut => format!("{name} was cut off"),
            Trouble::SlowDisk => format!("the disk of {name} was slow"),
            Trouble::Silent => format!("{name} was silent"),
        };
        let from = moment(mark.from_us, self.index.to_us);
        format!(
            "{what} for {} from {from}",
            length(mark.to_us - mark.from_us)
        )
    }
}
