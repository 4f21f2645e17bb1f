//! `kvctl why`: explains changes of leadership and slow writes, with the events that show it.

use std::time::Duration;

use kvd_api::cause::Phrase;
use kvd_api::health::grouped;
use kvd_timeline::{Change, Explanation, Story};
use serde_json::Value;

use super::records::{Window, collect, entry_line, recorded};
use crate::cli::WhyVerb;
use crate::command::{Answer, budget};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::records::{Explained, LeaderExplained, WhyLeader, WhySlow};
use crate::duration::format_duration;
use crate::fault::Fault;
use crate::output::{Printer, View};

/// Changes of leadership that are explained at most.
const CHANGES_MAX: usize = 5;

pub(crate) async fn run(
    verb: WhyVerb,
    session: Result<Session, Fault>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let (WhyVerb::Leader { since, source } | WhyVerb::Slow { since, source }) = &verb;
    if let (WhyVerb::Slow { .. }, Ok(session)) = (&verb, &session) {
        warn_of_full_memory(session).await;
    }
    let story = collect(session, printer, source, Window::last(*since)).await?;
    for note in &story.notes {
        printer.note(format_args!("note: {note}"));
    }
    Ok(match verb {
        WhyVerb::Leader { since, .. } => Answer::done(Leadership::of(story, since, printer)),
        WhyVerb::Slow { since, .. } => {
            let told = story.why_slow();
            if told.is_none() {
                let since = format_duration(since);
                printer.note(format_args!(
                    "nothing to explain: no node recorded a write in the last {since}"
                ));
            }
            Answer::done(Slowness { story, told })
        }
    })
}

/// To an application that retries, refused writes look slow. The records do not show them.
async fn warn_of_full_memory(session: &Session) {
    let mut notes = budget::ask(session).await.survey.notes;
    notes.retain(|note| Phrase::MemoryFull.matches(&note.text));
    for line in grouped(&notes) {
        session.printer.note(format_args!("warning: {line}"));
    }
}

/// The present state, and the latest changes of the leader.
struct Leadership {
    story: Story,
    present: Explanation,
    /// The end of the last reign, if no leader has followed.
    open: Option<Change>,
    /// The newest first.
    elections: Vec<Change>,
}

impl Leadership {
    fn of(story: Story, since: Duration, printer: &Printer) -> Leadership {
        let mut elections = story.changes();
        let open = elections.pop_if(|change| change.new.is_none());
        elections.reverse();
        let (all, since) = (elections.len(), format_duration(since));
        if all == 0 && open.is_none() {
            printer.note(format_args!(
                "no change of the leader is recorded in the last {since}"
            ));
        } else if all > CHANGES_MAX {
            printer.note(format_args!(
                "note: these are the latest {CHANGES_MAX} of {all} changes in the last {since}"
            ));
        }
        elections.truncate(CHANGES_MAX);
        Leadership {
            present: story.present(),
            story,
            open,
            elections,
        }
    }

    fn text(&self, front: &str) -> Vec<u8> {
        let changes = self.elections.iter().map(|change| &change.explanation);
        let all = [&self.present].into_iter().chain(changes);
        all.flat_map(|it| lines(&self.story, it, front)).collect()
    }

    /// An explanation with the facts of its change, if it has one.
    fn explained(&self, explanation: &Explanation, change: Option<&Change>) -> LeaderExplained {
        let outage = change.and_then(|change| change.outage);
        LeaderExplained {
            explained: explained(&self.story, explanation),
            causes: change.map_or_else(Vec::new, |change| change.causes.clone()),
            outage_ms: outage.map(|it| (it.to_us - it.from_us).unsigned_abs().div_ceil(1_000)),
        }
    }
}

impl View for Leadership {
    fn human(&self) -> Vec<u8> {
        self.text("  ")
    }

    fn plain(&self) -> Vec<u8> {
        self.text("\t")
    }

    fn json(&self) -> Value {
        let elections = self.elections.iter();
        let told = elections.map(|change| self.explained(&change.explanation, Some(change)));
        WhyLeader {
            present: self.explained(&self.present, self.open.as_ref()),
            explanations: told.collect(),
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("explanations")
    }
}

/// Why writes were slow, if the records say anything about writes.
struct Slowness {
    story: Story,
    told: Option<Explanation>,
}

impl Slowness {
    fn text(&self, front: &str) -> Vec<u8> {
        let told = self.told.iter();
        told.flat_map(|it| lines(&self.story, it, front)).collect()
    }
}

impl View for Slowness {
    fn human(&self) -> Vec<u8> {
        self.text("  ")
    }

    fn plain(&self) -> Vec<u8> {
        self.text("\t")
    }

    fn json(&self) -> Value {
        let told = self.told.iter().map(|it| explained(&self.story, it));
        let explanations = told.collect();
        WhySlow { explanations }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("explanations")
    }
}

/// An explanation is a line. Its evidence follows, with `front` before each line.
fn lines(story: &Story, explanation: &Explanation, front: &str) -> Vec<u8> {
    let mut text = crate::output::record([explanation.text.as_bytes()]);
    for place in &explanation.evidence {
        text.extend_from_slice(front.as_bytes());
        text.extend(entry_line(&story.entries[*place]));
    }
    text
}

fn explained(story: &Story, explanation: &Explanation) -> Explained {
    let entries = explanation.evidence.iter().map(|at| &story.entries[*at]);
    Explained {
        text: explanation.text.clone(),
        events: entries.map(recorded).collect(),
    }
}
