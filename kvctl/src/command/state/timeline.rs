//! `kvctl timeline`: draws what the nodes did, with one lane for each.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use kvd_timeline::{Story, draw_html, draw_mermaid, draw_svg, draw_text};

use super::records::{Events, Window, collect};
use crate::cli::{Format, TimelineArgs};
use crate::command::Answer;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, write};

/// Bytes of an existing file that are read to tell what it is.
const PROBE_BYTES: u64 = 4_096;

/// How drawings begin.
const BEGINNINGS: [&[u8]; 3] = [b"<svg ", b"<!doctype html>", b"sequenceDiagram"];

/// Endings of the names of documents. No file of kvd has one of them.
const ENDINGS: [&str; 6] = ["svg", "html", "htm", "md", "mmd", "mermaid"];

pub(crate) async fn run(
    args: TimelineArgs,
    session: Result<Session, Fault>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let window = args
        .around
        .map_or_else(|| Window::last(args.since), Window::around);
    let story = collect(session, printer, &args.source, window).await?;
    let story = match args.messages {
        true => story,
        false => story.condensed(),
    };
    if story.shown().next().is_none() {
        printer.note("note: nothing was recorded in this time; --since 1h looks further back");
    }
    let files = [
        (&args.svg, draw_svg as fn(&Story) -> String),
        (&args.html, draw_html),
        (&args.mermaid, draw_mermaid),
    ];
    if files.iter().any(|(file, _)| file.is_some()) {
        for (file, draw) in files {
            if let Some(file) = file {
                save(file, &draw(&story), printer)?;
            }
        }
        return Ok(Answer::printed());
    }
    if !matches!(printer.format, Format::Auto | Format::Table) {
        printer.print(&Events(&story))?;
        for note in &story.notes {
            printer.note(format_args!("note: {note}"));
        }
        return Ok(Answer::printed());
    }
    write(draw_text(&story, args.ascii).as_bytes())?;
    Ok(Answer::printed())
}

fn save(file: &Path, text: &str, printer: &Printer) -> Result<(), Fault> {
    if file == Path::new("-") {
        return write(text.as_bytes());
    }
    let checked = kvd_client::durable_file::check_keys_stay(file, &[]);
    checked
        .and_then(|()| check_is_replaceable(file))
        .and_then(|()| std::fs::write(file, text))
        .map_err(|error| {
            let what = format!("{} cannot be written: {error}", file.display());
            Fault::new(ExitCode::Internal, what)
        })?;
    printer.note(format_args!("wrote {}", file.display()));
    Ok(())
}

/// A drawing replaces an earlier one, or a document. A slip of the shell's completion must not cost
/// a backup, a log, a certificate or a configuration.
fn check_is_replaceable(file: &Path) -> io::Result<()> {
    if !file.is_file() {
        return Ok(());
    }
    let mut begin = Vec::new();
    File::open(file)?
        .take(PROBE_BYTES)
        .read_to_end(&mut begin)?;
    let is_drawing = BEGINNINGS.iter().any(|it| begin.starts_with(it));
    let target = file.canonicalize()?;
    let ending = target.extension().unwrap_or_default();
    // A backup can have any name, but it has a zero byte in its header.
    let is_document =
        ENDINGS.iter().any(|it| ending.eq_ignore_ascii_case(it)) && !begin.contains(&0);
    match begin.is_empty() || is_drawing || is_document {
        true => Ok(()),
        false => Err(io::Error::other(
            "it exists and is not a drawing, so it is never overwritten; choose another name",
        )),
    }
}
