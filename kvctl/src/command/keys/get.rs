//! `kvctl get`: reads one key, a prefix or a range.

use std::ffi::OsString;

use bytes::Bytes;
use kvd_api::command::{KeyValue, RangeQuery, RangeResult};
use kvd_client::client::{Client, ReadAnswer};
use kvd_client::text::documents::{Item, Key};
use serde_json::Value;

use super::past::{Leases, PastPages};
use super::range::range;
use crate::cli::{Format, GetArgs};
use crate::command::{Answer, argument, read_all, shown, trace_local_read, unexpected_answer};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::failure::ErrorKind;
use crate::document::keys;
use crate::escape::printable;
use crate::fault::Fault;
use crate::moment::Moment;
use crate::output::{View, record};

pub(crate) async fn run(args: GetArgs, session: &Session) -> Result<Answer, Fault> {
    let key = argument(args.key);
    let one = !args.prefix && args.range.is_none();
    let query = RangeQuery {
        // Past revisions are counted by reading the keys.
        keys_only: args.keys || args.count,
        count_only: args.count,
        ..RangeQuery::new(range(&key, args.prefix, args.range)?)
    };
    let client = session.reader(args.node.as_deref()).await?;
    let is_json = matches!(
        session.printer.format,
        Format::Json | Format::Jsonl | Format::Fields
    );
    let answer = match (args.rev, args.at) {
        (Some(revision), _) => {
            read_past(
                PastPages::new(revision, query, &client, session),
                args.limit,
            )
            .await
        }
        (None, Some(moment)) => read_at(moment, session, &client, query, args.limit).await,
        _ if args.meta || is_json => read_with_leases(session, &client, query, args.limit).await,
        _ => read_all(session, &client, query, args.limit)
            .await
            .map(|answer| (answer, None)),
    };
    client.close().await;
    let (answer, leases) = answer?;
    trace_local_read(&answer, &session.printer);
    if args.count {
        return Ok(Answer::done(Count::of(&answer)));
    }
    if one && !args.meta && !args.keys {
        return value_of(&key, args.default, answer, lease_at(&leases, 0));
    }
    if one && answer.result.items.is_empty() {
        return Err(absent(&key));
    }
    let fields = Fields {
        values: !args.keys,
        meta: args.meta,
    };
    Ok(Answer::done(Items {
        answer,
        leases,
        fields,
    }))
}

/// Reads all pages of the present state, up to `limit` keys.
async fn read_with_leases(
    session: &Session,
    client: &Client,
    query: RangeQuery,
    limit: Option<u64>,
) -> Result<(ReadAnswer, Leases), Fault> {
    let mut pages = client
        .pages(query, session.consistency, limit)
        .with_leases();
    let mut answer = pages.next().await?.ok_or_else(unexpected_answer)?;
    let mut leases = pages.leases().map(<[u64]>::to_vec);
    while let Some(page) = pages.next().await? {
        answer.result.items.extend(page.result.items);
        append(&mut leases, pages.leases());
    }
    Ok((answer, leases))
}

/// Adds the leases of a further page. If one page lacks them, none are shown.
fn append(leases: &mut Leases, page: Option<&[u64]>) {
    match (leases.as_mut(), page) {
        (Some(leases), Some(page)) => leases.extend(page),
        _ => *leases = None,
    }
}

fn lease_at(leases: &Leases, position: usize) -> Option<u64> {
    leases.as_ref()?.get(position).copied()
}

/// Reads all pages of the state at a moment, up to `limit` keys.
pub(super) async fn read_at(
    moment: Moment,
    session: &Session,
    client: &Client,
    query: RangeQuery,
    limit: Option<u64>,
) -> Result<(ReadAnswer, Leases), Fault> {
    read_past(PastPages::at(moment, query, client, session).await?, limit).await
}

async fn read_past(
    mut pages: PastPages<'_>,
    limit: Option<u64>,
) -> Result<(ReadAnswer, Leases), Fault> {
    let limit = limit.map_or(usize::MAX, |limit| {
        usize::try_from(limit).unwrap_or(usize::MAX)
    });
    let mut items = Vec::new();
    let mut leases = Some(Vec::new());
    while let Some((page, of_page)) = pages.next().await? {
        items.extend(page);
        append(&mut leases, of_page.as_deref());
        if items.len() >= limit {
            break;
        }
    }
    items.truncate(limit);
    let answer = ReadAnswer {
        result: RangeResult {
            count: items.len() as u64,
            items,
            more: false,
            revision: pages.revision,
        },
        applied: 0,
        local: false,
    };
    Ok((answer, leases))
}

fn absent(key: &[u8]) -> Fault {
    Fault::no(format!("there is no key {}", shown(key)))
        .with_kind(ErrorKind::NoSuchKey { key: key.into() })
}

fn value_of(
    key: &Bytes,
    default: Option<OsString>,
    answer: ReadAnswer,
    lease: Option<u64>,
) -> Result<Answer, Fault> {
    let (revision, local) = (answer.result.revision, answer.local);
    let item = answer.result.items.into_iter().next();
    match (item, default) {
        (Some(item), _) => Ok(Answer::done(OneValue {
            value: item.value.clone(),
            item: Some(Item::with_lease(&item, lease)),
            revision,
            local,
        })),
        (None, Some(default)) => Ok(Answer::done(OneValue {
            value: argument(default),
            item: None,
            revision,
            local,
        })),
        (None, None) => Err(absent(key)),
    }
}

