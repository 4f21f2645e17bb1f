//! Decides when a backup is saved, when the hook runs for which file, and what is removed.
//!
//! ```text
//!  due -> saved, waits for the hook -> hook has succeeded: good -> surplus
//!           ^            |
//!           +-- retry ---+
//! ```
//!
//! A `now` is the time since the node started, which never jumps. The wall clock only names the
//! files, and tells after a start how long ago the last backup was made.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::config::BackupConfig;
use crate::node::backup::series::{Backup, Series, surplus};

/// Pause after a failure, unless the interval is shorter; and the least time that a hook is given.
const RETRY: Duration = Duration::from_secs(60);

/// Names of missing backups that are remembered.
const MISSING_KEPT: usize = 4096;

/// What a restart must not forget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// The last good backup and all that wait for the hook, in the order in which they were made.
    backups: Vec<Noted>,
    /// Backups that were gone when the hook was to get them. Their folder may only have been away.
    #[serde(default)]
    missing: BTreeSet<String>,
    /// Why the last backup failed, until one succeeds.
    pub(super) failure: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Noted {
    name: String,
    is_good: bool,
}

/// How the backups of a node are doing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BackupState {
    /// Zero if the node takes no backups.
    pub(crate) every: Duration,
    /// When the last backup was made whose hook has succeeded.
    pub(crate) last_good: Option<SystemTime>,
    /// Number of backups whose hook has not succeeded yet.
    pub(crate) waiting: usize,
    pub(crate) failure: Option<String>,
}

/// What to do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Call [`Schedule::on_saving`], save a backup, and call [`Schedule::on_saved`].
    Save,
    /// Start the hook for this file, and report its end.
    StartHook(String),
    /// The hook has taken too long: end it, and report that it has failed.
    EndHook,
    /// Nothing, for this long or until the hook ends.
    Wait(Duration),
}

#[derive(Debug)]
pub(super) struct Schedule {
    series: Series,
    every: Duration,
    keep: usize,
    record: Record,
    save_due: Duration,
    has_save_failed: bool,
    hook_due: Duration,
    /// The file for which the hook runs, and since when.
    running: Option<(String, Duration)>,
    /// The hook has just failed for the oldest file that waits.
    is_oldest_stuck: bool,
}

impl Schedule {
    /// Continues where `record` and the backups in the `folder` have left off. So a restart neither
    /// skips a backup nor makes an extra one.
    pub(super) fn new(
        series: Series,
        config: &BackupConfig,
        record: Record,
        folder: &[Backup],
        clock: SystemTime,
        now: Duration,
    ) -> Schedule {
        let mut schedule = Schedule {
            series,
            every: config.every,
            keep: config.keep,
            record,
            save_due: now,
            has_save_failed: false,
            hook_due: now,
            running: None,
            is_oldest_stuck: false,
        };
        schedule.configure(config, folder, clock, now);
        schedule
    }

    /// Takes other settings. A hook that runs goes on.
    pub(super) fn configure(
        &mut self,
        config: &BackupConfig,
        folder: &[Backup],
        clock: SystemTime,
        now: Duration,
    ) {
        (self.every, self.keep) = (config.every, config.keep);
        // The age of a backup from the future is unknown, so it does not delay the next one.
        let past = folder.iter().filter(|backup| backup.made <= clock);
        let newest = past.max_by_key(|backup| backup.made);
        if self.record.backups.is_empty() {
            // An earlier release or a former data directory has made it.
            self.record.backups.extend(newest.map(|backup| Noted {
                name: backup.name.clone(),
                is_good: true,
            }));
        }
        let age = newest.and_then(|backup| clock.duration_since(backup.made).ok());
        let needs_success = self.record.failure.is_some() && self.waiting().next().is_none();
        let wait = age.filter(|_| !needs_success);
        let wait = wait.map_or(Duration::ZERO, |age| self.every.saturating_sub(age));
        self.save_due = now.saturating_add(wait);
        self.has_save_failed &= wait.is_zero();
        self.hook_due = now;
    }

    pub(super) fn next(&mut self, now: Duration) -> Step {
        if let Some((_, since)) = self.running {
            return self.next_beside_hook(since, now);
        }
        if self.save_due <= now && !self.is_hook_starved(now) {
            return Step::Save;
        }
        let Some(name) = self.next_for_hook().map(str::to_owned) else {
            return Step::Wait(self.save_due - now);
        };
        if self.hook_due > now {
            return Step::Wait(self.save_due.min(self.hook_due) - now);
        }
        self.running = Some((name.clone(), now));
        Step::StartHook(name)
    }

    /// A backup waits a short time for a hook, so that frequent backups do not outrun a slow one.
    fn next_beside_hook(&self, since: Duration, now: Duration) -> Step {
        let limit = since.saturating_add(self.every.max(RETRY));
        let save_due = self.save_due.max(since + RETRY);
        if limit <= now {
            Step::EndHook
        } else if save_due <= now {
            Step::Save
        } else {
            Step::Wait(limit.min(save_due) - now)
        }
    }

