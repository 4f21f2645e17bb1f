//! Counts the answers of `kvctl why leader`.

use std::collections::BTreeMap;
use std::fmt;

use kvd_timeline::Cause;

use super::Question;

/// The answers to one kind of question. Each change counts in one of the first four fields.
#[derive(Clone, Debug, Default)]
pub struct Score {
    /// Answers with one cause that was at work, by that cause.
    pub right: BTreeMap<Cause, u64>,
    /// Answers with alternatives, one of which was at work.
    pub alternatives: u64,
    /// Answers without a cause, and changes that the records do not show.
    pub unknown: u64,
    /// Answers that name only causes that were not at work, with their records.
    pub wrong: Vec<String>,
    /// Stated outages that fit the true one.
    pub right_outages: u64,
    /// Those that do not, with their records.
    pub wrong_outages: Vec<String>,
}

/// The answers, by whether the incident had several faults, and by question.
#[derive(Clone, Debug, Default)]
pub struct Scores(pub BTreeMap<(bool, Question), Score>);

impl Score {
    /// Answers with one cause that was at work.
    pub fn right(&self) -> u64 {
        self.right.values().sum()
    }

    /// All changes that were asked about.
    pub fn changes(&self) -> u64 {
        self.right() + self.alternatives + self.unknown + self.wrong.len() as u64
    }

    pub(super) fn add_causes(
        &mut self,
        named: &[Cause],
        at_work: &[Cause],
        tell: impl Fn() -> String,
    ) {
        match named {
            [] => self.unknown += 1,
            _ if !named.iter().any(|cause| at_work.contains(cause)) => self.wrong.push(tell()),
            [cause] => *self.right.entry(*cause).or_default() += 1,
            _ => self.alternatives += 1,
        }
    }

    pub(super) fn add_outage(&mut self, is_right: Option<bool>, tell: impl Fn() -> String) {
        match is_right {
            Some(true) => self.right_outages += 1,
            Some(false) => self.wrong_outages.push(tell()),
            None => {}
        }
    }
}

/// A table in Markdown.
impl fmt::Display for Scores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "| faults | asked | changes | right | alternatives | not known | wrong "
        )?;
        writeln!(f, "| outage right | outage off |\n{}|", "|---".repeat(9))?;
        for ((is_mixed, asked), it) in &self.0 {
            let faults = if *is_mixed { "mixed" } else { "one" };
            write!(
                f,
                "| {faults} | {asked:?} | {} | {} ",
                it.changes(),
                it.right()
            )?;
            write!(
                f,
                "| {} | {} | {} ",
                it.alternatives,
                it.unknown,
                it.wrong.len()
            )?;
            writeln!(f, "| {} | {} |", it.right_outages, it.wrong_outages.len())?;
        }
        Ok(())
    }
}
