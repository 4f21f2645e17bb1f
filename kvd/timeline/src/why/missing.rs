//! Explains reigns whose leader did not record their end, from the records of the other nodes.

use super::cause::{Cause, Finding};
use super::silence::{Doing, lost_majority};
use crate::course::outage::Gap;
use crate::course::tenure::Tenure;
use crate::course::{Facts, Trouble};
use crate::record::Event;

/// Why followers may not hear their leader.
const SILENCE: [Cause; 3] = [Cause::Crash, Cause::Pause, Cause::Cut];
const SILENCE_IN_WORDS: &str = "it crashed, hangs or is cut off";

impl Facts<'_> {
    /// Explains a leader that does not answer. If its followers were away, it may have run on after
    /// its reign.
    pub(super) fn fell_silent(&self, old: &Tenure<'_>, gap: &Gap<'_>) -> Finding {
        let name = old.name;
        let Some(lost) = self.absent_followers(old, gap) else {
            let mut losses = gap.losses.iter();
            if !gap.losses.is_empty() && losses.all(|loss| self.follows_start(*loss)) {
                let text = format!("{name} led before the other nodes restarted, and is silent");
                return Finding::new(&[], text);
            }
            return Finding::new(&SILENCE, format!("{name} fell silent ({SILENCE_IN_WORDS})"));
        };
        Finding {
            causes: [&SILENCE[..], &lost.causes].concat(),
            text: format!("{}, or fell silent before ({SILENCE_IN_WORDS})", lost.text),
            ..lost
        }
    }

    /// Whether a node had known no leader since its start when it made this record.
    fn follows_start(&self, place: usize) -> bool {
        let index = &self.index;
        let own = index.own(index.lane(place));
        let earlier = own[..own.partition_point(|it| *it < place)].iter().rev();
        let mut telling = earlier.map(|it| index.event(*it)).filter(|event| {
            matches!(
                event,
                Event::Started { .. }
                    | Event::Leader {
                        leader: Some(_),
                        ..
                    }
            )
        });
        matches!(telling.next(), Some(Event::Started { .. }))
    }

    /// The followers that were away before a follower timed out on the leader, if the leader had no
    /// majority without them.
    fn absent_followers(&self, old: &Tenure<'_>, gap: &Gap<'_>) -> Option<Finding> {
        let index = &self.index;
        let from_us = gap.outage?.from_us;
        let to_us = gap.losses.iter().map(|place| index.at(*place)).min()?;
        let others = index.lanes().filter(|lane| Some(*lane) != old.lane);
        let away = others.filter_map(|lane| {
            let absence = self.absences.during(lane, from_us, to_us)?;
            let doing = (index.name(lane), Doing::Away(absence.trouble));
            (absence.trouble != Trouble::Silent).then_some((doing, absence.shown_by))
        });
        let (doings, evidence): (Vec<_>, Vec<_>) = away.unzip();
        // With the records of one node, one absence is no proof that half of the nodes were away.
        let is_majority_lost = doings.len() > 1 && 2 * doings.len() >= self.nodes_with(old);
        is_majority_lost
            .then(|| lost_majority(old.name, &doings).shown_by(evidence.into_iter().flatten()))
    }

    /// A leader that was not asked for its records, or is not a member any more.
    pub(super) fn unread(&self, old: &Tenure<'_>, gap: &Gap<'_>) -> Finding {
        let (index, name, term) = (&self.index, old.name, old.term);
        let Some(loss) = gap.losses.iter().copied().min() else {
            let text = format!("{name} led term {term}, and its records were not read");
            return Finding::new(&[], text);
        };
        let reports = index.about(name).iter().copied();
        let mut in_reign =
            reports.filter(|it| (old.from_us..=index.at(loss)).contains(&index.at(*it)));
        let farewell = in_reign.find(|it| matches!(index.event(*it), Event::PeerStopped { .. }));
        let (deed, evidence) = match (self.removal(old, loss), farewell) {
            (Some(removal), _) => ("was removed", removal),
            (None, Some(farewell)) => ("stopped", farewell),
            (None, None) => return self.fell_silent(old, gap),
        };
        let text = format!("{name} {deed} and fell silent; its records were not read");
        Finding::new(&[], text).shown_by([evidence])
    }

    /// A term between two leaders of which no candidate's records were read. It may have had a
    /// leader too.
    pub(super) fn unseen_term(&self, gap: &Gap<'_>) -> Option<u64> {
        let index = &self.index;
        let is_candidacy = |place| matches!(index.event(place), Event::VotesAsked { .. });
        let mut between = gap.old?.term.saturating_add(1)..gap.new?.term;
        between.find(|term| !index.of_term(*term).any(is_candidacy))
    }

    /// The number of nodes, including a leader that has no lane.
    pub(super) fn nodes_with(&self, leader: &Tenure<'_>) -> usize {
        self.index.lanes().len() + usize::from(leader.lane.is_none())
    }
}
