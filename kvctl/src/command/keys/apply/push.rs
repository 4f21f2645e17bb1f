//! Writes a difference, on the condition that its prefix is still as it was compared.

use kvd_api::cause::Limit;
use kvd_api::command::{CmpOp, Command};
use kvd_api::nested::{Comparison, Field, LONG_LIST_MAX, NestedTxn};
use kvd_api::span::Span;
use kvd_client::client::Client;

use super::difference::Difference;
use crate::command::keys::conditional::{Change, after, explain, limit_of};
use crate::command::shown;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};

const IN_PARTS_HELP: &str =
    "--in-parts writes several revisions; readers may see the states between them";

pub(super) fn check_count(difference: &Difference, in_parts: bool) -> Result<(), Fault> {
    let total = difference.changes.len();
    if total > LONG_LIST_MAX && !in_parts {
        let what = format!("{total} keys differ, and one write changes at most {LONG_LIST_MAX}");
        return Err(Fault::new(ExitCode::Refused, what)
            .with_known(NOTHING_WRITTEN)
            .with_help(IN_PARTS_HELP));
    }
    Ok(())
}

/// Advances the revision of the difference to that of its last write. Returns the revisions of all writes.
pub(super) async fn push(
    client: &Client,
    difference: &mut Difference,
    in_parts: bool,
) -> Result<Vec<u64>, Fault> {
    let mut revisions = Vec::new();
    let total = difference.changes.len();
    let (mut written, mut size) = (0, LONG_LIST_MAX);
    while written < total {
        let part = &difference.changes[written..total.min(written + size)];
        let fault = match client.write_checked(command(difference, part)).await {
            Ok(result) if result.succeeded => {
                for change in part {
                    difference.unleased += u64::from(change.old.is_none());
                    difference.unleased -= u64::from(change.new.is_none());
                }
                difference.revision = result.revision;
                revisions.push(result.revision);
                written += part.len();
                continue;
            }
            Ok(_) => conflict(difference, written),
            // Only the node knows its limit.
            Err(error)
                if in_parts && part.len() > 1 && limit_of(&error) == Some(Limit::Request) =>
            {
                size = part.len() / 2;
                continue;
            }
            Err(error) if part.len() > 1 && limit_of(&error) == Some(Limit::Request) => {
                Fault::from(error).with_own_remedy(IN_PARTS_HELP)
            }
            Err(error) => explain(error, part.iter()),
        };
        return Err(after(fault, written, "the same command writes the rest"));
    }
    Ok(revisions)
}

fn command(difference: &Difference, part: &[Change]) -> Command {
    let unchanged = Comparison {
        span: Span::prefix(difference.prefix.clone()),
        op: CmpOp::Less,
        field: Field::ModRevision(difference.revision.cast_signed() + 1),
    };
    Command::Long {
        txn: NestedTxn::new(
            vec![unchanged],
            part.iter().map(|change| change.action(0)).collect(),
            Vec::new(),
        ),
        compared_keys: difference.unleased,
    }
}

fn conflict(difference: &Difference, written: usize) -> Fault {
    let (prefix, revision) = (shown(&difference.prefix), difference.revision);
    let fault = Fault::no(format!(
        "somebody has changed keys below {prefix} since revision {revision}"
    ))
    .with_help("run the command again; --dry-run shows the new difference");
    if written == 0 {
        fault.with_known(NOTHING_WRITTEN)
    } else {
        fault
    }
}
