//! `kvctl txn`: changes several keys together, if all conditions hold.

pub(crate) mod each;

use std::io::{IsTerminal as _, Read as _};
use std::path::Path;

use kvd_api::command::{CommandResult, OpResult};
use kvd_api::limits::StoreLimits;
use kvd_api::transaction::Transaction;
use kvd_api::wording::counted;
use kvd_client::text::size::format_bytes;
use kvd_client::text::transaction;
use serde_json::Value;

use crate::cli::TxnArgs;
use crate::command::Answer;
use crate::connect::Session;
use crate::document::keys::TransactionText;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, Sentence, View};

/// Prints how a transaction is understood.
pub(crate) fn explain(args: &TxnArgs, printer: &Printer) -> Result<Answer, Fault> {
    let parsed = read(args.file.as_deref())?;
    printer.note("nothing is run");
    let text = transaction::explain(&parsed);
    Ok(Answer::done(Sentence {
        facts: TransactionText {
            lines: text.lines().map(str::to_owned).collect(),
        },
        text,
    }))
}

pub(crate) async fn run(args: TxnArgs, session: &Session) -> Result<Answer, Fault> {
    let parsed = read(args.file.as_deref())?;
    let client = session.client();
    let result = match args.request_id {
        Some(id) => client.run_named_transaction(parsed, id).await,
        None => client.run_transaction(parsed).await,
    };
    client.close().await;
    let result = result?;
    let is_cut = |step: &OpResult| matches!(step, OpResult::Range(read) if read.more);
    if let Some(step) = result.results.iter().position(is_cut) {
        session.printer.print(&Ran(result))?;
        return Err(cut(step + 1).after_result());
    }
    let code = if result.succeeded {
        ExitCode::Done
    } else {
        ExitCode::No
    };
    Ok(Answer {
        view: Some(Box::new(Ran(result))),
        code,
    })
}

/// The error of a transaction whose reads did not fit into its answer.
fn cut(step: usize) -> Fault {
    let StoreLimits {
        answer_items,
        answer_bytes,
        ..
    } = StoreLimits::default();
    let size = format_bytes(answer_bytes as u64);
    Fault::new(
        ExitCode::Refused,
        format!("the keys that step {step} has read are incomplete"),
    )
    .with_known(format!(
        "all reads of a transaction return at most {} or {size}",
        counted(answer_items, "key")
    ))
    .with_known("the transaction has run, and its writes took effect")
    .with_help("kvctl get --prefix --rev REV reads keys as they were at an earlier revision")
}

fn read(file: Option<&Path>) -> Result<Transaction, Fault> {
    let (name, bytes) = read_text(file)?;
    transaction::parse(&bytes)
        .map_err(|error| malformed(format!("{name}, {error}")).with_line(error.line as u64))
}

/// The name and the content of the input.
fn read_text(file: Option<&Path>) -> Result<(String, Vec<u8>), Fault> {
    let file = file.filter(|file| file.as_os_str() != "-");
    let name = file.map_or("standard input".into(), |file| file.display().to_string());
    let fault = |error| Fault::usage(format!("{name}: {error}"));
    let mut bytes = Vec::new();
    match file {
        Some(file) => bytes = std::fs::read(file).map_err(fault)?,
        None if std::io::stdin().is_terminal() => {
            crate::output::write_stderr(
                "end the transaction with Ctrl-D; kvctl txn --help shows its form\n",
            );
            std::io::stdin().read_to_end(&mut bytes).map_err(fault)?;
        }
        None => drop(std::io::stdin().read_to_end(&mut bytes).map_err(fault)?),
    }
    Ok((name, bytes))
}

fn malformed(what: String) -> Fault {
    Fault::usage(what)
        .with_known("nothing was written")
        .with_help("kvctl txn --help shows the form of a transaction")
}

/// The result of a transaction, one line for each step.
struct Ran(CommandResult);

impl View for Ran {
    fn human(&self) -> Vec<u8> {
        let result = &self.0;
        let which = if result.succeeded {
            "all conditions held"
        } else {
            "a condition did not hold"
        };
        let mut text = format!("{which}, revision {}\n", result.revision).into_bytes();
        text.extend(self.plain());
        text
    }

    fn plain(&self) -> Vec<u8> {
        transaction::result_text(&self.0).into_bytes()
    }

    fn json(&self) -> Value {
        transaction::result_json(&self.0)
    }
}
