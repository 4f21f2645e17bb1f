//! `kvctl timeline`: draws what the nodes did, with one lane for each.

use kvd_timeline::{Story, draw_html, draw_mermaid, draw_svg, draw_text};

use super::records::{Events, Window, collect};
use crate::cli::{Format, TimelineArgs};
use crate::command::{Answer, drawing};
use crate::connect::Session;
use crate::fault::Fault;
use crate::output::{Printer, write};

pub(crate) async fn run(
    args: TimelineArgs,
    session: Result<Session, Fault>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let window = args
        .around
        .map_or_else(|| Window::last(args.since), Window::around);
    let story = collect(session, printer, &args.source, window).await?;
    let story = if args.messages {
        story
    } else {
        story.condensed()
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
                drawing::save(file, &draw(&story), printer)?;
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
