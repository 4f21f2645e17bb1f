//! Makes scheduled backups on a thread of their own.
//!
//! Each node that has `[backup] dir` makes its own backups, whether it leads or not. So a lost
//! leader does not take the only backups with it, and all files of one node are in one place.

mod folder;
mod hook;
mod record_file;
mod schedule;
mod worker;

use std::io;
use std::thread;
use std::time::Duration;

use tokio::sync::watch;

pub(crate) use self::schedule::BackupState;
use self::worker::Link;
use super::series::Series;
use crate::config::{BackupConfig, Config};
use crate::node::clients::connection::Connector;

/// How long the end of a node waits for the thread, which may hang on the disk of the backups.
const STOP_PATIENCE: Duration = hook::GRACE.saturating_mul(2);

/// A handle on the thread, which ends when this is dropped.
pub(crate) struct ScheduledBackups {
    settings: watch::Sender<Option<BackupConfig>>,
    /// Closed when the thread has ended.
    state: watch::Receiver<BackupState>,
}

impl ScheduledBackups {
    /// Starts the thread if backups are configured.
    pub(in crate::node) fn start(
        config: &Config,
        connector: Connector,
    ) -> io::Result<Option<ScheduledBackups>> {
        if config.backup.is_none() {
            return Ok(None);
        }
        let (settings, followed) = watch::channel(config.backup.clone());
        let (published, state) = watch::channel(BackupState::default());
        let link = Link {
            series: Series::new(config.cluster.id, &config.cluster.name, &config.node.name),
            data: config.node.data.clone(),
            reserve_bytes: config.log.reserve_bytes,
            connector,
            settings: followed,
            state: published,
        };
        thread::Builder::new()
            .name(format!("kvd-{}-backup", config.node.name))
            .spawn(move || link.run())?;
        Ok(Some(ScheduledBackups { settings, state }))
    }

    /// Passes the settings of a reload on. The thread stays, so there are never two.
    pub(crate) fn configure(&self, config: &Config) {
        self.settings.send_replace(config.backup.clone());
    }

    /// The state of the backups, if it has changed since the last call.
    pub(crate) fn changed_state(&mut self) -> Option<BackupState> {
        let state = self.state.borrow_and_update();
        state.has_changed().then(|| state.clone())
    }

    /// Ends the thread, and waits until it has ended its hook or removed its partial file.
    pub(crate) async fn stop(self) {
        let ScheduledBackups {
            settings,
            mut state,
        } = self;
        drop(settings);
        let ended = async { while state.changed().await.is_ok() {} };
        if tokio::time::timeout(STOP_PATIENCE, ended).await.is_err() {
            tracing::warn!("the thread of the backups has not ended");
        }
    }
}
