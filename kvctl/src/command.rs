//! Runs the commands: one per file, in the groups of the help. Each returns its output as a
//! [`View`]; only `export` and other bulk commands print while they run.

mod admin;
mod bench;
mod budget;
mod chart;
mod confirm;
mod drawing;
mod etcd;
mod keys;
mod locks;
mod manual;
mod nodes;
mod progress;
mod rights;
mod shell;
mod state;
mod table;
mod trust;
mod version;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use bytes::Bytes;
use kvd_api::command::{CommandResult, OpResult, RangeQuery};
use kvd_api::lease::LeaseInfo;
use kvd_client::client::{Client, ClientError, ReadAnswer};

use crate::cli::{BackupVerb, Cli, Format, Global, MemberCommand, Verb};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::memory::Memory;
use crate::output::{Printer, Sentence, View};

/// The output and exit code of a command.
pub(crate) struct Answer {
    pub(crate) view: Option<Box<dyn View>>,
    pub(crate) code: ExitCode,
}

impl Answer {
    fn done(view: impl View + 'static) -> Answer {
        Answer {
            view: Some(Box::new(view)),
            code: ExitCode::Done,
        }
    }

    /// The answer is no, and the output says why.
    fn no(view: impl View + 'static) -> Answer {
        Answer {
            view: Some(Box::new(view)),
            code: ExitCode::No,
        }
    }

    /// A success whose output only confirms it: `--quiet` suppresses it, except as JSON, because a
    /// program would take empty output for a failure.
    fn confirmed(view: impl View + 'static, printer: &Printer) -> Answer {
        let is_for_programs = matches!(printer.format, Format::Json | Format::Jsonl);
        if printer.quiet && !is_for_programs {
            Answer::printed()
        } else {
            Answer::done(view)
        }
    }

    /// The success of a repeated step. Only JSON has output, because a script may take any other
    /// for what the step makes, such as a token.
    fn unchanged(why: String, view: impl View + 'static, printer: &Printer) -> Answer {
        printer.note(why + "; nothing was changed");
        match printer.format {
            Format::Json | Format::Jsonl | Format::Fields => Answer::done(view),
            _ => Answer::printed(),
        }
    }

    /// As [`Answer::unchanged`], for facts without a view of their own.
    fn already<T>(text: String, facts: T, printer: &Printer) -> Answer
    where
        Sentence<T>: View + 'static,
    {
        Answer::unchanged(text.clone(), Sentence { text, facts }, printer)
    }

    fn printed() -> Answer {
        Answer {
            view: None,
            code: ExitCode::Done,
        }
    }
}

/// Runs a command.
pub(crate) async fn run(cli: Cli, memory: &Memory) -> Result<Answer, Fault> {
    let answer = dispatch(cli.verb, &cli.global, memory).await;
    // A second session has nothing to store in the context.
    if let Err(fault) = &answer
        && let Some(budget_bytes) = fault.full_budget()
        && let Ok(session) = Session::new(&cli.global, &Memory::default())
    {
        return Err(budget::explain(fault.clone(), budget_bytes, &session).await);
    }
    answer
}

