//! Finds the revision that a time stands for, and reads the keys of a past revision.

use std::time::Duration;

use kvd_api::command::{KeyValue, RangeQuery};
use kvd_api::past::Reach;
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};

use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::duration::format_duration;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::moment::{Moment, local};
use crate::output::{Printer, write_stderr};

/// How far a time may lie ahead of the node's clock, which may differ from the leader's.
const AHEAD_MS_MAX: u64 = 60_000;

/// The user hears of a greater difference between the clocks of this machine and of the node.
const SKEW_MAX: Duration = Duration::from_secs(2);

pub(super) const FROM_BACKUP: &str =
    "kvctl export --backup FILE PREFIX reads older keys from a backup";

/// The lease of each key that was read, or 0 for none. Nodes up to release 0.1.4 do not tell it.
pub(super) type Leases = Option<Vec<u64>>;

/// Asks for the revision of a time, and names it. Returns that time too, by the cluster's clock.
pub(super) async fn reach(
    moment: Moment,
    client: &Client,
    consistency: Consistency,
    printer: &Printer,
) -> Result<(u64, Reach), Fault> {
    let own_ms = || jiff::Timestamp::now().as_millisecond().cast_unsigned();
    let mut unix_ms = moment.unix_ms().unwrap_or(0);
    let mut reach = client.reach(unix_ms, consistency).await?;
    let now_ms = reach.now_unix_ms.unwrap_or_else(own_ms);
    let skew = Duration::from_secs(now_ms.abs_diff(own_ms()) / 1_000);
    if let Moment::Ago(ago_ms) = moment {
        unix_ms = now_ms.saturating_sub(ago_ms);
        reach = client.reach(unix_ms, consistency).await?;
    } else if skew >= SKEW_MAX {
        let skew = format_duration(skew);
        write_stderr(&format!(
            "warning: the cluster's clock, which dates the changes, differs by {skew} from this machine's\n"
        ));
    }
    // At nine o'clock, the user of `--to 10:00` means yesterday.
    if unix_ms > now_ms + AHEAD_MS_MAX && reach.at == Some(reach.revision) {
        return Err(Fault::usage(format!("{} is in the future", local(unix_ms)))
            .with_help("give the date too, as in \"2027-01-08 10:00\""));
    }
    if let Some(revision) = reach.at {
        printer.note(format_args!("{} is revision {revision}", local(unix_ms)));
        if reach.has_passed_twice {
            write_stderr(
                "warning: the leader's clock has stepped back since, so some later revisions have earlier times\n",
            );
        }
    }
    Ok((unix_ms, reach))
}

/// The revision that a moment stands for.
pub(super) async fn revision_of(
    moment: Moment,
    client: &Client,
    consistency: Consistency,
    printer: &Printer,
) -> Result<u64, Fault> {
    if let Moment::Revision(revision) = moment {
        return Ok(revision);
    }
    let (unix_ms, reach) = reach(moment, client, consistency, printer).await?;
    reach.at.ok_or_else(|| {
        let what = format!("the history does not reach back to {}", local(unix_ms));
        Fault::new(ExitCode::Refused, what)
            .with_kind(ErrorKind::NoSuchRevision {
                revision: reach.oldest.saturating_sub(1),
                oldest: Some(reach.oldest),
                newest: reach.revision,
            })
            .with_known(extent(&reach))
            .with_help(FROM_BACKUP)
    })
}

/// How far back the history reaches, as a sentence.
pub(in crate::command) fn extent(reach: &Reach) -> String {
    let oldest = reach.oldest;
    match reach.since_unix_ms {
        Some(since) => format!(
            "the history has the changes since {}, from revision {oldest} on",
            local(since)
        ),
        None if oldest > reach.revision => "the history has no changes yet".to_owned(),
        None => format!("the history begins at revision {oldest}, and has no times yet"),
    }
}

/// The pages of a query at a past revision.
pub(super) struct PastPages<'a> {
    client: &'a Client,
    consistency: Consistency,
    pub(super) revision: u64,
    /// `None` after the last page.
    query: Option<RangeQuery>,
}

impl<'a> PastPages<'a> {
    pub(super) fn new(
        revision: u64,
        query: RangeQuery,
        client: &'a Client,
        session: &Session,
    ) -> PastPages<'a> {
        PastPages {
            client,
            consistency: session.consistency,
            revision,
            query: Some(query),
        }
    }

    pub(super) async fn at(
        moment: Moment,
        query: RangeQuery,
        client: &'a Client,
        session: &Session,
    ) -> Result<PastPages<'a>, Fault> {
        let revision = revision_of(moment, client, session.consistency, &session.printer).await?;
        let mut pages = PastPages::new(revision, query, client, session);
        // Before its first write, a store had no keys.
        pages
            .query
            .take_if(|_| revision == 0 && moment != Moment::Revision(0));
        Ok(pages)
    }

    pub(super) async fn next(&mut self) -> Result<Option<(Vec<KeyValue>, Leases)>, ClientError> {
        let Some(query) = self.query.take() else {
            return Ok(None);
        };
        let page = self
            .client
            .read_at_with_leases(self.revision, query.clone(), self.consistency);
        let ((items, after), leases) = page.await?;
        self.query = after.is_some().then_some(RangeQuery { after, ..query });
        Ok(Some((items, leases)))
    }
}
