//! `kvctl del`: deletes keys, or all keys with a prefix.

use bytes::Bytes;
use kvd_api::command::{Command, KeyRange, Op, OpResult, RangeQuery, Txn};
use kvd_api::history::CHANGE_BYTES;
use kvd_api::protocol::Consistency;
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};

use super::way_back;
use crate::cli::{DelArgs, Global};
use crate::command::confirm::{asks, confirm, name_cluster};
use crate::command::{Answer, argument};
use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::document::keys::{Deleted, WouldDelete};
use crate::fault::Fault;
use crate::output::Sentence;

/// Keys or prefixes per write, each of which is atomic: the nodes' default limit of steps in a
/// transaction.
const RANGES_PER_WRITE: usize = 128;

pub(crate) async fn run(
    args: DelArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let ranges = ranges(args.keys.into_iter().map(argument).collect(), args.prefix);
    let client = session.client();
    let removed = async {
        if args.dry_run {
            return dry_run(&client, &ranges, session).await;
        }
        let is_asked = args.prefix && asks(global);
        // Several writes may push each other out of the history, so a script hears of that too.
        let is_weighed = is_asked || ranges.len() > RANGES_PER_WRITE;
        let is_kept = !is_weighed || is_kept_or_warn(&client, &ranges).await?;
        if is_asked {
            confirm(&question(&client, &ranges).await?, global)?;
        }
        let (answer, revisions) =
            remove(&client, &ranges, args.prefix, args.fence, session).await?;
        if args.prefix && is_kept {
            let prefixes = ranges.iter().filter_map(|range| match range {
                KeyRange::Prefix(prefix) => Some(prefix),
                _ => None,
            });
            way_back::tell(&revisions, prefixes, &client, global, &session.printer).await;
        }
        Ok(answer)
    };
    let removed = removed.await;
    client.close().await;
    removed
}

/// The ranges to delete. No range contains another one, so that no key is counted twice.
fn ranges(mut keys: Vec<Bytes>, by_prefix: bool) -> Vec<KeyRange> {
    keys.sort();
    keys.dedup_by(|next, kept| next == kept || by_prefix && next.starts_with(kept));
    let range = if by_prefix {
        KeyRange::Prefix
    } else {
        KeyRange::Key
    };
    keys.into_iter().map(range).collect()
}

async fn question(client: &Client, ranges: &[KeyRange]) -> Result<String, Fault> {
    let keys = match count(client, ranges).await {
        // A client may have the right to delete keys that it may not count.
        Err(ClientError::NotAuthorised { .. }) => "all keys with this prefix".to_owned(),
        count => counted(count?, "key"),
    };
    let cluster = client.connect().await?.cluster_name;
    Ok(format!("Remove {keys} from cluster {cluster}?"))
}

async fn is_kept_or_warn(client: &Client, ranges: &[KeyRange]) -> Result<bool, ClientError> {
    let exceeds = async |room| {
        let mut bytes = 0;
        for range in ranges {
            let query = RangeQuery::new(range.clone());
            let mut pages = client.pages(query, Consistency::Linearizable, None);
            while bytes <= room
                && let Some(page) = pages.next().await?
            {
                let items = page.result.items.iter();
                bytes += items
                    .map(|item| CHANGE_BYTES + (item.key.len() + item.value.len()) as u64)
                    .sum::<u64>();
            }
        }
        Ok(bytes > room)
    };
    match way_back::has_room_or_warn(client, ranges.len() <= RANGES_PER_WRITE, exceeds).await {
        // A client may have the right to delete keys that it may not read.
        Err(ClientError::NotAuthorised { .. }) => Ok(true),
        is_kept => is_kept,
    }
}

async fn count(client: &Client, ranges: &[KeyRange]) -> Result<u64, ClientError> {
    let mut count = 0;
    for range in ranges {
        let query = RangeQuery {
            count_only: true,
            ..RangeQuery::new(range.clone())
        };
        let answer = client.read(query, Consistency::Linearizable).await?;
        count += answer.result.count;
    }
    Ok(count)
}

async fn dry_run(client: &Client, ranges: &[KeyRange], session: &Session) -> Result<Answer, Fault> {
    let count = count(client, ranges).await?;
    let what = format!(
        "would remove {}; nothing was removed",
        counted(count, "key")
    );
    let cluster = name_cluster(client, &session.printer, &what).await?;
    is_kept_or_warn(client, ranges).await?;
    Ok(Answer::done(Sentence {
        text: count.to_string(),
        facts: WouldDelete {
            dry_run: true,
            count,
            cluster,
        },
    }))
}

/// Also returns the revisions of the writes that have found keys.
async fn remove(
    client: &Client,
    ranges: &[KeyRange],
    by_prefix: bool,
    fence: Option<u64>,
    session: &Session,
) -> Result<(Answer, Vec<u64>), Fault> {
    let what = match (by_prefix, ranges.len()) {
        (true, _) => "removing all keys with this prefix".to_owned(),
        (false, count) => format!("removing {}", counted(count as u64, "key")),
    };
    let cluster = name_cluster(client, &session.printer, &what).await?;
    let (mut count, mut revision) = (0, 0);
    let mut deletions = Vec::new();
    for ranges in ranges.chunks(RANGES_PER_WRITE) {
        let result = client.write(removal(ranges, fence)).await;
        let result = result.map_err(|error| after_removals(error.into(), count))?;
        if let Some(fence) = fence.filter(|_| !result.succeeded) {
            return Err(Fault::no(format!("the lock {fence} is not held any more"))
                .with_kind(ErrorKind::LockNotHeld {
                    fence,
                    deleted: count,
                })
                .with_known(format!("{} removed", counted(count, "key"))));
        }
        revision = result.revision;
        let deleted: u64 = result.results.iter().map(removed).sum();
        deletions.extend((deleted > 0).then_some(revision));
        count += deleted;
    }
    let facts = Deleted {
        deleted: count,
        revision,
        cluster,
    };
    Ok((
        Answer::done(Sentence {
            text: count.to_string(),
            facts,
        }),
        deletions,
    ))
}

/// An error is about one write, and earlier ones may have removed keys.
fn after_removals(fault: Fault, count: u64) -> Fault {
    if count == 0 {
        return fault;
    }
    let removed = format!("{} removed before", counted(count, "key"));
    fault.among_other_writes().with_known(removed)
}

fn removal(ranges: &[KeyRange], fence: Option<u64>) -> Command {
    let steps = ranges.iter().map(|range| Op::Delete {
        range: range.clone(),
        want_previous: false,
    });
    match fence {
        Some(fence) => {
            let steps = steps.map(Step::Op).collect();
            Transaction::new(vec![Condition::Held { fence }], steps, Vec::new()).into()
        }
        None => Command::Txn(Txn {
            then: steps.collect(),
            ..Txn::default()
        }),
    }
}

fn removed(result: &OpResult) -> u64 {
    if let OpResult::Deleted { count, .. } = result {
        return *count;
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_that_extends_another_is_dropped() {
        let keys = ["user/1", "user/", "b", "user/", "a"].map(Bytes::from);
        let expected = ["a", "b", "user/"].map(|key| KeyRange::Prefix(key.into()));
        assert_eq!(ranges(keys.to_vec(), true), expected);
        assert_eq!(ranges(keys.to_vec(), false).len(), 4);
    }
}
