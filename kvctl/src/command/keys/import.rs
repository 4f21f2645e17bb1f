//! `kvctl import`: writes the keys of a file in batches, with many batches in flight.
//!
//! Every batch is one write of the client's session. So a batch that is retried after a change of
//! leader takes effect once, and batches take effect in the order of the file.

mod apostrophes;
mod csv;
mod dotenv;
mod encoding;
mod error;
mod header;
mod json;
mod layout;
mod lines;
mod options;
mod pairs;
mod progress;
mod repeats;
mod report;
mod row;
mod source;
mod table;
pub(super) mod tree;
mod tsv;

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};
use kvd_api::cause::{Cause, Limit};
use kvd_api::command::{CmpOp, Command, Compare, Op, Test, Txn};
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError, ClientOptions};
use serde_json::Value;
use tokio::sync::mpsc;

use self::error::InputError;
use self::pairs::{Pair, Pairs};
use self::progress::Progress;
use self::report::FileReport;
use self::source::{Source, refusal};
use super::pipeline::{Pipeline, batch_bytes_max};
use crate::cli::ImportArgs;
use crate::command::{Answer, argument};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::files::{self, Imported, Reading, WouldImport};
use crate::duration::rounded;
use crate::fault::Fault;
use crate::output::{Sentence, View, record, write_stderr};

/// Attempts to learn whether the longest key and value are within the limits.
const PROBES_MAX: u32 = 3;
/// Keys in flight: the cluster keeps their results until they are acknowledged.
const KEYS_IN_FLIGHT_MAX: usize = 4096;
/// Shortest timeout of a batch, so that a change of leader does not end the import.
const TIMEOUT_MIN: Duration = Duration::from_secs(30);
/// Batches that are read from the file before they can be sent.
const READ_AHEAD: usize = 16;

pub(crate) async fn run(args: ImportArgs, session: &Session) -> Result<Answer, Fault> {
    let source = Source::open(&args)?;
    let checked = match source.length {
        Some(_) => Some(source.check()?),
        None if args.resume => {
            return Err(Fault::usage(
                "--resume needs a file: a pipe cannot be compared with the earlier input",
            ));
        }
        None => None,
    };
    if let Some(report) = &checked {
        warn(report);
    }
    let pairs = source.pairs().map_err(refusal)?;
    let client = session.client_with(ClientOptions {
        timeout: session.options.timeout.max(TIMEOUT_MIN),
        prefer_leader: true,
        retry_overloaded: true,
        ..session.options.clone()
    });
    let mut progress = match &checked {
        Some(report) if report.keys > 0 => {
            check_limits(&client, report)
                .await
                .map_err(|fault| explain(fault, 0))?;
            Progress::of(client.connect().await?.cluster, report, session.printer)
        }
        Some(_) | None => Progress::none(session.printer),
    };
    if args.resume {
        progress.resume()?;
    }
    let bar = progress_bar(source.length, session.printer.quiet);
    let (batches, mut read) = mpsc::channel(READ_AHEAD);
    let size = usize::from(args.batch);
    let skipped = progress.skipped;
    // Reading a pipe may block for ever, so it has its own thread.
    let reader = std::thread::spawn(move || read_batches(pairs, skipped, size, &batches));
    let mut import = Import::new(&client, &bar, args.rate, progress);
    let result = import.run(&mut read).await;
    client.close().await;
    bar.finish_and_clear();
    result.map_err(|fault| import.give_up(fault))?;
    import.progress.remove();
    let report = reader.join().expect("reading does not panic");
    let report = report.expect("an error of the input has ended the import");
    if checked.is_none() {
        warn(&report);
    }
    Ok(Answer::confirmed(import.summary(&report), &session.printer))
}

/// Reads the file as `import` would, and shows what would be written.
pub(crate) fn dry_run(args: &ImportArgs) -> Result<Answer, Fault> {
    let report = Source::open(args)?.check()?;
    warn(&report);
    Ok(Answer::done(Preview(report)))
}

