//! `kvctl timeline --list`: lists what the nodes recorded.

use std::time::Duration;

use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, NodeError};
use kvd_timeline::Story;

use super::records::{Events, Tail, Window, collect};
use crate::cli::{Format, TimelineArgs};
use crate::command::Answer;
use crate::command::nodes::{check_admitted, check_answered, fault_of};
use crate::connect::Session;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// Pause between two questions with `--follow`.
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn run(
    args: TimelineArgs,
    session: Result<Session, Fault>,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let window = args
        .around
        .map_or_else(|| Window::last(args.since), Window::around);
    if args.follow {
        let session = session?;
        let mut signals = Signals::listen()?;
        let client = session.client();
        let following = follow(&client, &session, &args, window);
        let followed = signals.interrupt(following).await.unwrap_or(Ok(()));
        client.close().await;
        return followed.map(|()| Answer::printed());
    }
    let story = collect(session, printer, &args.source, window).await?;
    print(&story, printer).await?;
    Ok(Answer::printed())
}

async fn print(story: &Story, printer: &Printer) -> Result<(), Fault> {
    printer.print_live(&Events(story)).await?;
    for note in &story.notes {
        printer.note(format_args!("note: {note}"));
    }
    Ok(())
}

/// Prints new records until the command is interrupted or its output is closed.
async fn follow(
    client: &Client,
    session: &Session,
    args: &TimelineArgs,
    window: Window,
) -> Result<(), Fault> {
    let mut survey = client.cluster_status().await;
    check_answered(&survey, session.options.timeout)?;
    let mut tail = Tail::new(window);
    let mut printer = session.printer;
    if printer.format == Format::Json {
        // There is no end at which one object could be complete.
        printer.format = Format::Jsonl;
    }
    loop {
        let news = tail.read(client, &survey, &args.source.nodes).await?;
        for (name, error) in news.lost {
            printer.note(format_args!("note: {name} sends no events: {error}"));
            match error {
                NodeError::Refused(Refusal::NotAuthorised { .. }) => {
                    return Err(fault_of(&name, &error));
                }
                NodeError::Refused(_) | NodeError::NotTaken { .. } => {
                    return Err(Fault::usage(error));
                }
                _ => {}
            }
        }
        print(&news.story, &printer).await?;
        tokio::time::sleep(PAUSE).await;
        survey = client.cluster_status().await;
        check_admitted(&survey, session.options.timeout)?;
    }
}
