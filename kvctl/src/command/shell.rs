//! `kvctl shell`: reads commands at a prompt, or from a pipe.
//!
//! Each line runs as a process of its own. So it behaves as it does outside the shell, and Ctrl-C
//! ends only that command. The history is not stored, because values may be secrets.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::process::Stdio;

use kvd_client::text::words;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use tokio::signal::unix::{SignalKind, signal};

use super::Answer;
use crate::complete;
use crate::document::failure::ErrorKind;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;
use crate::subprocess::Inherited;

pub(super) fn run(printer: &Printer) -> Result<Answer, Fault> {
    let options = Inherited::default().with(std::env::args_os());
    if io::stdin().is_terminal() {
        prompt(&options, printer)?
    } else {
        script(&options)?
    }
    Ok(Answer::printed())
}

/// Stops at the first line that fails, with its exit code.
fn script(options: &Inherited) -> Result<(), Fault> {
    for (line, number) in io::stdin().lines().zip(1..) {
        let line = line.map_err(|error| Fault::usage(format!("line {number}: {error}")))?;
        let line = raft_net::text::decode(line.as_bytes()).text;
        // A command must not read the following lines as its value.
        let ran = run_line(&line, options, Stdio::null());
        match ran.map_err(|fault| {
            fault
                .with_line(number)
                .with_known(format!("in line {number}"))
        })? {
            None => break,
            Some(0) => {}
            Some(code) => {
                return Err(
                    Fault::new(ExitCode::Command(code), format!("line {number} failed"))
                        .with_kind(ErrorKind::LineFailed)
                        .with_line(number),
                );
            }
        }
    }
    Ok(())
}

fn prompt(options: &Inherited, printer: &Printer) -> Result<(), Fault> {
    let _survives_ctrl_c = signal(SignalKind::interrupt()).map_err(failed)?;
    let config = Config::builder().completion_type(CompletionType::List);
    let mut editor = Editor::<Tab, DefaultHistory>::with_config(config.build()).map_err(failed)?;
    editor.set_helper(Some(Tab(options.clone())));
    printer.note("Tab completes, help lists the commands, exit or Ctrl-D ends.");
    loop {
        let line = match editor.readline("kvctl> ") {
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(()),
            read => read.map_err(failed)?,
        };
        let ran = run_line(&line, options, Stdio::inherit());
        let is_understood = matches!(ran, Ok(Some(code)) if code != ExitCode::Usage.number());
        // A wrong line about a password may contain one.
        if is_understood || !line.contains("password") {
            editor.add_history_entry(line).map_err(failed)?;
        }
        match ran {
            Ok(None) => return Ok(()),
            Ok(Some(_)) => {}
            Err(fault) => printer.report(&fault),
        }
    }
}

/// Returns the exit code of the command, or `None` if the line ends the shell.
fn run_line(line: &str, options: &Inherited, input: Stdio) -> Result<Option<u8>, Fault> {
    if line.trim_start().starts_with('#') {
        return Ok(Some(0));
    }
    let words = words::split(line).map_err(Fault::usage)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut kvctl = options.kvctl().map_err(failed)?;
    match &words[..] {
        [] => return Ok(Some(0)),
        ["exit" | "quit"] => return Ok(None),
        ["kvctl", rest @ ..] | rest => kvctl.args(rest),
    };
    let status = kvctl.stdin(input).status().map_err(failed)?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(Some(code.unwrap_or(ExitCode::Cancelled.number())))
}

fn failed(error: impl std::fmt::Display) -> Fault {
    Fault::new(ExitCode::Internal, format!("the shell: {error}"))
}

/// Completes the word before the cursor.
struct Tab(Inherited);

impl Completer for Tab {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..cursor].rfind(' ').map_or(0, |space| space + 1);
        let Ok(mut words) = words::split(&line[..start]) else {
            return Ok((start, Vec::new()));
        };
        words.insert(0, "kvctl".to_owned());
        words.push(line[start..cursor].to_owned());
        let words = words.into_iter().map(OsString::from).collect();
        let found = complete::candidates(words, self.0.clone()).into_iter();
        let ended = |word: String| {
            if word.ends_with('/') {
                word
            } else {
                word + " "
            }
        };
        Ok((start, found.map(|it| ended(it.word)).collect()))
    }
}

impl Hinter for Tab {
    type Hint = String;
}

impl Highlighter for Tab {}

impl Validator for Tab {}

impl Helper for Tab {}
