//! `kvctl timeline`: draws what the nodes did, with one lane for each.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use kvd_timeline::{Story, draw_html, draw_mermaid, draw_svg, draw_text};

use super::Answer;
use super::records::{Events, Window, collect};
use crate::cli::{Format, TimelineArgs};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, write};

/// Bytes of an existing file that are read to tell what it is.
const PROBE_BYTES: u64 = 4_096;

/// How the texts begin that kvd and kvctl write: bundles, exported contexts and other sealed files,
/// certificates, and event files.
const OWN_BEGINNINGS: [&[u8]; 4] = [b"kvd-", b"kvctl-", b"-----BEGIN ", b"{\"n\":"];

pub(super) async fn run(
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
        .and_then(|()| check_is_no_file_of_kvd(file))
        .and_then(|()| std::fs::write(file, text))
        .map_err(|error| {
            let what = format!("{} cannot be written: {error}", file.display());
            Fault::new(ExitCode::Internal, what)
        })?;
    printer.note(format_args!("wrote {}", file.display()));
    Ok(())
}

/// A drawing replaces an earlier one, but a slip of the shell's completion must not cost a backup,
/// a log or a configuration.
fn check_is_no_file_of_kvd(file: &Path) -> io::Result<()> {
    if !file.is_file() {
        return Ok(());
    }
    let mut begin = Vec::new();
    File::open(file)?
        .take(PROBE_BYTES)
        .read_to_end(&mut begin)?;
    let target = file.canonicalize()?;
    // All binary formats of kvd have a zero byte in their first header.
    let what = if begin.contains(&0) {
        "a backup, a log or another binary file"
    } else if OWN_BEGINNINGS.iter().any(|own| begin.starts_with(own)) {
        "a file of kvd"
    } else if target.extension().is_some_and(|ending| ending == "toml") {
        "a configuration"
    } else {
        return Ok(());
    };
    Err(io::Error::other(format!(
        "it is {what}, which a drawing never overwrites; choose another name"
    )))
}
