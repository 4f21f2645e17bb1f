//! `kvctl timeline`: draws what the nodes did, with one lane for each.

use std::path::Path;

use kvd_timeline::{Story, draw_html, draw_mermaid, draw_svg, draw_text};

use super::Answer;
use super::records::{Events, Window, clock, collect};
use crate::cli::{Format, TimelineArgs};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, write};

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
    let mut is_drawn = false;
    for (file, draw) in [
        (&args.svg, draw_svg as fn(&Story) -> String),
        (&args.html, draw_html),
        (&args.mermaid, draw_mermaid),
    ] {
        if let Some(file) = file {
            save(file, &draw(&story), printer)?;
            is_drawn = true;
        }
    }
    if is_drawn {
        return Ok(Answer::printed());
    }
    if !matches!(printer.format, Format::Auto | Format::Table) {
        printer.print(&Events(&story))?;
        for note in &story.notes {
            printer.note(format_args!("note: {note}"));
        }
        return Ok(Answer::printed());
    }
    let mut text = draw_text(&story, args.ascii);
    if let Some(first) = story.entries.first() {
        text = format!("+0.000 is {}\n\n{text}", clock(first.at_us));
    }
    write(text.as_bytes())?;
    Ok(Answer::printed())
}

fn save(file: &Path, text: &str, printer: &Printer) -> Result<(), Fault> {
    if file == Path::new("-") {
        return write(text.as_bytes());
    }
    let checked = kvd_client::durable_file::check_keys_stay(file, &[]);
    checked
        .and_then(|()| std::fs::write(file, text))
        .map_err(|error| {
            let what = format!("{} cannot be written: {error}", file.display());
            Fault::new(ExitCode::Internal, what)
        })?;
    printer.note(format_args!("wrote {}", file.display()));
    Ok(())
}
