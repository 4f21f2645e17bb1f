//! Runs the command of `lock` and `register`.

use std::ffi::OsString;
use std::time::Duration;

use crate::command::Answer;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::job::{Job, Launch, Unstoppable};
use crate::output::Printer;
use crate::signals::{Received, Signals};

/// The command ends if `kvctl` is killed.
pub(super) fn start(command: &[OsString], variables: &[(&str, OsString)]) -> Result<Job, Fault> {
    Job::start(command, variables, None, Launch::Tied).map_err(|error| {
        Fault::new(
            ExitCode::Internal,
            format!("cannot start the command: {error}"),
        )
    })
}

/// Waits until the command has ended, or returns the signal that tells `kvctl` to stop it.
pub(super) async fn until_end(job: &mut Job, signals: &mut Signals) -> Option<Received> {
    loop {
        tokio::select! {
            biased;
            _ = job.wait() => return None,
            signal = signals.next() => {
                if !signal.is_ctrl_c {
                    return Some(signal);
                }
                // The command decides when to end.
                job.pass_on_ctrl_c();
            }
        }
    }
}

/// Output may still be on its way when a command has ended, as in `pg_dump > >(gzip >file)`.
pub(super) async fn let_others_end(job: &mut Job, grace: Duration, signals: &mut Signals) {
    tokio::select! {
        _ = tokio::time::timeout(grace, job.wait_for_all()) => {}
        _ = signals.next() => {}
    }
}

/// The exit code of a command that was stopped.
pub(super) async fn outcome(
    mut job: Job,
    stopped: Result<(), Unstoppable>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    if let Err(unstoppable) = stopped {
        if job.code().is_none() {
            return Err(unstoppable.into());
        }
        printer.note(format_args!("note: {unstoppable}"));
    }
    Ok(ended(ExitCode::Command(job.wait().await)))
}

pub(super) fn ended(code: ExitCode) -> Answer {
    Answer { view: None, code }
}
