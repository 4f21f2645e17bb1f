//! `kvctl undo`: gives keys their former values. See `docs/dev/design/039`.

mod formers;
mod plan;
mod report;
mod write;

use kvd_api::protocol::Consistency;
use kvd_client::client::Client;

use self::formers::{Formers, SavedFile};
use self::plan::Plan;
use self::report::Report;
use super::past::Dated;
use super::way_back::{self, undo_command};
use crate::cli::{Global, UndoArgs};
use crate::command::Answer;
use crate::command::confirm::{asks, confirm};
use crate::connect::Session;
use crate::document::past::Obstacle;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::moment::Moment;
use crate::output::{Printer, write_stderr};

pub(crate) async fn run(
    args: UndoArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let answer = undo(&args, global, &client, &session.printer).await;
    client.close().await;
    answer
}

async fn undo(
    args: &UndoArgs,
    global: &Global,
    client: &Client,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let greeting = client.connect().await?;
    let file = SavedFile::of(greeting.cluster, args);
    let is_resumed = file.exists();
    let formers = find_formers(args, global, &file, client, printer).await?;
    let mut plan = Plan::make(client, &formers.keys, formers.last).await?;
    if is_resumed && args.to.is_some() {
        let written;
        (written, plan.deleted_since) = formers.other_changes_since(client, args).await?;
        plan.left
            .extend(written.into_iter().map(|key| (key, Obstacle::ChangedSince)));
    }
    let changes = plan.steps.iter().map(|step| &step.change);
    let is_kept =
        way_back::is_kept_or_warn(client, write::may_be_one(&plan.steps), changes).await?;
    let mut report = Report {
        cluster: greeting.cluster_name,
        plan,
        has_hidden_keys: formers.has_hidden_keys,
        revisions: Vec::new(),
        is_dry_run: args.dry_run,
        shows_values: args.dry_run && !printer.quiet,
    };
    if !args.dry_run {
        if !report.plan.steps.is_empty() {
            if asks(global) || !printer.quiet {
                write_stderr(&report.announcement());
            }
            confirm(&format!("Do this in cluster {}?", report.cluster), global)?;
            let again = command_again(args, formers.first, global);
            let written = write::write(client, &mut report.plan, &formers, &file, &again, printer);
            report.revisions = written.await?;
            if is_kept {
                let keys = report.plan.steps.iter().map(|step| &step.change.key);
                way_back::tell(&report.revisions, keys, client, global, printer).await;
            }
        }
        file.remove(printer);
    }
    Ok(if !report.is_complete() {
        Answer::no(report)
    } else if args.dry_run {
        Answer::done(report)
    } else {
        Answer::confirmed(report, printer)
    })
}

/// The former values: those that an interrupted run has saved, or else those in the history.
async fn find_formers(
    args: &UndoArgs,
    global: &Global,
    file: &SavedFile,
    client: &Client,
    printer: &Printer,
) -> Result<Formers, Fault> {
    let saved = file.load()?;
    let first = match (args.to, &saved) {
        // The history may not have that time any more.
        (Some(Moment::Time(unix_ms)), Some(saved)) if saved.unix_ms == Some(unix_ms) => {
            Ok(saved.first)
        }
        (Some(Moment::Revision(revision)), _) => Ok(revision.saturating_add(1)),
        (Some(time), _) => {
            let dated = Dated::ask(time, client, Consistency::Linearizable, printer).await;
            dated.and_then(|dated| Ok(dated.certain()?.revision()? + 1))
        }
        (None, _) => Ok(args.revision.expect("clap requires a revision or --to")),
    };
    let Some(saved) = saved else {
        return Formers::read(client, args, first?).await;
    };
    // A recovery or a new store with the same id may have gone back behind the saved revisions.
    let is_of_this_store = saved.last <= client.newest_revision().await?;
    if is_of_this_store && first.is_ok_and(|first| first == saved.first) {
        printer.note(format_args!("continuing the undo that is saved in {file}"));
        return Ok(saved);
    }
    let finish = command_again(args, saved.first, global);
    let help = if is_of_this_store {
        format!("remove that file to give it up, or finish it: {finish}")
    } else {
        "remove that file; it has revisions that this store has not reached".to_owned()
    };
    let what = format!("another undo was interrupted, and is saved in {file}");
    Err(Fault::new(ExitCode::Refused, what)
        .with_known(NOTHING_WRITTEN)
        .with_help(help))
}

/// The command that goes on with an undo from this revision. It has no time, which may be a relative one.
fn command_again(args: &UndoArgs, first: u64, global: &Global) -> String {
    let mut words = match args.revision {
        Some(revision) => vec![revision.to_string()],
        None => vec!["--to".to_owned(), (first - 1).to_string()],
    };
    if let Some(prefix) = &args.prefix {
        // Escapes would name another prefix.
        let Some(text) = prefix
            .to_str()
            .filter(|text| !text.contains(char::is_control))
        else {
            return format!("the same command with {}", words.join(" "));
        };
        words.extend(["--prefix", text].map(str::to_owned));
    }
    if let Some(dir) = &args.save_in {
        words.extend(["--save-in".to_owned(), dir.display().to_string()]);
    }
    undo_command(words, global)
}
