//! `kvctl history`: the kept versions of a key, or the revisions below a prefix. The oldest come first.

mod revisions;

use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::{Consistency, Refusal};
use kvd_client::client::{Client, ClientError, Revision};
use serde_json::Value;

use self::revisions::{Revisions, Summary};
use super::change::{Details, Shown};
use super::past::{self, Dated, extent};
use super::range::range;
use crate::cli::{Format, HistoryArgs};
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::failure::ErrorKind;
use crate::document::keys::History;
use crate::fault::Fault;
use crate::moment::Moment;
use crate::output::{Printer, View};

const WAITING_LINES_MAX: usize = 1_000;

pub(crate) async fn run(args: HistoryArgs, session: &Session) -> Result<Answer, Fault> {
    if args.key.is_empty() && !args.prefix {
        return Err(Fault::usage("a key has at least one byte"));
    }
    let client = session.client();
    let answer = list(&args, &client, &session.printer).await;
    client.close().await;
    answer
}

async fn list(args: &HistoryArgs, client: &Client, printer: &Printer) -> Result<Answer, Fault> {
    let key = argument(args.key.clone());
    let window = Window::find(args, range(&key, args.prefix, None)?, client, printer).await?;
    let complete = window.is_complete;
    // Lines need not wait for the end of a long list.
    let is_by_line = printer.is_plain() || printer.format == Format::Jsonl;
    if args.prefix && !args.each {
        let mut list = Revisions {
            summaries: Vec::new(),
            complete,
        };
        let take = |revision| {
            if is_by_line && list.summaries.len() >= WAITING_LINES_MAX {
                printer.print(&list)?;
                list.summaries.clear();
            }
            list.summaries.push(Summary::of(revision));
            Ok(())
        };
        window.visit(args, client, take).await?;
        return Ok(Answer::done(list));
    }
    let details = Details {
        previous: false,
        authors: args.authors || args.prefix,
    };
    let mut list = Kept {
        changes: Vec::new(),
        complete,
    };
    let take = |revision: Revision| {
        if is_by_line && list.changes.len() >= WAITING_LINES_MAX {
            printer.print(&list)?;
            list.changes.clear();
        }
        let (authorship, changes) = (revision.authorship.as_ref(), revision.changes.into_iter());
        list.changes
            .extend(changes.map(|change| details.of(change, authorship)));
        Ok(())
    };
    window.visit(args, client, take).await?;
    if list.changes.is_empty() && !is_narrowed(args) {
        let present = if args.authors {
            client.authored(key.clone()).await?
        } else {
            None
        };
        let (item, author) = present.ok_or_else(|| no_versions(&key))?;
        list.changes.push(details.of(item.into(), Some(&author)));
    }
    Ok(Answer::done(list))
}

/// Whether the question is another one than that for all versions of a key.
fn is_narrowed(args: &HistoryArgs) -> bool {
    args.prefix || args.since.is_some() || args.until.is_some() || args.author.is_some()
}

fn no_versions(key: &[u8]) -> Fault {
    Fault::no(format!("{} has no kept versions", shown(key)))
        .with_kind(ErrorKind::NoSuchKey { key: key.into() })
        .with_known("kvctl get shows the present value of a key that was not changed lately")
}

fn overtaken(error: ClientError) -> Fault {
    if let ClientError::Refused(Refusal::NoSuchRevision { .. }) = error {
        return Fault::from(error)
            .with_help("a compaction has overtaken the list; run the command again");
    }
    error.into()
}

/// The kept part of the question.
struct Window {
    range: KeyRange,
    first: u64,
    last: u64,
    /// No revision of the question was dropped.
    is_complete: bool,
}

impl Window {
    async fn find(
        args: &HistoryArgs,
        range: KeyRange,
        client: &Client,
        printer: &Printer,
    ) -> Result<Window, Fault> {
        let consistency = Consistency::Linearizable;
        // Counting the keys tests the right to them, also if no revision is kept.
        let query = RangeQuery {
            count_only: true,
            ..RangeQuery::new(range.clone())
        };
        let newest = client.read(query, consistency).await?.result.revision;
        let oldest = client.oldest_revision().await?;
        let mut kept = format!("the history begins at revision {oldest}");
        let first = match args.since {
            None => Some(1),
            Some(Moment::Revision(revision)) => Some(revision.max(1)),
            Some(time) => {
                let Dated { unix_ms, reach, .. } = Dated::ask(time, client, consistency, printer)
                    .await?
                    .warned();
                kept = extent(&reach);
                // The changes of that very millisecond belong to the answer.
                let before = client
                    .reach(unix_ms.saturating_sub(1), consistency)
                    .await?
                    .at;
                before.or(reach.at).map(|revision| revision + 1)
            }
        };
        let last = match args.until {
            None => newest,
            Some(moment) => past::revision_of(moment, client, consistency, printer).await?,
        };
        // A time without its colon is a number too. A script that polls asks for the next revision.
        for (moment, most) in [(args.since, newest + 1), (args.until, newest)] {
            if let Some(Moment::Revision(asked)) = moment
                && asked > most
            {
                return Err(ClientError::Refused(Refusal::NoSuchRevision {
                    asked,
                    oldest,
                    newest,
                })
                .into());
            }
        }
        if first.is_some_and(|first| args.until.is_some() && first > last + 1) {
            return Err(Fault::usage("--since is later than --until"));
        }
        let is_complete = first.is_some_and(|first| first >= oldest);
        if !is_complete && is_narrowed(args) {
            printer.note(format_args!("note: earlier changes may be missing: {kept}"));
        }
        Ok(Window {
            range,
            first: first.unwrap_or(0).max(oldest),
            last: last.min(newest),
            is_complete,
        })
    }

    async fn visit(
        self,
        args: &HistoryArgs,
        client: &Client,
        mut take: impl FnMut(Revision) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut watch = client.watch(self.range).from_revision(self.first);
        if args.authors || args.prefix || args.author.is_some() {
            watch = watch.with_authors();
        }
        while let Some(revision) = watch.next_until(self.last).await.map_err(overtaken)? {
            if revision.revision > self.last {
                break;
            }
            let author = revision.authorship.as_ref().map(|it| it.author.user());
            if args.author.is_none() || args.author.as_deref() == author {
                take(revision)?;
            }
        }
        Ok(())
    }
}

/// Changes of single keys.
struct Kept {
    changes: Vec<Shown>,
    complete: bool,
}

impl View for Kept {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        self.changes.iter().flat_map(Shown::plain).collect()
    }

    fn json(&self) -> Value {
        let changes = self.changes.iter().map(Shown::document).collect();
        History {
            changes,
            complete: self.complete,
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("changes")
    }
}
