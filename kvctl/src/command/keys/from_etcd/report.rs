//! What an import from etcd tells its user.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use bytes::Bytes;
use indicatif::{HumanBytes, ProgressBar, ProgressFinish, ProgressStyle};
use kvd_api::wording::{agreeing, counted};

use crate::cli::{EtcdArgs, Format};
use crate::command::shown;
use crate::document::from_etcd::{EtcdLag, ImportedFromEtcd, WouldImportFromEtcd};
use crate::duration::rounded;
use crate::output::{Printer, Sentence, write_stderr};

/// Counts the keys of the cluster that etcd does not have.
pub(super) struct Others {
    pub(super) are_pruned: bool,
    count: u64,
    first: Option<Bytes>,
}

/// Shows the lag: in place on a terminal, otherwise in a line whenever it changes.
pub(super) struct LagDisplay {
    printer: Printer,
    bar: ProgressBar,
    last: Option<EtcdLag>,
}

impl Others {
    pub(super) fn new(are_pruned: bool) -> Others {
        Others {
            are_pruned,
            count: 0,
            first: None,
        }
    }

    pub(super) fn count(&mut self, keys: &[Bytes]) {
        self.count += keys.len() as u64;
        self.first = self.first.take().or_else(|| keys.first().cloned());
    }

    pub(super) fn pruned(&self) -> u64 {
        if self.are_pruned { self.count } else { 0 }
    }

    pub(super) fn kept(&self) -> u64 {
        self.count - self.pruned()
    }

    /// `--quiet` does not hide this: the cluster differs from etcd.
    pub(super) fn warn(&self) {
        if let Some(keys) = self.described().filter(|_| !self.are_pruned) {
            let them = agreeing(self.count, "it", "them");
            write_stderr(&format!(
                "warning: the cluster keeps {keys}; --prune deletes {them}\n"
            ));
        }
    }

    fn described(&self) -> Option<String> {
        let (keys, first) = (counted(self.count, "key"), shown(self.first.as_ref()?));
        let such_as = agreeing(self.count, "", "such as ");
        Some(format!("{keys} that etcd does not have ({such_as}{first})"))
    }
}

impl LagDisplay {
    pub(super) fn new(printer: Printer) -> LagDisplay {
        LagDisplay {
            printer,
            bar: progress_bar("{spinner} {msg}", printer.is_screen() && !printer.quiet),
            last: None,
        }
    }

    /// A line that cannot be printed must not end the import: Ctrl-C also ends the `tee` that reads
    /// the output, and the import still has to catch up. Printing the summary reports the error.
    pub(super) async fn show(&mut self, lag: EtcdLag) {
        let text = lag_text(&lag);
        if !self.bar.is_hidden() {
            self.bar.set_message(text);
            self.bar.tick();
            return;
        }
        let is_for_programs = matches!(self.printer.format, Format::Json | Format::Jsonl);
        if self.last.replace(lag) == Some(lag) || self.printer.quiet && !is_for_programs {
            return;
        }
        let _ = self
            .printer
            .print_live(&Sentence { text, facts: lag })
            .await;
    }
}

/// A line on standard error, if that is a terminal. It disappears when it is dropped.
pub(super) fn progress_bar(template: &str, is_wanted: bool) -> ProgressBar {
    if !is_wanted || !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).expect("the templates are constant");
    let bar = ProgressBar::no_length().with_style(style);
    bar.with_finish(ProgressFinish::AndClear)
}

/// `--quiet` does not hide this: keys that etcd protects may be open to every client of the cluster.
pub(super) fn warn_of_users() {
    write_stderr(
        "warning: etcd's users and roles are not copied; add them with kvctl user add and kvctl \
         role add\n",
    );
}

pub(super) fn following(keys: u64, revision: u64) -> String {
    let keys = counted(keys, "key");
    format!("copied {keys} at revision {revision}; following etcd until Ctrl-C or TERM")
}

pub(super) fn undone((count, key): &(u64, Bytes)) -> String {
    let (keys, such_as) = (counted(*count, "key"), agreeing(*count, "", "such as "));
    format!(
        "the import would undo what was written or deleted in the cluster: {keys} ({such_as}{})",
        shown(key)
    )
}

pub(super) fn preview(
    revision: u64,
    keys: u64,
    others: &Others,
    newer: Option<&(u64, Bytes)>,
) -> Sentence<WouldImportFromEtcd> {
    let mut text = format!(
        "{} would be copied at revision {revision}",
        counted(keys, "key")
    );
    if let Some(keys) = others.described() {
        let fate = if others.are_pruned {
            "be deleted"
        } else {
            "stay"
        };
        text += &format!("\n{keys} would {fate}");
    }
    text.extend(newer.map(|it| format!("\n{}", undone(it))));
    let facts = WouldImportFromEtcd {
        overwritten: newer.map_or(0, |(count, _)| *count),
        dry_run: true,
        revision,
        keys,
        kept: others.kept(),
        pruned: others.pruned(),
    };
    Sentence { text, facts }
}

pub(super) fn summary(facts: ImportedFromEtcd, args: &EtcdArgs) -> Sentence<ImportedFromEtcd> {
    let (keys, leases) = (counted(facts.keys, "key"), counted(facts.leases, "lease"));
    let time = rounded(Duration::from_secs_f64(facts.seconds));
    let bytes = HumanBytes(facts.bytes);
    let mut lines = vec![if args.follow {
        let changes = counted(facts.changes, "change");
        format!("imported {keys}, {bytes}, {leases} and {changes} in {time}")
    } else {
        format!("imported {keys}, {bytes} and {leases} in {time}")
    }];
    for (count, why) in [
        (facts.pruned, "that etcd does not have"),
        (
            facts.expired,
            "whose lease had expired or was revoked in etcd",
        ),
    ] {
        lines.extend((count > 0).then(|| format!("deleted {} {why}", counted(count, "key"))));
    }
    lines.push(format!(
        "ended at revision {} of etcd; the cluster is at revision {}",
        facts.revision, facts.kvd_revision
    ));
    if facts.etcd_revision > facts.revision {
        let newest = facts.etcd_revision;
        lines.push(format!(
            "etcd is still in use: it has reached revision {newest}"
        ));
    }
    let text = lines.join("\n");
    Sentence { text, facts }
}

fn lag_text(lag: &EtcdLag) -> String {
    let revision = lag.revision;
    if lag.lag_revisions == 0 {
        return format!("at revision {revision} of etcd; no lag");
    }
    let revisions = counted(lag.lag_revisions, "revision");
    format!(
        "at revision {revision} of etcd; lag {revisions}, {:.1} s",
        lag.lag_seconds
    )
}
