//! `kvctl top`: shows the cluster live.
//!
//! A task looks at the cluster in each interval. On a terminal, this module draws the latest look
//! and listens to the keyboard; otherwise it prints each look as a block of records.

mod look;
mod picture;
mod rate;
mod screen;

use tokio::sync::mpsc;

use crate::cli::TopArgs;
use crate::command::Answer;
use crate::connect::Session;
use crate::fault::Fault;
use crate::output::output_fault;
use crate::signals::Signals;
use look::{Look, Watcher};
use picture::Picture;
use screen::{Input, Screen};

pub(crate) async fn run(args: TopArgs, session: &Session) -> Result<Answer, Fault> {
    let mut signals = Signals::listen()?;
    let is_screen = session.printer.is_screen();
    let mut watcher = Watcher::new(session, args, is_screen).await;
    let (looks, mut arrived) = mpsc::channel(1);
    let task = tokio::spawn(async move { watcher.run(&looks).await });
    let shown = if is_screen {
        signals.interrupt(on_screen(session, &mut arrived)).await
    } else {
        signals.interrupt(in_blocks(session, &mut arrived)).await
    };
    task.abort();
    shown.unwrap_or(Ok(())).map(|()| Answer::printed())
}

type Looks = mpsc::Receiver<Result<Look, Fault>>;

async fn in_blocks(session: &Session, looks: &mut Looks) -> Result<(), Fault> {
    while let Some(look) = looks.recv().await {
        session.printer.print_live(&look?).await?;
    }
    Ok(())
}

async fn on_screen(session: &Session, looks: &mut Looks) -> Result<(), Fault> {
    // An error at the beginning is printed as that of any other command.
    let Some(first) = looks.recv().await else {
        return Ok(());
    };
    let mut picture = Picture::of(first?);
    let colours = session.printer.colours_output();
    let screen = Screen::open(colours).map_err(|error| output_fault(&error))?;
    let mut inputs = screen::inputs();
    loop {
        let drawn = screen.draw(|width, height| picture.lines(width, height));
        drawn.map_err(|error| output_fault(&error))?;
        tokio::select! {
            look = looks.recv() => match look {
                Some(look) => picture.update(look?),
                None => return Ok(()),
            },
            input = inputs.recv() => match input {
                Some(Input::Redraw) => {}
                Some(Input::Quit) | None => return Ok(()),
            },
        }
    }
}
