//! `kvctl txn --each`: runs each line as a transaction of its own, in order.

use kvd_api::transaction::Transaction;
use kvd_client::client::Client;
use kvd_client::text::transaction::parse;
use serde_json::Value;

use super::{malformed, read_text};
use crate::cli::TxnArgs;
use crate::command::Answer;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::keys::TransactionLine;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, View, record};

pub(crate) async fn run(args: &TxnArgs, session: &Session) -> Result<Answer, Fault> {
    let (name, text) = read_text(args.file.as_deref())?;
    let lines = parse_lines(&name, &text)?;
    let client = session.client();
    let ran = run_lines(lines, &client, &session.printer).await;
    client.close().await;
    match ran? {
        0 => Ok(Answer::printed()),
        failed => Err(
            Fault::no(format!("a condition did not hold in {failed} of the lines"))
                .with_known("all lines have run")
                .after_result(),
        ),
    }
}

/// The transactions with the numbers of their lines. All are read before the first one runs.
fn parse_lines(name: &str, text: &[u8]) -> Result<Vec<(usize, Transaction)>, Fault> {
    let is_comment = |line: &[u8]| matches!(line.trim_ascii_start(), [] | [b'#', ..]);
    let lines = (1..).zip(text.split(|byte| *byte == b'\n'));
    let lines = lines.filter(|(_, line)| !is_comment(line));
    let parsed = lines.map(|(number, line)| match parse(line) {
        Ok(transaction) => Ok((number, transaction)),
        Err(error) => {
            Err(malformed(format!("{name}, line {number}: {}", error.why)).with_line(number as u64))
        }
    });
    parsed.collect()
}

/// Prints each result at once, so that the output shows how far an interrupted command came.
/// Returns the number of lines whose conditions did not hold.
async fn run_lines(
    lines: Vec<(usize, Transaction)>,
    client: &Client,
    printer: &Printer,
) -> Result<usize, Fault> {
    let mut failed = 0;
    for (line, transaction) in lines {
        let ran = client.run_transaction(transaction).await;
        let result = ran.map_err(|error| stopped_at(line, error.into()))?;
        failed += usize::from(!result.succeeded);
        let ran = RanLine {
            line,
            succeeded: result.succeeded,
            revision: result.revision,
        };
        printer.print_live(&ran).await?;
    }
    Ok(failed)
}

fn stopped_at(line: usize, fault: Fault) -> Fault {
    let rest = |line| format!("tail -n +{line} FILE | kvctl txn --each");
    let help = if fault.code == ExitCode::Unknown {
        format!(
            "read the keys of line {line}; if it took effect: {}",
            rest(line + 1)
        )
    } else {
        format!("fix the cause, then: {}", rest(line))
    };
    fault
        .with_line(line as u64)
        .with_known(format!(
            "that concerns line {line}; the lines before it have run, those after it have not"
        ))
        .with_help(help)
}

struct RanLine {
    line: usize,
    succeeded: bool,
    revision: u64,
}

impl View for RanLine {
    fn human(&self) -> Vec<u8> {
        let which = if self.succeeded {
            "done"
        } else {
            "a condition did not hold"
        };
        format!("line {}: {which}, revision {}\n", self.line, self.revision).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let word = if self.succeeded { "done" } else { "failed" };
        let (line, revision) = (self.line.to_string(), self.revision.to_string());
        record([line.as_bytes(), word.as_bytes(), revision.as_bytes()])
    }

    fn json(&self) -> Value {
        TransactionLine {
            line: self.line,
            succeeded: self.succeeded,
            revision: self.revision,
        }
        .to_json()
    }
}