/// Checks the longest key and value of the file against the nodes' limits before the first key is
/// written: sends a transaction that only compares a key and a value of these lengths.
async fn check_limits(client: &Client, report: &FileReport) -> Result<(), Fault> {
    let ((key_bytes, key_line), (value_bytes, value_line)) =
        (report.longest_key, report.longest_value);
    let compare = Compare {
        key: vec![b'k'; key_bytes].into(),
        test: Test::Value(CmpOp::Equal, vec![0; value_bytes].into()),
    };
    let nothing = Command::Txn(Txn {
        compare: vec![compare],
        ..Txn::default()
    });
    let mut outcome = client.write(nothing.clone()).await;
    // A refusal after a slow first attempt leaves the outcome unknown. This write changes nothing,
    // so it may be sent again for a definite answer.
    for _ in 1..PROBES_MAX {
        if matches!(outcome, Err(ClientError::Unknown { .. })) {
            outcome = client.write(nothing.clone()).await;
        }
    }
    let refusal = match outcome {
        // Nodes check limits before rights, and the key of this test is none of the file.
        Ok(_) | Err(ClientError::NotAuthorised { .. }) => return Ok(()),
        Err(ClientError::Refused(refusal)) => refusal,
        Err(error) => return Err(error.into()),
    };
    let line = match refusal.cause() {
        Some(Cause::TooLarge(Limit::Key)) => Some(key_line),
        Some(Cause::TooLarge(_)) => Some(value_line),
        _ => None,
    };
    let mut fault = Fault::from(ClientError::Refused(refusal));
    if let Some(line) = line {
        fault.what = format!("line {line}: {}", fault.what);
        fault = fault.with_line(line);
    }
    Err(fault)
}

/// `--quiet` does not hide these warnings: each is about keys that may not be as they were meant.
fn warn(report: &FileReport) {
    for warning in report.warnings() {
        write_stderr(&format!("warning: {warning}\n"));
    }
}

/// Empty without `--prefix`.
pub(super) fn prefix(args: &ImportArgs) -> Result<Bytes, Fault> {
    match args.prefix.clone().map(argument) {
        // It may be a variable that is not set, and the import would then apply to all keys.
        Some(prefix) if prefix.is_empty() => Err(Fault::usage("the prefix is empty")
            .with_help("omit --prefix to import keys without one")),
        prefix => Ok(prefix.unwrap_or_default()),
    }
}

fn progress_bar(length: Option<u64>, quiet: bool) -> ProgressBar {
    let shown = io::stderr().is_terminal() && !quiet;
    let target = if shown {
        ProgressDrawTarget::stderr()
    } else {
        ProgressDrawTarget::hidden()
    };
    let bar = ProgressBar::with_draw_target(length, target);
    let template = match length {
        Some(_) => {
            "importing {bar:30} {percent:>3}%  {bytes} of {total_bytes}  {bytes_per_sec}  {msg}  eta {eta}"
        }
        None => "importing {spinner}  {bytes}  {bytes_per_sec}  {msg}",
    };
    bar.set_style(
        ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()),
    );
    bar
}

/// Pairs that are written together.
#[derive(Debug, Default, PartialEq, Eq)]
struct Batch {
    pairs: Vec<(Bytes, Bytes)>,
    /// Bytes of the keys and values.
    bytes: usize,
    /// Bytes of the file up to the last pair.
    file_bytes: usize,
}

impl Batch {
    fn push(&mut self, pair: Pair, file_bytes: usize) {
        self.bytes += pair.key.len() + pair.value.len();
        self.file_bytes = file_bytes;
        self.pairs.push((pair.key.into(), pair.value.into()));
    }
}

/// Groups the pairs after the `skipped` ones into batches. Returns `None` after an error, or if the
/// receiver is gone.
fn read_batches(
    pairs: Pairs,
    mut skipped: u64,
    size: usize,
    batches: &mpsc::Sender<Result<Batch, InputError>>,
) -> Option<FileReport> {
    let mut batch = Batch::default();
    let mut earlier_bytes = 0;
    let report = pairs.for_each(|pair, position| {
        if skipped > 0 {
            skipped -= 1;
            return Ok(());
        }
        batch.push(pair, position);
        if batch.pairs.len() >= size || batch.bytes >= batch_bytes_max(earlier_bytes) {
            earlier_bytes += batch.bytes;
            // The receiver is gone after an error from the cluster.
            let sent = batches.blocking_send(Ok(std::mem::take(&mut batch)));
            sent.map_err(InputError::new)?;
        }
        Ok(())
    });
    let rest = (!batch.pairs.is_empty()).then_some(Ok(batch));
    for message in rest.into_iter().chain(report.clone().err().map(Err)) {
        batches.blocking_send(message).ok()?;
    }
    report.ok()
}

