//! `kvctl export`: prints many keys, page by page as they arrive.

mod leased;

use std::io::{self, BufWriter, IsTerminal as _, Write};

use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::wording::counted;
use kvd_client::client::Client;
use serde_json::json;

use self::leased::Leased;
use super::{Answer, argument, trace_local_read, warn_mixed_pages};
use crate::cli::{ExportArgs, FileFormat, Format};
use crate::connect::Session;
use crate::fault::Fault;
use crate::json::{self, bytes_value, key_value};
use crate::output::{output_fault, record};

/// Format of the records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Tsv,
    Jsonl,
    /// One JSON object with all records.
    Json,
    /// One field per line.
    Fields,
    /// Key, tab, value and newline, without escapes.
    Raw,
}

pub(super) async fn run(args: ExportArgs, session: &Session) -> Result<Answer, Fault> {
    let layout = match (session.printer.format, args.format) {
        (Format::Json, _) => Layout::Json,
        (Format::Raw, _) => Layout::Raw,
        (Format::Fields, _) => Layout::Fields,
        (Format::Jsonl, _) | (_, FileFormat::Jsonl) => Layout::Jsonl,
        (Format::Auto | Format::Table | Format::Plain, FileFormat::Tsv) => Layout::Tsv,
    };
    let range = args
        .prefix
        .map_or(KeyRange::All, |prefix| KeyRange::Prefix(argument(prefix)));
    let client = session.reader(args.node.as_deref()).await?;
    let exported = export(&client, RangeQuery::new(range), layout, session).await;
    client.close().await;
    let count = exported?;
    if io::stderr().is_terminal() && !io::stdout().is_terminal() {
        session
            .printer
            .note(format_args!("exported {}", counted(count, "key")));
    }
    Ok(Answer::printed())
}

async fn export(
    client: &Client,
    query: RangeQuery,
    layout: Layout,
    session: &Session,
) -> Result<u64, Fault> {
    let mut out = BufWriter::new(io::stdout());
    let mut count = 0;
    if layout == Layout::Json {
        put(&mut out, b"{\"v\":1,\"items\":[")?;
    }
    let mut pages = client.pages(query, session.consistency, None);
    let mut is_first = true;
    let mut leased = Leased::default();
    while let Some(page) = pages.next().await? {
        if std::mem::take(&mut is_first) {
            warn_mixed_pages(&pages, &session.printer);
            trace_local_read(&page, &session.printer);
            // The leases of all keys of this state were granted by now.
            leased = Leased::read(client, session.consistency).await?;
        }
        for item in &page.result.items {
            if leased.is_left_out(client, &item.key).await? {
                continue;
            }
            if layout == Layout::Json && count > 0 {
                put(&mut out, b",")?;
            }
            put(&mut out, &encode(item, count, layout))?;
            count += 1;
        }
    }
    if layout == Layout::Json {
        put(&mut out, b"]}\n")?;
    }
    out.flush().map_err(|error| output_fault(&error))?;
    leased.tell(&session.printer);
    Ok(count)
}

/// The record of an item, which is preceded by `before` others.
fn encode(item: &KeyValue, before: u64, layout: Layout) -> Vec<u8> {
    match layout {
        Layout::Tsv => record([item.key.as_ref(), &item.value]),
        Layout::Jsonl => {
            let line = json!({ "key": bytes_value(&item.key), "value": bytes_value(&item.value) });
            format!("{}\n", json::text(&line)).into_bytes()
        }
        Layout::Json => json::text(&key_value(item)).into_bytes(),
        Layout::Fields => {
            let fields = json::fields(&json!({ "items": { before.to_string(): key_value(item) } }));
            let lines = fields.iter();
            lines
                .flat_map(|(name, value)| record([name.as_bytes(), value]))
                .collect()
        }
        Layout::Raw => [item.key.as_ref(), b"\t", &item.value, b"\n"].concat(),
    }
}

fn put(out: &mut impl Write, bytes: &[u8]) -> Result<(), Fault> {
    out.write_all(bytes).map_err(|error| output_fault(&error))
}
