//! Makes scheduled backups: a thread that is a client of its own node, and writes into a directory.
//!
//! Each node that has `[backup] dir` makes its own backups, whether it leads or not. So a lost
//! leader does not take the only backups with it, and all files of one node are in one place.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use kvd_api::protocol::Consistency;
use kvd_client::backup::save;
use tokio::sync::{mpsc, watch};

use super::{Control, embedded};
use crate::config::{BackupConfig, Config};
use crate::node::backup_series::Series;

/// Timeout of a request to the own node.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed backup, unless the configured interval is shorter.
const RETRY: Duration = Duration::from_secs(60);
/// How often a running hook is checked.
const HOOK_CHECK: Duration = Duration::from_millis(100);
/// Environment variable with the path of the backup, for the hook.
const HOOK_FILE: &str = "KVD_BACKUP_FILE";

/// A handle on the thread, which ends when this is dropped.
pub(super) struct ScheduledBackups {
    _stop: Sender<()>,
    config: BackupConfig,
    /// Why the last backup failed, if it did.
    failed: watch::Receiver<Option<String>>,
}

impl ScheduledBackups {
    /// Starts the thread if backups are configured.
    pub(super) fn start(
        config: &Config,
        controls: mpsc::WeakSender<Control>,
    ) -> io::Result<Option<ScheduledBackups>> {
        let Some(backup) = config.backup.clone() else {
            return Ok(None);
        };
        let (stop, stopped) = channel();
        let (tell, failed) = watch::channel(None);
        let scheduled = Schedule {
            series: Series::new(&config.cluster.name, &config.node.name),
            backup: backup.clone(),
            controls,
            stopped,
        };
        let name = format!("kvd-{}-backup", config.node.name);
        thread::Builder::new()
            .name(name)
            .spawn(move || scheduled.run(&tell))?;
        Ok(Some(ScheduledBackups {
            _stop: stop,
            config: backup,
            failed,
        }))
    }

    pub(super) fn config(&self) -> &BackupConfig {
        &self.config
    }

    /// Why the last backup failed, or that it succeeded, if that has changed since the last call.
    pub(super) fn changed_result(&mut self) -> Option<Option<String>> {
        let has_changed = self.failed.has_changed().unwrap_or(false);
        has_changed.then(|| self.failed.borrow_and_update().clone())
    }
}

struct Schedule {
    series: Series,
    backup: BackupConfig,
    controls: mpsc::WeakSender<Control>,
    stopped: Receiver<()>,
}

impl Schedule {
    fn run(&self, tell: &watch::Sender<Option<String>>) {
        let mut wait = match names(&self.backup.dir) {
            Ok(names) => self
                .series
                .wait(&names, self.backup.every, SystemTime::now()),
            // The first attempt reports what is wrong.
            Err(_) => Duration::ZERO,
        };
        while !self.stops_within(wait) {
            let began = Instant::now();
            let result = self.make();
            if self.stops_within(Duration::ZERO) {
                return;
            }
            let failed = result.err();
            wait = match failed {
                None => self.backup.every.saturating_sub(began.elapsed()),
                Some(_) => self.backup.every.min(RETRY),
            };
            tell.send_if_modified(|before| {
                let has_changed = *before != failed;
                if has_changed {
                    log(failed.as_deref());
                }
                *before = failed;
                has_changed
            });
        }
    }

    fn stops_within(&self, wait: Duration) -> bool {
        self.stopped.recv_timeout(wait) != Err(RecvTimeoutError::Timeout)
    }

    /// Makes one backup, removes old ones and runs the hook.
    fn make(&self) -> Result<(), String> {
        let dir = &self.backup.dir;
        std::fs::create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let file = dir.join(self.series.name(SystemTime::now()));
        // Removed first, because they may be what fills the disk.
        self.remove(|names| {
            names.retain(|name| self.series.is_unfinished(name));
        })?;
        self.save(&file)?;
        self.remove(|names| {
            *names = self.series.surplus(std::mem::take(names), self.backup.keep);
        })?;
        match &self.backup.hook {
            Some(hook) => self.run_hook(hook, &file),
            None => Ok(()),
        }
    }

    /// Removes those files of the directory that `choose` keeps in the list.
    fn remove(&self, choose: impl FnOnce(&mut Vec<String>)) -> Result<(), String> {
        let dir = &self.backup.dir;
        let removed = names(dir).and_then(|mut names| {
            choose(&mut names);
            let mut names = names.iter();
            names.try_for_each(|name| std::fs::remove_file(dir.join(name)))
        });
        removed.map_err(|error| format!("old backups in {}: {error}", dir.display()))
    }

    fn save(&self, file: &Path) -> Result<(), String> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| error.to_string())?;
        runtime.block_on(async {
            let client = embedded::client(self.controls.clone(), TIMEOUT);
            let saved = save(&client, Consistency::Linearizable, file, false, |_| {}).await;
            client.close().await;
            let summary = saved.map_err(|error| error.to_string())?;
            let (keys, bytes) = (summary.snapshot.keys, summary.bytes);
            tracing::info!(file = %file.display(), keys, bytes, "backup written");
            Ok(())
        })
    }

    /// Runs the hook, without a shell. It has to end before the next backup is due, or it would
    /// delay all later ones.
    fn run_hook(&self, hook: &Path, file: &PathBuf) -> Result<(), String> {
        let name = hook.display();
        let failed = |error| format!("{name}: {error}");
        let mut child = Command::new(hook)
            .arg(file)
            .env(HOOK_FILE, file)
            .stdin(Stdio::null())
            .spawn()
            .map_err(failed)?;
        let until = Instant::now() + self.backup.every.max(RETRY);
        loop {
            match child.try_wait().map_err(failed)? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(format!("{name} {}: {status}", file.display())),
                None if self.stops_within(HOOK_CHECK) => return end(&mut child).map_err(failed),
                None if Instant::now() > until => {
                    end(&mut child).map_err(failed)?;
                    return Err(format!("{name} {}: took too long", file.display()));
                }
                None => {}
            }
        }
    }
}

fn end(child: &mut Child) -> io::Result<()> {
    child.kill()?;
    child.wait().map(drop)
}

fn log(failed: Option<&str>) {
    match failed {
        Some(error) => tracing::error!(error, "backup failed"),
        None => tracing::info!("backups succeed again"),
    }
}

fn names(dir: &Path) -> io::Result<Vec<String>> {
    let entries = std::fs::read_dir(dir)?;
    let name = |entry: io::Result<std::fs::DirEntry>| Ok(entry?.file_name().into_string().ok());
    entries
        .filter_map(|entry| name(entry).transpose())
        .collect()
}