/// A batch in flight.
struct Sent {
    keys: usize,
    bytes: usize,
    file_bytes: usize,
}

struct Import<'a> {
    client: &'a Client,
    bar: &'a ProgressBar,
    rate: Option<u32>,
    progress: Progress,
    began: Instant,
    in_flight: Pipeline<Sent>,
    keys_in_flight: usize,
    keys_sent: u64,
    keys_written: u64,
    bytes_written: u64,
}

impl<'a> Import<'a> {
    fn new(
        client: &'a Client,
        bar: &'a ProgressBar,
        rate: Option<u32>,
        progress: Progress,
    ) -> Import<'a> {
        Import {
            client,
            bar,
            rate,
            progress,
            began: Instant::now(),
            in_flight: Pipeline::new(),
            keys_in_flight: 0,
            keys_sent: 0,
            keys_written: 0,
            bytes_written: 0,
        }
    }

    async fn run(
        &mut self,
        batches: &mut mpsc::Receiver<Result<Batch, InputError>>,
    ) -> Result<(), Fault> {
        let mut error = None;
        while let Some(batch) = batches.recv().await {
            match batch {
                Ok(batch) => self.send(batch).await?,
                Err(in_file) => error = Some(in_file),
            }
        }
        while !self.in_flight.is_empty() {
            self.wait_for_oldest().await?;
        }
        error.map_or(Ok(()), |error| Err(error.into()))
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Fault> {
        while self.is_full(&batch) {
            self.wait_for_oldest().await?;
        }
        self.keep_to_rate().await?;
        let keys = batch.pairs.len();
        let bytes = batch.bytes;
        let file_bytes = batch.file_bytes;
        let write = self.client.submit(command(batch.pairs)).await?;
        self.keys_in_flight += keys;
        self.keys_sent += keys as u64;
        let sent = Sent {
            keys,
            bytes,
            file_bytes,
        };
        self.in_flight.push(write, bytes, sent);
        Ok(())
    }

    fn is_full(&self, batch: &Batch) -> bool {
        self.in_flight.must_pop() || self.keys_in_flight + batch.pairs.len() > KEYS_IN_FLIGHT_MAX
    }

    async fn wait_for_oldest(&mut self) -> Result<(), Fault> {
        let Some((sent, result)) = self.in_flight.pop().await else {
            return Ok(());
        };
        self.keys_in_flight -= sent.keys;
        if !result?.succeeded {
            return Err(crate::command::unexpected_answer());
        }
        self.keys_written += sent.keys as u64;
        self.bytes_written += sent.bytes as u64;
        self.progress.maybe_store(self.keys_written);
        self.bar.set_position(sent.file_bytes as u64);
        self.bar.set_message(counted(self.keys_written, "key"));
        Ok(())
    }

    /// Takes results while it waits, so that the progress does not fall behind.
    async fn keep_to_rate(&mut self) -> Result<(), Fault> {
        let Some(rate) = self.rate else {
            return Ok(());
        };
        let due = Duration::from_secs_f64(self.keys_sent as f64 / f64::from(rate));
        while !self.in_flight.is_empty() && self.began.elapsed() < due {
            self.wait_for_oldest().await?;
        }
        tokio::time::sleep(due.saturating_sub(self.began.elapsed())).await;
        Ok(())
    }

    /// Stores the progress of an import that has failed, and adds it to the error.
    fn give_up(&mut self, fault: Fault) -> Fault {
        self.progress.store(self.keys_written);
        let mut fault = explain(fault, self.progress.skipped + self.keys_written);
        if self.progress.is_kept() {
            fault = fault.with_known("--resume skips these keys");
        }
        if self.keys_in_flight > 0 {
            let later = counted(self.keys_in_flight, "later key");
            fault = fault.among_other_writes();
            fault = fault.with_known(format!("{later} had been sent, and may be written too"));
        }
        fault
    }

    fn summary(&self, report: &FileReport) -> Sentence<Imported> {
        let elapsed = self.began.elapsed();
        let per_second = self.keys_written as f64 / elapsed.as_secs_f64().max(0.001);
        Sentence {
            text: format!(
                "imported {}, {} in {} ({per_second:.0}/s)\n{}",
                counted(self.keys_written, "key"),
                HumanBytes(self.bytes_written),
                rounded(elapsed),
                report.understood(),
            ),
            facts: Imported {
                keys: self.keys_written,
                skipped: self.progress.skipped,
                bytes: self.bytes_written,
                seconds: elapsed.as_secs_f64(),
                reading: reading(report),
            },
        }
    }
}