async fn dispatch(verb: Verb, global: &Global, memory: &Memory) -> Result<Answer, Fault> {
    let session = || Session::new(global, memory);
    match verb {
        Verb::Set(args) => keys::set::run(args, &session()?).await,
        Verb::Get(args) => keys::get::run(args, &session()?).await,
        Verb::Del(args) => keys::del::run(args, global, &session()?).await,
        Verb::Ls(args) => keys::ls::run(args, &session()?).await,
        Verb::Edit { key } => keys::edit::run(key, &session()?).await,
        Verb::Check(args) => state::check::run(args.verb, &session()?).await,
        Verb::Bench(args) => bench::run(&args, global, &session()?).await,
        Verb::Cas(args) => keys::cas::run(args, &session()?).await,
        Verb::Incr(args) => keys::incr::run(args, &session()?).await,
        Verb::Txn(args) if args.explain => keys::txn::explain(&args, &Printer::new(global)),
        Verb::Txn(args) if args.each => keys::txn::each::run(&args, &session()?).await,
        Verb::Txn(args) => keys::txn::run(args, &session()?).await,
        Verb::Watch(args) if args.batch => keys::watch::batch::run(args, &session()?).await,
        Verb::Watch(args) => keys::watch::run(args, &session()?).await,
        Verb::History(args) => keys::history::run(args, &session()?).await,
        Verb::Undo(args) => keys::undo::run(args, global, &session()?).await,
        Verb::Compact(args) => keys::compact::run(&args, global, &session()?).await,
        Verb::Lease(verb) => locks::lease::run(verb, global, &session()?).await,
        Verb::Lock(args) => locks::lock::lock(args, global.has_timeout, &session()?).await,
        Verb::Register(args) => locks::register::run(args, &session()?).await,
        Verb::Elect(args) => locks::lock::elect(args, &session()?).await,
        Verb::Import(args) if args.file.is_none() => {
            keys::from_etcd::run(&args, global, &session()?).await
        }
        Verb::Import(args) if args.dry_run => keys::import::dry_run(&args),
        Verb::Import(args) => keys::import::run(args, &session()?).await,
        Verb::Apply(args) => keys::apply::run(args, global, &session()?).await,
        Verb::Export(args) => keys::export::run(args, session, &Printer::new(global)).await,
        Verb::Backup(BackupVerb::Save {
            file: Some(file),
            if_not_exists: true,
            ..
        }) if file.exists() => admin::backup::keep(file, &Printer::new(global)),
        Verb::Backup(BackupVerb::Save {
            file,
            force,
            node,
            format,
            accept_revoked,
            ..
        }) => match file {
            Some(file) => {
                admin::backup::save(
                    file,
                    node.as_deref(),
                    force,
                    format,
                    accept_revoked,
                    &session()?,
                )
                .await
            }
            None => {
                admin::backup::print(node.as_deref(), format, accept_revoked, &session()?).await
            }
        },
        Verb::Backup(BackupVerb::Inspect { file }) => admin::backup::inspect(file),
        Verb::Backup(BackupVerb::ForgetSchedule) => admin::schedule::forget(&session()?).await,
        Verb::Status(args) => state::status::run(args, &session()?).await,
        Verb::Top(args) => state::live::run(args, &session()?).await,
        Verb::Health(args) => state::health::run(args, &session()?).await,
        Verb::Leader(args) => admin::leader::run(args, &session()?).await,
        Verb::Timeline(args) if args.list || args.follow => {
            state::events::run(args, session(), &Printer::new(global)).await
        }
        Verb::Timeline(args) => state::timeline::run(args, session(), &Printer::new(global)).await,
        Verb::Why { verb } => {
            state::why::run(verb.unwrap_or_default(), session(), &Printer::new(global)).await
        }
        Verb::Debug(args) => state::debug::run(args, session()?, &Printer::new(global)).await,
        Verb::Member(MemberCommand::InCluster(verb)) => {
            admin::member::run(verb, global, &session()?).await
        }
        Verb::Member(MemberCommand::Token(args)) => {
            admin::member::token::of_bundle(&args.file, args.ttl, global, memory).await
        }
        Verb::Node(verb) => admin::node::run(verb, global, &session()?).await,
        Verb::Chart(verb) => chart::run(verb, global).await,
        Verb::Shell => shell::run(&Printer::new(global)),
        Verb::Init(args) => admin::init::init(&args, global),
        Verb::Cert(verb) => admin::cert::run(verb, global, memory).await,
        Verb::Whoami => rights::whoami::run(&session()?).await,
        Verb::Auth(verb) => rights::auth::run(verb, global, &session()?).await,
        Verb::User(verb) => rights::user::run(verb, global, &session()?).await,
        Verb::Role(verb) => rights::role::run(verb, global, &session()?).await,
        Verb::Context(verb) => admin::context::run(verb, global),
        Verb::Completions { shell } => manual::completions(shell),
        Verb::Man { dir } => manual::man(&dir, &Printer::new(global)),
        Verb::Schema => manual::schema(),
        Verb::Version => Ok(Answer::done(version::version())),
    }
}

/// A key or value argument as bytes; it need not be UTF-8.
fn argument(text: OsString) -> Bytes {
    Bytes::from(text.into_vec())
}

/// A key, escaped for a message.
fn shown(key: &[u8]) -> String {
    crate::escape::escape(key)
}

/// The end of `--range` does not come after its first key.
fn empty_range(start: &[u8], end: &[u8]) -> Fault {
    let (start, end) = (shown(start), shown(end));
    Fault::usage(format!("the range from '{start}' to '{end}' is empty"))
        .with_help("--range takes the key after the last one, which must be greater than KEY")
}

/// Reads all pages of the list of leases.
async fn all_leases(client: &Client) -> Result<Vec<LeaseInfo>, ClientError> {
    let mut all: Vec<LeaseInfo> = Vec::new();
    loop {
        let after = all.last().map_or(0, |lease| lease.id);
        let (leases, more) = client.leases(after, 0).await?;
        all.extend(leases);
        if !more {
            return Ok(all);
        }
    }
}

/// Reads all pages of a query from one state, up to `limit` keys.
async fn read_all(
    session: &Session,
    client: &Client,
    query: RangeQuery,
    limit: Option<u64>,
) -> Result<ReadAnswer, Fault> {
    let mut pages = client.pages(query, session.consistency, limit);
    let mut items = Vec::new();
    let mut last = None;
    while let Some(mut page) = pages.next().await? {
        items.append(&mut page.result.items);
        last = Some(page);
    }
    let mut answer: ReadAnswer = last.ok_or_else(unexpected_answer)?;
    answer.result.items = items;
    Ok(answer)
}

/// Prints with `--verbose` that a local read may be stale.
fn trace_local_read(answer: &ReadAnswer, printer: &Printer) {
    if answer.local {
        printer.trace(format_args!(
            "local read: what one node had applied up to log index {}; it may be stale",
            answer.applied
        ));
    }
}

/// The result of a write with one step.
fn only_step(result: &CommandResult) -> Result<&OpResult, Fault> {
    result
        .results
        .first()
        .ok_or_else(|| Fault::new(ExitCode::Internal, "the node answered without a result"))
}

/// The response does not match the request.
fn unexpected_answer() -> Fault {
    Fault::new(
        ExitCode::Internal,
        "the node answered something that was not asked",
    )
}
