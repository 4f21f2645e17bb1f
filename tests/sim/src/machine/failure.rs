//! The failure of a simulation, as its user reads it.

use std::fmt;

use super::SEED_VARIABLE;
use super::finding::Finding;

/// Why a simulation failed. `Display` and `Debug` both show the whole report.
#[derive(Clone)]
pub struct Failure {
    kind: FailureKind,
    seed: u64,
    report: String,
}

/// The kind of mistake that a simulation found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// Two executions of a command on the same state gave different results or states.
    NotDeterministic,
    /// The machine panicked at a command, or its result cannot be encoded.
    Panic,
    /// An invariant did not hold after a command.
    Invariant,
    /// A command cannot be encoded or decoded, or it exceeded a limit.
    BadCommand,
    /// An answer or a rejection cannot be decoded from its own encoding.
    UnreadableResult,
    /// The machine accepted no command in any run.
    NothingAccepted,
    /// The cluster failed one of the checks of kvd itself.
    Cluster,
}

impl Failure {
    pub(super) fn new(machine: &str, seed: u64, finding: &Finding, timeline: &str) -> Failure {
        let mut report = format!("state machine {machine:?} {finding}\n\n");
        if !timeline.is_empty() {
            report += &format!("The last events and commands, in simulated time:\n{timeline}\n");
        }
        // The test harness names each thread after its test.
        report += &match std::thread::current().name().filter(|it| *it != "main") {
            Some(test) => format!("Repeat this run with: {SEED_VARIABLE}={seed} cargo test {test}"),
            None => format!("Repeat this run with {SEED_VARIABLE}={seed} in the environment."),
        };
        let kind = finding.kind();
        Failure { kind, seed, report }
    }

    /// The kind of mistake.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        self.kind
    }

    /// The seed of the run, for [`Simulation::seed`](super::Simulation::seed).
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}
