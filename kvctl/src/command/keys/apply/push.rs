//! Writes a difference, on the condition that its prefix is still as it was compared.

use bytes::Bytes;
use kvd_api::cause::{Cause, Limit};
use kvd_api::command::{CmpOp, Command};
use kvd_api::nested::{Action, Comparison, Field, LONG_LIST_MAX, NestedTxn};
use kvd_api::span::Span;
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};

use super::difference::{Change, Difference};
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

/// Advances the revision of the difference to that of its last write.
pub(super) async fn push(
    client: &Client,
    difference: &mut Difference,
    in_parts: bool,
) -> Result<(), Fault> {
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
            Err(error) => explain(error, part),
        };
        return Err(after(fault, written));
    }
    Ok(())
}

fn command(difference: &Difference, part: &[Change]) -> Command {
    let unchanged = Comparison {
        span: Span::prefix(difference.prefix.clone()),
        op: CmpOp::Less,
        field: Field::ModRevision(difference.revision.cast_signed() + 1),
    };
    let action = |Change { key, new, .. }: &Change| match new {
        Some(value) => Action::Put {
            key: key.clone(),
            value: Some(value.clone()),
            lease: Some(0),
            want_previous: false,
        },
        None => Action::Delete {
            span: Span::Key(key.clone()),
            want_previous: false,
        },
    };
    Command::Long {
        txn: NestedTxn::new(
            vec![unchanged],
            part.iter().map(action).collect(),
            Vec::new(),
        ),
        compared_keys: difference.unleased,
    }
}

fn limit_of(error: &ClientError) -> Option<Limit> {
    let ClientError::Refused(refusal) = error else {
        return None;
    };
    match refusal.cause()? {
        Cause::TooLarge(limit) => Some(limit),
        _ => None,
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

/// A node does not say which key is beyond its limit.
fn explain(error: ClientError, part: &[Change]) -> Fault {
    let value_bytes = |change: &&Change| change.new.as_ref().map_or(0, Bytes::len);
    let largest = match limit_of(&error) {
        Some(Limit::Request) if part.len() > 1 => {
            return Fault::from(error).with_own_remedy(IN_PARTS_HELP);
        }
        Some(Limit::Key) => part.iter().max_by_key(|change| change.key.len()),
        Some(_) => part.iter().max_by_key(value_bytes),
        None => None,
    };
    let fault = Fault::from(error);
    match largest {
        Some(change) => fault.with_known(format!(
            "the limit is exceeded by the key {}",
            shown(&change.key)
        )),
        None => fault,
    }
}

fn after(fault: Fault, written: usize) -> Fault {
    if written == 0 {
        return fault;
    }
    let known = format!(
        "earlier parts have changed {}; the same command writes the rest",
        counted(written, "key")
    );
    fault
        .among_other_writes()
        .with_written(written as u64)
        .with_known(known)
}
