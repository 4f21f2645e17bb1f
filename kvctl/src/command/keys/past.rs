//! Finds the revision that a time stands for, and reads the keys of a past revision.

use std::time::Duration;

use kvd_api::command::{KeyValue, RangeQuery};
use kvd_api::past::{Reach, SKEW_MS_MIN};
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};

use crate::connect::Session;
use crate::document::failure::ErrorKind;
use crate::duration::format_duration;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::moment::{Moment, local};
use crate::output::{Printer, write_stderr};

/// How far a time may lie ahead of both clocks.
const AHEAD_MS_MAX: u64 = 60_000;

pub(super) const FROM_BACKUP: &str =
    "kvctl export --backup FILE PREFIX reads older keys from a backup";

/// The lease of each key that was read, or 0 for none. Nodes up to release 0.1.4 do not tell it.
pub(super) type Leases = Option<Vec<u64>>;

/// What the cluster knows about a time.
pub(super) struct Dated {
    /// By the leader's clock, in milliseconds since 1970.
    pub(super) unix_ms: u64,
    pub(super) reach: Reach,
    /// Why the user may mean another revision.
    doubt: Option<String>,
}

impl Dated {
    /// Asks for the revision of a time, and names it.
    pub(super) async fn ask(
        moment: Moment,
        client: &Client,
        consistency: Consistency,
        printer: &Printer,
    ) -> Result<Dated, Fault> {
        let leader_ms = client.reach(0, consistency).await?.now_unix_ms;
        let own_ms = jiff::Timestamp::now().as_millisecond().cast_unsigned();
        let lead_ms = leader_ms
            .unwrap_or(own_ms)
            .wrapping_sub(own_ms)
            .cast_signed();
        let now_ms = own_ms.saturating_add_signed(lead_ms);
        // Each kind of time has a second reading, in case the other clock is the one that counts.
        let (unix_ms, other_ms) = match (moment, moment.unix_ms().unwrap_or(0)) {
            (Moment::Ago(ago_ms), _) => {
                (now_ms.saturating_sub(ago_ms), own_ms.saturating_sub(ago_ms))
            }
            (_, unix_ms) => (unix_ms, unix_ms.saturating_add_signed(lead_ms)),
        };
        let reach = client.reach(unix_ms, consistency).await?;
        // At nine o'clock, the user of `--to 10:00` means yesterday.
        if unix_ms > now_ms.max(own_ms) + AHEAD_MS_MAX && reach.at == Some(reach.revision) {
            return Err(Fault::usage(format!("{} is in the future", local(unix_ms)))
                .with_help("give the date too, as in \"2027-01-08 10:00\""));
        }
        let skew_ms = lead_ms.unsigned_abs();
        let doubt = if reach.has_stepped_back {
            Some("the leader's clock has stepped back since then".to_owned())
        } else if skew_ms >= SKEW_MS_MIN
            && client.reach(other_ms, consistency).await?.at != reach.at
        {
            let skew = format_duration(Duration::from_secs(skew_ms / 1_000));
            Some(format!(
                "the leader's clock differs by {skew} from this machine's"
            ))
        } else {
            None
        };
        if let Some(revision) = reach.at {
            printer.note(format_args!("{} is revision {revision}", local(unix_ms)));
        }
        Ok(Dated {
            unix_ms,
            reach,
            doubt,
        })
    }

    /// For a command that only reads.
    pub(super) fn warned(self) -> Dated {
        if let Some(doubt) = &self.doubt {
            write_stderr(&format!(
                "warning: you may mean another revision, because {doubt}\n"
            ));
        }
        self
    }

    /// For a command that writes.
    pub(super) fn certain(self) -> Result<Dated, Fault> {
        let Some(doubt) = &self.doubt else {
            return Ok(self);
        };
        Err(Fault::new(
            ExitCode::Refused,
            format!("the revision of that time is in doubt, because {doubt}"),
        )
        .with_known(NOTHING_WRITTEN)
        .with_help(
            "give a revision in place of the time; kvctl history PREFIX --prefix lists them",
        ))
    }

    pub(super) fn revision(&self) -> Result<u64, Fault> {
        let reach = &self.reach;
        reach.at.ok_or_else(|| {
            let what = format!("the history does not reach back to {}", local(self.unix_ms));
            Fault::new(ExitCode::Refused, what)
                .with_kind(ErrorKind::NoSuchRevision {
                    revision: reach.oldest.saturating_sub(1),
                    oldest: Some(reach.oldest),
                    newest: reach.revision,
                })
                .with_known(extent(reach))
                .with_help(format!(
                    "give a revision that kvctl history lists, or else {FROM_BACKUP}"
                ))
        })
    }
}

/// The revision that a read at this moment uses.
pub(super) async fn revision_of(
    moment: Moment,
    client: &Client,
    consistency: Consistency,
    printer: &Printer,
) -> Result<u64, Fault> {
    if let Moment::Revision(revision) = moment {
        return Ok(revision);
    }
    Dated::ask(moment, client, consistency, printer)
        .await?
        .warned()
        .revision()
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
