//! What `undo` shows before it writes, and afterwards.

use kvd_api::wording::counted;
use serde_json::Value;

use super::plan::{Plan, Step};
use crate::command::keys::conditional::count;
use crate::command::shown;
use crate::document::Document as _;
use crate::document::past::{LeftKey, Obstacle, Undone};
use crate::output::{View, record};

/// How many keys the announcement names among those that come back, and among those that are left alone.
const EXAMPLES_MAX: usize = 10;

pub(super) struct Report {
    pub(super) cluster: String,
    pub(super) plan: Plan,
    pub(super) has_hidden_keys: bool,
    pub(super) revisions: Vec<u64>,
    pub(super) is_dry_run: bool,
    pub(super) shows_values: bool,
}

impl Report {
    pub(super) fn is_complete(&self) -> bool {
        self.plan.left.is_empty() && self.plan.deleted_since == 0 && !self.has_hidden_keys
    }

    /// Names every write that will be overwritten or deleted. It has no values, because it may end up in a log.
    pub(super) fn announcement(&self) -> String {
        let (present, absent): (Vec<&Step>, Vec<&Step>) = self
            .plan
            .steps
            .iter()
            .partition(|step| step.change.old.is_some());
        let mut text = examples(
            absent
                .iter()
                .map(|step| format!("restore {}\n", shown(&step.change.key))),
        );
        for Step {
            change, revision, ..
        } in present
        {
            let verb = if change.new.is_some() {
                "revert "
            } else {
                "delete "
            };
            text += &format!(
                "{verb} {}, written at revision {revision}\n",
                shown(&change.key)
            );
        }
        let left = self.plan.left.iter();
        text += &examples(
            left.map(|(key, obstacle)| format!("leave   {}: {}\n", shown(key), reason(*obstacle))),
        );
        text + &self.summary(true)
    }

    fn counts(&self) -> [u64; 3] {
        count(self.plan.steps.iter().map(|step| &step.change))
    }

    fn summary(&self, is_planned: bool) -> String {
        let [restored, reverted, deleted] = self.counts();
        let (cluster, unchanged) = (&self.cluster, self.plan.unchanged);
        let mut text = if is_planned {
            format!(
                "cluster {cluster}: {restored} to restore, {reverted} to revert, {deleted} to delete, {unchanged} unchanged"
            )
        } else {
            format!(
                "cluster {cluster}: {restored} restored, {reverted} reverted, {deleted} deleted, {unchanged} unchanged"
            )
        };
        if !self.plan.left.is_empty() {
            text += &format!("; {} left alone", counted(self.plan.left.len(), "key"));
        }
        if self.plan.deleted_since > 0 {
            let keys = counted(self.plan.deleted_since, "further key");
            text += &format!("; {keys} deleted since the first run, and not restored");
        }
        if self.has_hidden_keys {
            text += "; the revision has also changed keys that this client may not read";
        }
        text + "\n"
    }
}

fn examples(lines: impl ExactSizeIterator<Item = String>) -> String {
    let more = lines.len().saturating_sub(EXAMPLES_MAX);
    let rest = (more > 0).then(|| format!("        and {more} more\n"));
    lines.take(EXAMPLES_MAX).chain(rest).collect()
}

fn reason(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::ChangedSince => "it has changed since",
        Obstacle::HasLease => "it has a lease",
        Obstacle::LeaseGone => "its lease has ended, or is another user's",
        Obstacle::Lock => "it was a lock",
    }
}

impl View for Report {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        let steps = self.plan.steps.iter().filter(|_| self.shows_values);
        let mut text: Vec<u8> = steps.flat_map(|step| step.change.lines()).collect();
        for (key, obstacle) in &self.plan.left {
            text.extend(record([b"!", &key[..], reason(*obstacle).as_bytes()]));
        }
        text.extend(self.summary(self.is_dry_run).into_bytes());
        text
    }

    fn json(&self) -> Value {
        let [restored, reverted, deleted] = self.counts();
        let left = self.plan.left.iter().map(|(key, reason)| LeftKey {
            key: key[..].into(),
            reason: *reason,
        });
        let differences = self.plan.steps.iter().map(|step| step.change.document());
        Undone {
            dry_run: self.is_dry_run,
            cluster: self.cluster.clone(),
            complete: self.is_complete(),
            revisions: self.revisions.clone(),
            restored,
            reverted,
            deleted,
            unchanged: self.plan.unchanged,
            left: left.collect(),
            deleted_since: self.plan.deleted_since,
            has_hidden_keys: self.has_hidden_keys,
            differences: self.shows_values.then(|| differences.collect()),
        }
        .to_json()
    }
}
