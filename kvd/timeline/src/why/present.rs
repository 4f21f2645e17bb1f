//! The state at the end of a story.

use super::Explanation;
use crate::course::Facts;
use crate::course::outage::{Accuracy, Gap};
use crate::course::tenure::Tenure;
use crate::order::Story;
use crate::window::Presence;
use crate::words::{clause, moment};

impl Story {
    /// The state at the end: who leads and since when, or since when nobody does and why.
    #[must_use]
    pub fn present(&self) -> Explanation {
        Facts::of(self).present()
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

    /// The members that do not answer, or could not be asked.
    fn away(&self) -> Option<String> {
        let index = &self.index;
        let is_member = |lane: &usize| self.membership.is_member(*lane, index.end_us);
        let names = |has_it: &dyn Fn(usize) -> bool| -> Vec<&str> {
            let lanes = index.lanes().filter(|it| has_it(*it) && is_member(it));
            lanes.map(|lane| index.name(lane)).collect()
        };
        let is_unasked =
            |lane| index.story.presence(lane) == Presence::NotAsked && index.own(lane).is_empty();
        let silent = clause(
            &names(&|it| index.is_away(it)),
            "does not answer",
            "do not answer",
        );
        let unasked = clause(
            &names(&is_unasked),
            "was not reached from here",
            "were not reached from here",
        );
        silent
            .into_iter()
            .chain(unasked)
            .reduce(|one, other| format!("{one}; {other}"))
    }
}
