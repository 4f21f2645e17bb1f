//! Explanations in words: who leads, why the leader changed, and why writes were slow.

mod blame;
mod cause;
mod hand_over;
mod missing;
mod obstacles;
mod present;
mod silence;
mod slow;
mod stall;
mod title;

pub use self::cause::Cause;
use self::cause::Finding;
use crate::course::outage::{Accuracy, Gap};
use crate::course::tenure::End;
use crate::course::{Facts, Outage};
use crate::order::Story;
use crate::record::Reason;
use crate::words::moment;

/// An answer, and the entries of the story that show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The answer in a sentence.
    pub text: String,
    /// Places in [`Story::entries`], in the order of time.
    pub evidence: Vec<usize>,
}

/// The end of one reign and the start of the next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The old leader and its term; `None` if the records show none.
    pub old: Option<(String, u64)>,
    /// The new leader and its term; `None` while there is none.
    pub new: Option<(String, u64)>,
    /// The cause. Several causes are alternatives that the records cannot tell apart. Empty if the
    /// cause is unknown.
    pub causes: Vec<Cause>,
    /// The time without a leader; `None` if the records do not tell it.
    pub outage: Option<Outage>,
    /// How well the start of the outage is known.
    pub accuracy: Accuracy,
    /// The same in words.
    pub explanation: Explanation,
}

impl Story {
    /// The changes of the leader in the window, the oldest first. The last one has no new leader if
    /// the cluster has none.
    #[must_use]
    pub fn changes(&self) -> Vec<Change> {
        Facts::of(self).changes()
    }

    /// Why each leader of the story was elected, the newest first. [`Story::present`] says who
    /// leads, or why nobody does.
    #[must_use]
    pub fn why_leader(&self) -> Vec<Explanation> {
        let changes = self.changes().into_iter().rev();
        let elections = changes.filter(|change| change.new.is_some());
        elections.map(|change| change.explanation).collect()
    }
}

impl Facts<'_> {
    fn changes(&self) -> Vec<Change> {
        let gaps = self.gaps_in_window();
        gaps.iter().map(|gap| self.change(gap)).collect()
    }

    fn gaps_in_window(&self) -> Vec<Gap<'_>> {
        let mut gaps = self.gaps();
        gaps.retain(|gap| {
            let to_us = gap.new.map_or(self.index.end_us, |new| new.from_us);
            let from_us = gap.outage.map_or(to_us, |outage| outage.from_us);
            let is_known = gap.old.is_some() || gap.new.is_some() || gap.outage.is_some();
            is_known && to_us >= self.index.from_us && from_us <= self.index.to_us
        });
        gaps
    }

    fn change(&self, gap: &Gap<'_>) -> Change {
        let finding = self.finding(gap);
        let cause = self.cause_in_words(gap, &finding);
        let mut evidence = finding.evidence;
        evidence.extend(gap.new.and_then(|new| new.shown_by));
        let text = match gap.new {
            Some(new) => {
                let when = if new.is_dated { "at" } else { "before" };
                let time = moment(new.from_us, self.index.to_us);
                let outage = outage_in_words(gap).map(|length| format!("; no leader for {length}"));
                let (name, term, outage) = (new.name, new.term, outage.unwrap_or_default());
                format!("{name} was elected for term {term} {when} {time}: {cause}{outage}")
            }
            None => self.without_leader(gap, &cause),
        };
        Change {
            old: gap.old.map(|it| (it.name.to_owned(), it.term)),
            new: gap.new.map(|it| (it.name.to_owned(), it.term)),
            causes: finding.causes,
            outage: gap.outage,
            accuracy: gap.accuracy,
            explanation: self.explanation(text, evidence),
        }
    }

    /// The cause in words, with the reasons that prolonged the outage and the possible gaps in the
    /// records.
    fn cause_in_words(&self, gap: &Gap<'_>, finding: &Finding) -> String {
        let mut parts = vec![finding.text.clone()];
        parts.extend(self.obstacles(gap, finding));
        let cause = parts.join(", and ");
        match self.unseen_term(gap) {
            // A recovery skips a term.
            Some(term) if finding.causes != [Cause::Recovery] => {
                format!("{cause}; another node may have led term {term}")
            }
            Some(_) | None => cause,
        }
    }

    fn explanation(&self, text: String, mut evidence: Vec<usize>) -> Explanation {
        evidence.sort_unstable_by_key(|place| (self.index.at(*place), *place));
        evidence.dedup();
        Explanation { text, evidence }
    }
}

fn outage_in_words(gap: &Gap<'_>) -> Option<String> {
    let length = gap.outage?.length_in_words();
    let has_timed_out = !gap.losses.is_empty()
        || (gap.old).is_some_and(|old| matches!(old.end, End::Fall(_, Reason::QuorumLost)));
    // The bound alone would hide that most of the outage passed before a node noticed it.
    Some(if gap.accuracy == Accuracy::AtLeast && has_timed_out {
        format!("{length} after an election timeout")
    } else {
        length
    })
}

#[cfg(test)]
mod mixed_faults;
#[cfg(test)]
mod tests;
