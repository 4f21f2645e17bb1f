//! `kvctl compact`: drops past revisions, or sets how many the cluster keeps.

use std::time::Duration;

use kvd_api::history::{HistoryChange, HistoryLimits};
use kvd_api::protocol::Refusal;
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};
use kvd_client::text::size::format_bytes;

use crate::cli::{CompactArgs, Global};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::connect::Session;
use crate::document::keys::Compaction;
use crate::duration::format_duration;
use crate::fault::Fault;
use crate::output::Sentence;

pub(crate) async fn run(
    args: &CompactArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let answer = compact(args, global, &client, session).await;
    client.close().await;
    answer
}

async fn compact(
    args: &CompactArgs,
    global: &Global,
    client: &Client,
    session: &Session,
) -> Result<Answer, Fault> {
    let (change, mut said) = match (args.max_age, args.max_bytes) {
        (None, None) => plan_compaction(args, client).await?,
        _ => plan_limits(args, present_limits(args, client).await?),
    };
    if args.dry_run {
        said.text.push_str(" would be dropped");
        return Ok(Answer::done(said));
    }
    let cluster = name_cluster(client, &session.printer, "compacting").await?;
    if let Some(change) = change {
        confirm(&format!("Drop {} in cluster {cluster}?", said.text), global)?;
        client.change_history(change).await?;
    }
    said.text.push_str(
        if matches!(said.facts, Compaction::Once { dropped: 1, .. }) {
            " is dropped"
        } else {
            " are dropped"
        },
    );
    Ok(Answer::confirmed(said, &session.printer))
}

/// The limits that stay where none is given: the command of the cluster sets both.
async fn present_limits(args: &CompactArgs, client: &Client) -> Result<HistoryLimits, ClientError> {
    if args.max_age.is_some() && args.max_bytes.is_some() {
        return Ok(HistoryLimits::default());
    }
    client.history_limits().await
}

/// The change, and which revisions it drops. None is needed if no change is kept at all.
async fn plan_compaction(
    args: &CompactArgs,
    client: &Client,
) -> Result<(Option<HistoryChange>, Sentence<Compaction>), ClientError> {
    let (newest, oldest) = (
        client.newest_revision().await?,
        client.oldest_revision().await?,
    );
    let revision = args.revision.unwrap_or(newest);
    if revision > newest {
        return Err(ClientError::Refused(Refusal::NoSuchRevision {
            asked: revision,
            oldest,
            newest,
        }));
    }
    let count = revision.saturating_sub(oldest);
    let dropped = Sentence {
        text: format!("{} before {revision}", counted(count, "revision")),
        facts: Compaction::Once {
            dry_run: args.dry_run,
            oldest: revision,
            dropped: count,
        },
    };
    let is_empty = revision == newest && oldest > newest;
    let change = (!is_empty).then_some(HistoryChange::Compact { revision });
    Ok((change, dropped))
}

/// The change, and which revisions it drops from then on.
fn plan_limits(
    args: &CompactArgs,
    present: HistoryLimits,
) -> (Option<HistoryChange>, Sentence<Compaction>) {
    // The odd millisecond only marks the default.
    let present_ms = present.max_age_ms - u64::from(present == HistoryLimits::WEEK);
    let age = args.max_age.unwrap_or(Duration::from_millis(present_ms));
    let limits = HistoryLimits {
        max_age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
        max_bytes: args.max_bytes.unwrap_or(present.max_bytes),
    };
    let size = match limits.max_bytes {
        0 => "the default size".to_owned(),
        bytes => format_bytes(bytes),
    };
    let dropped = Sentence {
        text: format!(
            "revisions older than {} or beyond {size}",
            format_duration(age)
        ),
        facts: Compaction::Limits {
            dry_run: args.dry_run,
            max_age_ms: limits.max_age_ms,
            max_bytes: limits.max_bytes,
        },
    };
    (Some(HistoryChange::Keep(limits)), dropped)
}
