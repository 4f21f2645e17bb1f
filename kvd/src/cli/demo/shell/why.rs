//! `why`: explains the state of the cluster from what its nodes have recorded.

use std::time::{Duration, Instant};

use kvd_timeline::{Explanation, Story, clock};

use super::{PAUSE, Shell};
use crate::cli::demo::output;
use crate::cli::demo::text::Tone;

/// Changes of the leader that are explained at most.
const CHANGES_MAX: usize = 3;
/// How far back `why slow` looks.
const SLOW_SINCE: Duration = Duration::from_secs(5 * 60);
/// Time until an event is in the files of its node, which sums up its writes once a second.
const RECORDING: Duration = Duration::from_millis(1_200);

impl Shell {
    /// The present state, then the latest changes of the leader. Only the newest has its evidence,
    /// so that the answer fits on a screen.
    pub(super) fn why_leader(&self) -> Result<(), String> {
        let story = self.recorded_with_election()?;
        let present = story.present();
        output::paragraph(Tone::Strong, &present.text);
        let changes = story.changes();
        let is_open = changes.last().is_some_and(|change| change.new.is_none());
        if is_open {
            print_evidence(&story, &present);
        }
        let elections = story.why_leader();
        for (place, election) in elections.iter().take(CHANGES_MAX).enumerate() {
            output::paragraph(Tone::Plain, &format!("\n{}", election.text));
            if place == 0 && !is_open {
                print_evidence(&story, election);
            }
        }
        if elections.len() > CHANGES_MAX {
            let (all, flags) = (elections.len(), self.cluster.kvctl_flags());
            say!(Faint: "\nthe latest {CHANGES_MAX} of {all} changes; more: kvctl {flags} why leader");
        }
        Ok(())
    }

    pub(super) fn why_slow(&self) -> Result<(), String> {
        self.pause_for(RECORDING.saturating_sub(self.idle_since.elapsed()))?;
        let story = self.recorded(SLOW_SINCE)?;
        match story.why_slow() {
            Some(explanation) => {
                output::paragraph(Tone::Strong, &explanation.text);
                print_evidence(&story, &explanation);
            }
            None => say!("nothing to explain: no node recorded a write in the last five minutes"),
        }
        Ok(())
    }

    /// All records, after an election that is under way has ended and has reached the files.
    fn recorded_with_election(&self) -> Result<Story, String> {
        let leader = self.settled_leader().map(|it| (it.name, it.term));
        let deadline = Instant::now() + RECORDING;
        loop {
            let story = self.recorded(Duration::MAX)?;
            let newest = story.changes().pop().and_then(|change| change.new);
            if newest == leader || Instant::now() >= deadline {
                return Ok(story);
            }
            self.pause_for(PAUSE)?;
        }
    }
}

fn print_evidence(story: &Story, explanation: &Explanation) {
    for entry in explanation.evidence.iter().map(|at| &story.entries[*at]) {
        let (time, ms) = (clock(entry.at_us), entry.at_us / 1_000 % 1_000);
        say!(Faint: "  {time}.{ms:03}  {}  {}", entry.record.node, entry.record.event);
    }
}