/// Adds to an error how many keys were written before it: the error itself is about one write only.
fn explain(mut fault: Fault, written: u64) -> Fault {
    if written > 0 {
        fault = fault.among_other_writes();
    }
    fault.with_written(written).with_known(format!(
        "keys certainly written before: {written}; the same import can be run again"
    ))
}

fn command(pairs: Vec<(Bytes, Bytes)>) -> Command {
    let steps = pairs.into_iter().map(|(key, value)| Op::Put {
        key,
        value,
        want_previous: false,
    });
    Command::Txn(Txn {
        then: steps.collect(),
        ..Txn::default()
    })
}

fn reading(report: &FileReport) -> Reading {
    Reading {
        format: report.format.name(),
        understood: report.understood(),
        warnings: report.warnings(),
    }
}

/// What an import would write.
struct Preview(FileReport);

impl View for Preview {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        let Preview(report) = self;
        let pairs = report.first.iter();
        let mut text: Vec<u8> = pairs
            .flat_map(|(key, value)| record([&key[..], value]))
            .collect();
        if report.keys > report.first.len() as u64 {
            text.extend_from_slice(b"...\n");
        }
        let keys = counted(report.keys, "key");
        let understood = report.understood();
        text.extend(format!("{keys} would be written; {understood}\n").into_bytes());
        text
    }

    fn json(&self) -> Value {
        let Preview(report) = self;
        let pair = |(key, value): &(Vec<u8>, Vec<u8>)| files::Pair {
            key: key[..].into(),
            value: value[..].into(),
        };
        WouldImport {
            dry_run: true,
            keys: report.keys,
            first: report.first.iter().map(pair).collect(),
            reading: reading(report),
        }
        .to_json()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches(input: &[u8], size: usize) -> Vec<Result<Batch, InputError>> {
        let (sender, mut receiver) = mpsc::channel(100);
        let input = io::Cursor::new(input.to_vec());
        let pairs = Pairs::begin(Box::new(input), &options::ReadOptions::default()).unwrap();
        std::thread::spawn(move || read_batches(pairs, 0, size, &sender));
        std::iter::from_fn(|| receiver.blocking_recv()).collect()
    }

    #[test]
    fn lines_become_batches_and_the_last_line_needs_no_end() {
        let batches = batches(b"a\t1\nb\t\nc\tx\\ty", 2);
        let pairs: Vec<_> = batches
            .into_iter()
            .flat_map(|batch| batch.unwrap().pairs)
            .collect();
        assert_eq!(pairs[0], (Bytes::from("a"), Bytes::from("1")));
        assert_eq!(pairs[1], (Bytes::from("b"), Bytes::new()));
        assert_eq!(pairs[2], (Bytes::from("c"), Bytes::from("x\ty")));
    }

    #[test]
    fn a_bad_line_is_named_after_everything_before_it_was_sent() {
        let mut batches = batches(b"a\t1\nb\t2\nno tab\nc\t3\n", 100);
        assert_eq!(batches.len(), 2);
        assert_eq!(batches.remove(0).unwrap().pairs.len(), 2);
        assert_eq!(batches.remove(0).unwrap_err().line, Some(3));
    }

    #[test]
    fn a_batch_ends_at_its_size_in_keys_or_bytes() {
        assert_eq!(batches(b"a\t1\nb\t2\nc\t3\n", 2).len(), 2);
        let large = format!("a\t{0}\nb\t{0}\n", "x".repeat(batch_bytes_max(0)));
        assert_eq!(batches(large.as_bytes(), 100).len(), 2);
    }
}