    /// Whether the hook was due before the backup. It has its turn between two backups then, even
    /// if saving takes longer than the interval.
    fn is_hook_starved(&self, now: Duration) -> bool {
        self.hook_due < self.save_due && self.hook_due <= now && self.waiting().next().is_some()
    }

    /// The hook gets the files in their order. If it fails for the oldest, it gets the newest, so
    /// that one file that it never takes does not hold up all later ones.
    fn next_for_hook(&self) -> Option<&str> {
        if self.is_oldest_stuck {
            self.waiting().last()
        } else {
            self.waiting().next()
        }
    }

    fn waiting(&self) -> impl Iterator<Item = &str> {
        let waiting = self.record.backups.iter().filter(|it| !it.is_good);
        waiting.map(|it| it.name.as_str())
    }

    /// Notes a backup before its file exists, so that no crash leaves a file that seems good.
    pub(super) fn on_saving(&mut self, name: String) {
        self.record.backups.retain(|noted| noted.name != name);
        self.record.missing.remove(&name);
        self.record.backups.push(Noted {
            name,
            is_good: false,
        });
    }

    pub(super) fn on_saved(&mut self, result: Result<(), String>, began: Duration, now: Duration) {
        self.has_save_failed = result.is_err();
        match result {
            Ok(()) => {
                self.save_due = began.saturating_add(self.every);
                self.hook_due = self.hook_due.min(began);
            }
            Err(why) => {
                self.record.backups.pop();
                self.record.failure = Some(why);
                self.save_due = now + self.every.min(RETRY);
            }
        }
    }

    /// Returns the names of the backups in the `folder` that are surplus from here on.
    pub(super) fn on_hook_succeeded(&mut self, folder: &[Backup], now: Duration) -> Vec<String> {
        let name = self.end_hook(now);
        self.take_back_missing(folder);
        let backups = &mut self.record.backups;
        for noted in backups.iter_mut() {
            noted.is_good |= noted.name == name;
        }
        let last_good = backups.iter().rfind(|noted| noted.is_good).cloned();
        backups.retain(|noted| !noted.is_good || Some(noted) == last_good.as_ref());
        if self.waiting().next().is_none() {
            self.is_oldest_stuck = false;
            self.record.failure.take_if(|_| !self.has_save_failed);
        }
        self.surplus(folder)
    }

    pub(super) fn on_hook_failed(&mut self, why: String, now: Duration) {
        self.end_hook(now);
        // The reason stays the same from one retry to the next: that of the backup or of the oldest
        // file.
        if !self.is_oldest_stuck && !self.has_save_failed {
            self.record.failure = Some(why);
        }
        self.is_oldest_stuck = !self.is_oldest_stuck && self.waiting().count() > 1;
        if !self.is_oldest_stuck {
            self.hook_due = now + self.every.min(RETRY);
        }
    }

    /// The node has ended the hook, which is no failure of it. The file still waits.
    pub(super) fn on_hook_interrupted(&mut self, now: Duration) {
        self.end_hook(now);
    }

    /// The hook was not started, because its file does not exist.
    pub(super) fn on_file_gone(&mut self, now: Duration) {
        let name = self.end_hook(now);
        self.record.backups.retain(|noted| noted.name != name);
        self.is_oldest_stuck = false;
        self.record.missing.insert(name);
        if self.record.missing.len() > MISSING_KEPT {
            self.record.missing.pop_first();
        }
    }

    /// Lets missing backups that are back wait for the hook again, so that they do not count as
    /// good.
    fn take_back_missing(&mut self, folder: &[Backup]) {
        let Record {
            backups, missing, ..
        } = &mut self.record;
        let back = folder.iter().filter_map(|it| missing.take(&it.name));
        let back: BTreeSet<String> = back.collect();
        let waiting = back.into_iter().map(|name| Noted {
            name,
            is_good: false,
        });
        backups.splice(..0, waiting);
    }

    /// Something beside saving and the hook has failed. It shows until the next success.
    pub(super) fn on_failure(&mut self, why: String) {
        self.record.failure = Some(why);
    }

    fn end_hook(&mut self, now: Duration) -> String {
        self.hook_due = now;
        self.running.take().expect("a hook was started").0
    }

    /// Backups that wait for the hook are neither removed nor counted.
    fn surplus(&self, folder: &[Backup]) -> Vec<String> {
        let in_folder = |noted: &Noted| folder.iter().find(|backup| backup.name == noted.name);
        let noted = &self.record.backups;
        let last_good = noted.iter().rposition(|it| it.is_good).unwrap_or(0);
        let Some(last) = noted[last_good..].iter().rev().find_map(in_folder) else {
            return Vec::new();
        };
        let waiting: BTreeSet<&str> = self.waiting().collect();
        let good = folder.iter().filter(|it| !waiting.contains(&*it.name));
        surplus(good.collect(), last, self.every, self.keep)
    }

    pub(super) fn record(&self) -> &Record {
        &self.record
    }

    pub(super) fn state(&self) -> BackupState {
        let last_good = self.record.backups.iter().rfind(|noted| noted.is_good);
        BackupState {
            every: self.every,
            last_good: last_good.and_then(|noted| self.series.made(&noted.name)),
            waiting: self.waiting().count(),
            failure: self.record.failure.clone(),
        }
    }
}
