//! `kvctl export`: prints many keys, page by page as they arrive.

pub(crate) mod csv;
mod envelope;
mod leased;

use std::io::{self, BufWriter, IsTerminal as _, Write};

use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::wording::counted;
use kvd_client::client::Client;
use serde_json::json;

use self::envelope::Envelope;
use self::leased::Leased;
use crate::cli::{ExportArgs, FileFormat, Format};
use crate::command::{Answer, argument, trace_local_read};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::files::Pair;
use crate::escape::{escape, printable};
use crate::fault::Fault;
use crate::json::{self, key_value};
use crate::output::{output_fault, record};

/// Format of the records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Tsv,
    Csv,
    Jsonl,
    /// One JSON object with all records.
    Json,
    /// One field per line.
    Fields,
    /// Key, tab, value and newline, without escapes.
    Raw,
}

impl Layout {
    /// Scripts rely on `-o` winning over `--format tsv` and `jsonl`.
    fn chosen(output: Format, format: Option<FileFormat>) -> Result<Layout, Fault> {
        let by_output = match output {
            Format::Json => Some(Layout::Json),
            Format::Jsonl => Some(Layout::Jsonl),
            Format::Raw => Some(Layout::Raw),
            Format::Fields => Some(Layout::Fields),
            Format::Auto | Format::Table | Format::Plain => None,
        };
        match (by_output, format) {
            (Some(Layout::Json), Some(FileFormat::Json)) => Ok(Layout::Json),
            (Some(_), Some(FileFormat::Csv | FileFormat::Json)) => {
                Err(Fault::usage("--format and -o ask for different formats")
                    .with_help("leave out -o"))
            }
            (Some(layout), _) => Ok(layout),
            (None, None | Some(FileFormat::Tsv)) => Ok(Layout::Tsv),
            (None, Some(FileFormat::Csv)) => Ok(Layout::Csv),
            (None, Some(FileFormat::Json)) => Ok(Layout::Json),
            (None, Some(FileFormat::Jsonl)) => Ok(Layout::Jsonl),
        }
    }
}

pub(crate) async fn run(args: ExportArgs, session: &Session) -> Result<Answer, Fault> {
    let layout = Layout::chosen(session.printer.format, args.format)?;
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
    // Before `out`, so that it is dropped after the buffer is written.
    let mut envelope = Envelope::default();
    let mut out = BufWriter::new(io::stdout());
    let mut count = 0;
    let mut pages = client.pages(query, session.consistency, None);
    let mut is_first = true;
    let mut leased = Leased::default();
    while let Some(page) = pages.next().await? {
        if std::mem::take(&mut is_first) {
            trace_local_read(&page, &session.printer);
            // The leases of all keys of this state were granted by now.
            leased = Leased::read(client, session.consistency).await?;
            if layout == Layout::Csv {
                put(&mut out, csv::HEADER.as_bytes())?;
            }
        }
        for item in &page.result.items {
            if leased.is_left_out(client, &item.key).await? {
                continue;
            }
            if layout == Layout::Json {
                put(&mut out, envelope.before_item())?;
            }
            put(&mut out, &encode(item, count, layout)?)?;
            count += 1;
        }
    }
    if layout == Layout::Json {
        put(&mut out, &envelope.end())?;
    }
    out.flush().map_err(|error| output_fault(&error))?;
    leased.tell(&session.printer);
    Ok(count)
}

/// The record of an item, which is preceded by `before` others.
fn encode(item: &KeyValue, before: u64, layout: Layout) -> Result<Vec<u8>, Fault> {
    Ok(match layout {
        Layout::Csv => csv_row(item)?,
        Layout::Tsv => record([item.key.as_ref(), &item.value]),
        Layout::Jsonl => {
            let line = Pair {
                key: item.key[..].into(),
                value: item.value[..].into(),
            };
            format!("{}\n", json::text(&line.to_json())).into_bytes()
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
    })
}

fn csv_row(item: &KeyValue) -> Result<Vec<u8>, Fault> {
    let (Ok(key), Ok(value)) = (str::from_utf8(&item.key), str::from_utf8(&item.value)) else {
        let key = escape(&item.key);
        return Err(Fault::usage(format!(
            "csv holds only text, and the key {key} or its value is not UTF-8"
        ))
        .with_known("the output is incomplete")
        .with_help("--format tsv and --format jsonl hold any bytes"));
    };
    let row = csv::row(key, value);
    // CSV has no escapes for the characters that control a terminal.
    let has_control = row.contains(|c: char| c.is_control() && c != '\n');
    Ok(if has_control && io::stdout().is_terminal() {
        printable(row.as_bytes()).into_bytes()
    } else {
        row.into_bytes()
    })
}

fn put(out: &mut impl Write, bytes: &[u8]) -> Result<(), Fault> {
    out.write_all(bytes).map_err(|error| output_fault(&error))
}
