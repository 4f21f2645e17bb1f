//! `kvctl export`: prints many keys, page by page as they arrive.

mod backup;
pub(crate) mod csv;
mod envelope;
mod leased;

use std::io::{self, BufWriter, IsTerminal as _, Stdout, Write as _};

use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::wording::counted;
use kvd_client::client::{Client, Lock};
use serde_json::json;

use self::envelope::Envelope;
use self::leased::Leased;
use super::conditional::too_old;
use super::past::PastPages;
use crate::cli::{ExportArgs, FileFormat, Format};
use crate::command::{Answer, argument, trace_local_read};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::files::Pair;
use crate::escape::{escape, printable};
use crate::fault::Fault;
use crate::json::{self, key_value};
use crate::moment::Moment;
use crate::output::{Printer, output_fault, record};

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

/// `session` is not called for a backup.
pub(crate) async fn run(
    args: ExportArgs,
    session: impl FnOnce() -> Result<Session, Fault>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let mut out = Output::new(Layout::chosen(printer.format, args.format)?);
    let range = args
        .prefix
        .map_or(KeyRange::All, |prefix| KeyRange::Prefix(argument(prefix)));
    if let Some(file) = &args.backup {
        backup::export(file, &range, &mut out, printer)?;
    } else {
        let (session, query) = (session()?, RangeQuery::new(range));
        let client = session.reader(args.node.as_deref()).await?;
        let exported = match args.at {
            Some(moment) => export_past(moment, &client, query, &mut out, &session).await,
            None => export(&client, query, &mut out, &session).await,
        };
        client.close().await;
        exported?;
    }
    out.finish(printer)?;
    Ok(Answer::printed())
}

async fn export(
    client: &Client,
    query: RangeQuery,
    out: &mut Output,
    session: &Session,
) -> Result<(), Fault> {
    let mut pages = client.pages(query, session.consistency, None);
    let mut is_first = true;
    while let Some(page) = pages.next().await? {
        if std::mem::take(&mut is_first) {
            trace_local_read(&page, &session.printer);
            // The leases of all keys of this state were granted by now.
            out.leased = Leased::read(client, session.consistency).await?;
        }
        for item in &page.result.items {
            if !out.leased.is_left_out(client, &item.key).await? {
                out.add(item)?;
            }
        }
    }
    Ok(())
}

async fn export_past(
    moment: Moment,
    client: &Client,
    query: RangeQuery,
    out: &mut Output,
    session: &Session,
) -> Result<(), Fault> {
    let mut pages = PastPages::at(moment, query, client, session).await?;
    while let Some((items, leases)) = pages.next().await? {
        let leases = leases.ok_or_else(|| too_old("export --at"))?;
        for (item, lease) in items.iter().zip(leases) {
            out.add_unless_lock(item, lease)?;
        }
    }
    Ok(())
}

/// The records on standard output.
struct Output {
    out: BufWriter<Stdout>,
    /// After `out`, so that it is dropped after the buffer is written.
    envelope: Envelope,
    layout: Layout,
    count: u64,
    leased: Leased,
}

impl Output {
    fn new(layout: Layout) -> Output {
        Output {
            out: BufWriter::new(io::stdout()),
            envelope: Envelope::default(),
            layout,
            count: 0,
            leased: Leased::default(),
        }
    }

    fn add(&mut self, item: &KeyValue) -> Result<(), Fault> {
        if self.layout == Layout::Csv && self.count == 0 {
            put(&mut self.out, csv::HEADER.as_bytes())?;
        }
        if self.layout == Layout::Json {
            put(&mut self.out, self.envelope.before_item())?;
        }
        put(&mut self.out, &encode(item, self.count, self.layout)?)?;
        self.count += 1;
        Ok(())
    }

    /// As [`Output::add`], for a key whose lease is known.
    fn add_unless_lock(&mut self, item: &KeyValue, lease: u64) -> Result<(), Fault> {
        let is_of_lock = lease != 0 && Lock::lease_named_by(&item.key) == Some(lease);
        self.leased.keys += u64::from(lease != 0);
        self.leased.left_out += u64::from(is_of_lock);
        if is_of_lock { Ok(()) } else { self.add(item) }
    }

    fn finish(&mut self, printer: &Printer) -> Result<(), Fault> {
        if self.layout == Layout::Csv && self.count == 0 {
            put(&mut self.out, csv::HEADER.as_bytes())?;
        }
        if self.layout == Layout::Json {
            put(&mut self.out, &self.envelope.end())?;
        }
        self.out.flush().map_err(|error| output_fault(&error))?;
        self.leased.tell(printer);
        if io::stderr().is_terminal() && !io::stdout().is_terminal() {
            printer.note(format_args!("exported {}", counted(self.count, "key")));
        }
        Ok(())
    }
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

fn put(out: &mut BufWriter<Stdout>, bytes: &[u8]) -> Result<(), Fault> {
    out.write_all(bytes).map_err(|error| output_fault(&error))
}
