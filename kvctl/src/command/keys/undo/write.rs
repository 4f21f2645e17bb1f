//! Writes the steps of an undo, each on the condition that its key is still as it was shown.

use kvd_api::cause::Limit;
use kvd_api::command::{CmpOp, Command};
use kvd_api::nested::{Comparison, Field, LONG_LIST_MAX, NestedTxn};
use kvd_api::protocol::Refusal;
use kvd_api::span::Span;
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};
use raft_net::limits::CLIENT_FRAME_BYTES_MAX;

use super::formers::{Formers, SavedFile};
use super::plan::{Plan, Step, lease_of};
use crate::command::keys::conditional::{after, explain, limit_of};
use crate::command::progress::Progress;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// Returns the revisions of the writes. The plan then has the steps that were written, and all keys that were
/// left alone. `again` is the command that goes on after an interruption.
pub(super) async fn write(
    client: &Client,
    plan: &mut Plan,
    formers: &Formers,
    file: &SavedFile,
    again: &str,
    printer: &Printer,
) -> Result<Vec<u64>, Fault> {
    let (mut written, mut bytes_max) = (0, CLIENT_FRAME_BYTES_MAX);
    let mut revisions = Vec::new();
    let mut progress = None;
    let is_resumed = file.exists();
    while written < plan.steps.len() {
        let part = first_part(&plan.steps[written..], bytes_max);
        let (end, total) = (written + part.len(), plan.steps.len());
        if part.len() < total && progress.is_none() {
            // These writes may push the former values out of the history.
            file.save(formers)?;
            printer.note(format_args!("this takes several writes, and {file} has the former values; after an interruption, run: {again}"));
            progress = Some(Progress::new("undoing".to_owned(), *printer));
        }
        if let Some(progress) = &progress {
            progress.show(written as f64 / total as f64, counted(written, "key"));
        }
        let fault = match client.write_checked(command(part)).await {
            Ok(result) if result.succeeded => {
                revisions.push(result.revision);
                written = end;
                continue;
            }
            Ok(_) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => {
                let keys: Vec<_> = part.iter().map(|step| step.former.clone()).collect();
                // A key that has changed after `last` never becomes a step, so no new step needs to be shown.
                match Plan::make(client, &keys, formers.last).await {
                    Ok(rest) if rest.steps.len() < keys.len() => {
                        plan.steps.splice(written..end, rest.steps);
                        plan.left.extend(rest.left);
                        plan.unchanged += rest.unchanged;
                        continue;
                    }
                    Ok(_) => Fault::no("keys have changed during the undo")
                        .with_help("run the command again"),
                    Err(error) => error.into(),
                }
            }
            // Only the node knows its limit.
            Err(error) if part.len() > 1 && limit_of(&error) == Some(Limit::Request) => {
                bytes_max = part.iter().map(bytes_of).sum::<usize>() / 2;
                continue;
            }
            Err(error) => explain(error, part.iter().map(|step| &step.change)),
        };
        if written == 0 && !is_resumed && fault.code != ExitCode::Unknown {
            file.remove(printer);
        }
        return Err(after(
            fault,
            written,
            &format!("to write the rest, run: {again}"),
        ));
    }
    Ok(revisions)
}

/// Whether the steps fit into one write, unless the node has a lower limit.
pub(super) fn may_be_one(steps: &[Step]) -> bool {
    steps.is_empty() || first_part(steps, CLIENT_FRAME_BYTES_MAX).len() == steps.len()
}

/// About the size of a step in a request, which has its key twice.
fn bytes_of(step: &Step) -> usize {
    2 * step.change.key.len() + step.change.new.as_ref().map_or(0, |value| value.len())
}

/// The steps of the next write: at least one.
fn first_part(steps: &[Step], bytes_max: usize) -> &[Step] {
    let mut bytes = 0;
    let fitting = steps.iter().take(LONG_LIST_MAX).take_while(|step| {
        bytes += bytes_of(step);
        bytes <= bytes_max
    });
    &steps[..fitting.count().max(1)]
}

fn command(part: &[Step]) -> Command {
    let is_as_shown = |step: &Step| Comparison {
        span: Span::Key(step.change.key.clone()),
        op: CmpOp::Equal,
        field: Field::ModRevision(step.revision.cast_signed()),
    };
    let action = |step: &Step| step.change.action(lease_of(&step.former.held));
    Command::Long {
        txn: NestedTxn::new(
            part.iter().map(is_as_shown).collect(),
            part.iter().map(action).collect(),
            Vec::new(),
        ),
        compared_keys: part.iter().filter(|step| step.change.old.is_some()).count() as u64,
    }
}
