//! Lets `export` take `-o csv` and `-o tsv`, which no other command has, as its `--format`, and
//! lets that option win over `KVCTL_OUTPUT`.

use std::ffi::OsString;

use clap::Command;

use super::command_places;
use crate::cli::{Cli, ExportArgs, FileFormat, Format, Verb};

/// Replaces an output format that comes from the variable by the one that `--format` asks for.
pub(super) fn override_variable(cli: &mut Cli) {
    if let Verb::Export(ExportArgs {
        format: Some(format),
        ..
    }) = &cli.verb
    {
        cli.global.output = match format {
            FileFormat::Tsv | FileFormat::Csv => Format::Plain,
            FileFormat::Json => Format::Json,
            FileFormat::Jsonl => Format::Jsonl,
        };
    }
}

pub(super) fn from_output(root: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    let command = command_places(root, &words).first().copied();
    let Some(command) = command.filter(|at| words[*at] == "export") else {
        return words;
    };
    let mut options = (1..words.len()).take_while(|at| words[*at] != "--");
    if let Some((at, (format, count))) =
        options.find_map(|at| Some((at, file_format(&words[at..])?)))
    {
        words.drain(at..at + count);
        let command = if at < command {
            command - count
        } else {
            command
        };
        words.insert(command + 1, format!("--format={format}").into());
    }
    words
}

/// The file format that these words begin by asking for, and how many words that takes.
fn file_format(words: &[OsString]) -> Option<(&'static str, usize)> {
    let first = words.first()?.to_str()?;
    let rest = first
        .strip_prefix("--output")
        .or(first.strip_prefix("-o"))?;
    let (name, count) = match rest {
        "" => (words.get(1)?.to_str()?, 2),
        _ => (rest.strip_prefix('=').unwrap_or(rest), 1),
    };
    let format = ["csv", "tsv"].into_iter().find(|format| *format == name)?;
    Some((format, count))
}
