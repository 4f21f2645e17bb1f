//! `kvctl import --from-etcd`: copies a running etcd at one revision, and can follow its changes.
//!
//! Every step can be repeated, so a second run completes an interrupted one.

mod batch;
mod copy;
mod follow;
mod history;
mod inspection;
mod lag;
mod leases;
mod listing;
mod mirror;
mod newer;
mod report;
mod revisions;
mod source;
mod watch;

use std::time::{Duration, Instant};

use kvd_client::client::{Client, ClientOptions};

use self::copy::Copier;
use self::follow::{Follower, Stop};
use self::leases::Leases;
use self::listing::Listing;
use self::mirror::Mirror;
use self::source::Source;
use crate::cli::{Global, ImportArgs};
use crate::command::confirm::{confirm, name_cluster};
use crate::command::etcd::{self, Access};
use crate::command::{Answer, shown};
use crate::connect::Session;
use crate::document::from_etcd::ImportedFromEtcd;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// How long either cluster may be away unless `--timeout` is given: a change of its leader must not
/// end the import.
const PATIENCE: Duration = Duration::from_secs(30);

const LAST_RECORD_MAX: Duration = Duration::from_secs(2);

/// The parts of one import.
struct Import<'a> {
    args: &'a ImportArgs,
    source: &'a Source,
    client: &'a Client,
    printer: Printer,
    stop: Stop,
}

pub(crate) async fn run(
    args: &ImportArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let mut signals = Signals::listen()?;
    let timeout = session.options.timeout;
    let patience = if global.has_timeout {
        timeout
    } else {
        PATIENCE
    };
    let access = access(args)?;
    let source = Source::new(
        access,
        super::import::prefix(args)?,
        patience,
        session.printer,
    );
    // Renewals have their own connection, so that they do not wait behind large values.
    let [client, lease_client] = [(); 2].map(|()| {
        session.client_with(ClientOptions {
            timeout: timeout.max(PATIENCE),
            prefer_leader: true,
            retry_overloaded: true,
            ..session.options.clone()
        })
    });
    let import = Import {
        args,
        source: &source,
        client: &client,
        printer: session.printer,
        stop: Stop::default(),
    };
    let leases = Leases::new(&source, &lease_client, session.printer);
    let mut mirror = Mirror::new(&source, &client, &leases, &args.etcd);
    let result = tokio::select! {
        result = import.run(&mut mirror, &leases, global) => result,
        fault = leases.keep_alive() => Err(fault),
        fault = import.stop.listen(&mut signals, session.printer) => Err(fault),
    };
    if result.is_err() {
        // The first error is the one to report. Without this record, that of the last page counts.
        let _ = tokio::time::timeout(LAST_RECORD_MAX, mirror.note_interruption()).await;
    }
    tokio::join!(client.close(), lease_client.close());
    result.map_err(|fault| explain(fault, &mirror))
}

impl Import<'_> {
    async fn run(
        &self,
        mirror: &mut Mirror<'_>,
        leases: &Leases<'_>,
        global: &Global,
    ) -> Result<Answer, Fault> {
        self.source.revision().await?;
        if !self.args.etcd.without_auth {
            inspection::check_auth(self.source, self.client).await?;
        }
        if self.source.has_users().await? {
            report::warn_of_users();
        }
        inspection::check_free_lease(self.client).await?;
        leases.refuse_same_cluster().await?;
        let found = inspection::inspect(self.source, self.client, &self.args.etcd).await?;
        if self.args.dry_run {
            return Ok(Answer::done(report::preview(
                found.records.source_revision,
                found.keys,
                &found.others,
                found.newer.as_ref(),
            )));
        }
        self.confirm_pruning(global).await?;
        let summary = report::summary(
            self.transfer(mirror, leases, &found).await?,
            &self.args.etcd,
        );
        Ok(Answer::confirmed(summary, &self.printer))
    }

    async fn confirm_pruning(&self, global: &Global) -> Result<(), Fault> {
        let keys = match self.source.prefix() {
            prefix if prefix.is_empty() => "all keys".to_owned(),
            prefix => format!("the keys with the prefix {}", shown(prefix)),
        };
        let what = format!("importing {keys} from etcd");
        let cluster = name_cluster(self.client, &self.printer, &what).await?;
        if !self.args.etcd.prune {
            return Ok(());
        }
        let question = format!("Delete from cluster {cluster} {keys} that etcd does not have?");
        let global = global.clone();
        // This thread must go on hearing signals.
        let asked = tokio::task::spawn_blocking(move || confirm(&question, &global));
        asked.await.expect("asking does not panic")
    }

    async fn transfer(
        &self,
        mirror: &mut Mirror<'_>,
        leases: &Leases<'_>,
        found: &inspection::Inspection,
    ) -> Result<ImportedFromEtcd, Fault> {
        let began = Instant::now();
        let mut revision = self.source.revision().await?;
        mirror.begin(revision).await?;
        let listing = Listing::new(self.source, self.client, revision);
        let copier = Copier::new(self.source, self.args, found, self.printer);
        let copied = copier.run(listing, mirror).await?;
        let mut changes = 0;
        if self.args.etcd.follow {
            let follower = Follower::new(self.source, revision, self.printer);
            self.stop.expect_signal();
            self.printer.note(report::following(copied.keys, revision));
            (revision, changes) = follower.run(mirror, &self.stop).await?;
        }
        let (etcd_revision, kvd_revision) = mirror.finish(revision).await?;
        Ok(ImportedFromEtcd {
            keys: copied.keys,
            bytes: copied.bytes,
            changes,
            leases: leases.count(),
            expired: leases.expired_keys(),
            kept: copied.others.kept(),
            pruned: copied.others.pruned(),
            revision,
            etcd_revision,
            kvd_revision,
            seconds: began.elapsed().as_secs_f64(),
        })
    }
}

fn access(args: &ImportArgs) -> Result<Access, Fault> {
    let tls = etcd::tls(&args.etcd_access)?;
    let login = etcd::login(&args.etcd_access)?;
    Access::new("--from-etcd", &args.etcd.from_etcd, tls.as_ref(), login)
}

/// Adds to an error what the import has done before it.
fn explain(fault: Fault, mirror: &Mirror<'_>) -> Fault {
    let fault = fault.among_other_writes();
    match mirror.written() {
        None => fault.with_known("no key was written"),
        Some(written) => fault.with_written(written).with_known(
            "the import is incomplete; run it again, with --prune to delete what etcd has deleted since",
        ),
    }
}