/// The value of one key, which is printed without escapes so that it can be piped.
struct OneValue {
    value: Bytes,
    item: Option<Item>,
    revision: u64,
    local: bool,
}

impl View for OneValue {
    /// Escapes control characters, which could change the terminal's state, and ends with a
    /// newline.
    fn human(&self) -> Vec<u8> {
        let mut text = printable(&self.value);
        if !text.ends_with('\n') {
            text.push('\n');
        }
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.value.to_vec()
    }

    fn json(&self) -> Value {
        let (revision, local) = (self.revision, self.local);
        match &self.item {
            Some(item) => keys::FoundValue {
                item: item.clone(),
                revision,
                local,
            }
            .to_json(),
            None => keys::DefaultValue {
                value: self.value[..].into(),
                default: true,
                revision,
                local,
            }
            .to_json(),
        }
    }
}

/// Number of keys.
struct Count {
    count: u64,
    revision: u64,
    local: bool,
}

impl Count {
    fn of(answer: &ReadAnswer) -> Count {
        Count {
            count: answer.result.count,
            revision: answer.result.revision,
            local: answer.local,
        }
    }
}

impl View for Count {
    fn human(&self) -> Vec<u8> {
        format!("{}\n", self.count).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.human()
    }

    fn json(&self) -> Value {
        keys::KeyCount {
            count: self.count,
            revision: self.revision,
            local: self.local,
        }
        .to_json()
    }
}

/// Fields that are printed for each key.
#[derive(Clone, Copy)]
pub(crate) struct Fields {
    pub(crate) values: bool,
    pub(crate) meta: bool,
}

/// Several keys.
pub(crate) struct Items {
    pub(crate) answer: ReadAnswer,
    pub(crate) leases: Leases,
    pub(crate) fields: Fields,
}

impl Items {
    /// The keys, each with its lease if that is known.
    fn items(&self) -> impl Iterator<Item = (&KeyValue, Option<u64>)> {
        let items = self.answer.result.items.iter().enumerate();
        items.map(|(position, item)| (item, lease_at(&self.leases, position)))
    }

    fn line(&self, item: &KeyValue, lease: Option<u64>) -> Vec<u8> {
        let lease = lease.map_or_else(|| "-".to_owned(), |lease| lease.to_string());
        let numbers =
            [item.version, item.create_revision, item.mod_revision].map(|n| n.to_string());
        let mut fields: Vec<&[u8]> = vec![&item.key];
        if self.fields.values {
            fields.push(&item.value);
        }
        if self.fields.meta {
            fields.extend(numbers.iter().chain([&lease]).map(String::as_bytes));
        }
        record(fields)
    }
}

impl View for Items {
    fn human(&self) -> Vec<u8> {
        let mut text = Vec::new();
        if self.fields.meta {
            let value = if self.fields.values { "\tVALUE" } else { "" };
            text.extend_from_slice(
                format!("KEY{value}\tVERSION\tCREATED\tMODIFIED\tLEASE\n").as_bytes(),
            );
        }
        text.extend(self.plain());
        text
    }

    fn plain(&self) -> Vec<u8> {
        self.items()
            .flat_map(|(item, lease)| self.line(item, lease))
            .collect()
    }

    fn json(&self) -> Value {
        let (revision, local) = (self.answer.result.revision, self.answer.local);
        let items = self.items();
        if self.fields.values {
            keys::Items {
                items: items
                    .map(|(item, lease)| Item::with_lease(item, lease))
                    .collect(),
                revision,
                local,
            }
            .to_json()
        } else {
            keys::Keys {
                items: items
                    .map(|(item, lease)| Key::with_lease(item, lease))
                    .collect(),
                revision,
                local,
            }
            .to_json()
        }
    }

    /// The values without escapes, one per line; with `--keys` the keys.
    fn raw(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for item in &self.answer.result.items {
            bytes.extend_from_slice(if self.fields.values {
                &item.value
            } else {
                &item.key
            });
            bytes.push(b'\n');
        }
        bytes
    }

    fn list(&self) -> Option<&'static str> {
        Some("items")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(bytes: &'static [u8]) -> OneValue {
        OneValue {
            value: Bytes::from_static(bytes),
            item: None,
            revision: 1,
            local: false,
        }
    }

    #[test]
    fn a_piped_value_is_byte_exact_and_on_a_terminal_it_ends_its_line() {
        assert_eq!(value(b"a\tb").plain(), b"a\tb");
        assert_eq!(value(b"\xff\n\x00").raw(), b"\xff\n\x00");
        assert_eq!(value(b"red").human(), b"red\n");
        assert_eq!(value(b"red\n").human(), b"red\n");
        // An escape sequence would change the terminal's colours.
        assert_eq!(value(b"\x1b[31m").human(), b"\\x1b[31m\n");
    }
}
