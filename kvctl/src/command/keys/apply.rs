//! `kvctl apply`: makes the keys below a prefix equal to files.

mod difference;
mod push;

use bytes::Bytes;
use kvd_api::wording::counted;
use kvd_client::client::Client;

use self::difference::{Difference, Report};
use super::conditional::count;
use super::import::tree::Tree;
use super::way_back;
use crate::cli::{ApplyArgs, Global};
use crate::command::confirm::{confirm, name_cluster};
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::output::write_stderr;

pub(crate) async fn run(
    args: ApplyArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let applied = apply(&args, global, &client, session).await;
    client.close().await;
    applied
}

async fn apply(
    args: &ApplyArgs,
    global: &Global,
    client: &Client,
    session: &Session,
) -> Result<Answer, Fault> {
    let prefix = prefix(args)?;
    let wanted = Tree::read(args, &prefix)?;
    if wanted.is_empty() {
        let what = format!(
            "{} has no keys; hidden files do not count",
            args.path.display()
        );
        if args.prune {
            return Err(Fault::usage(what)
                .with_known(NOTHING_WRITTEN)
                .with_help("kvctl del --prefix deletes all keys below a prefix"));
        }
        write_stderr(&format!("warning: {what}\n"));
    }
    let mut difference = Difference::read(client, prefix, wanted, args.prune).await?;
    let printer = &session.printer;
    let only_creates = difference.changes.iter().all(|change| change.old.is_none());
    let is_kept = only_creates
        || way_back::is_kept_or_warn(client, !args.in_parts, &difference.changes).await?;
    if args.dry_run || args.check {
        let differs = args.check && !difference.changes.is_empty();
        let plan = Report {
            difference,
            is_plan: true,
            shows_values: !printer.quiet,
        };
        return Ok(if differs {
            Answer::no(plan)
        } else {
            Answer::done(plan)
        });
    }
    push::check_count(&difference, args.in_parts)?;
    let [.., deleted] = count(&difference.changes);
    if deleted > 0 {
        let what = format!(
            "{} below {}",
            counted(deleted, "key"),
            shown(&difference.prefix)
        );
        let cluster = name_cluster(client, printer, &format!("deleting {what}")).await?;
        confirm(&format!("Delete {what} in the cluster {cluster}?"), global)?;
    }
    let revisions = push::push(client, &mut difference, args.in_parts).await?;
    if is_kept {
        let keys = difference.changes.iter().map(|change| &change.key);
        way_back::tell(&revisions, keys, client, global, printer).await;
    }
    let report = Report {
        difference,
        is_plan: false,
        shows_values: false,
    };
    Ok(Answer::confirmed(report, printer))
}

fn prefix(args: &ApplyArgs) -> Result<Bytes, Fault> {
    let prefix = argument(args.prefix.clone());
    if prefix.is_empty() {
        return Err(Fault::usage("the prefix is empty"));
    }
    if args.prune && !prefix.ends_with(b"/") {
        let prefix = shown(&prefix);
        return Err(Fault::usage(format!(
            "--prune needs a prefix that ends in /; it would also delete {prefix}2/key"
        ))
        .with_help(format!("--prefix {prefix}/")));
    }
    if args.prune && prefix == "/" {
        return Err(Fault::usage(
            "--prune refuses the prefix /, which may be an empty variable before a /",
        ));
    }
    Ok(prefix)
}
