//! Backups that clients fetch, and those that the node takes on a schedule.

pub(crate) mod scheduled;
pub(crate) mod series;
pub(super) mod streams;

use std::io;

use self::scheduled::{BackupState, ScheduledBackups};
use self::streams::BackupStreams;
use super::clients::connection::Connector;
use super::inbox::Inbox;
use crate::config::Config;
use kvd_core::driver::{Driver, Note};

/// The part of the event loop that makes backups.
pub(super) struct Backups {
    pub(super) streams: BackupStreams,
    /// The settings have a schedule.
    pub(super) has_schedule: bool,
    /// `None` until backups are configured.
    scheduled: Option<ScheduledBackups>,
    connector: Connector,
}

impl Backups {
    /// Starts the thread of the scheduled backups, if they are configured.
    pub(super) fn start(
        config: &Config,
        inbox: Inbox,
        connector: Connector,
    ) -> io::Result<Backups> {
        Ok(Backups {
            streams: BackupStreams::new(
                &config.cluster.name,
                &config.node.name,
                inbox.account.clone(),
            ),
            has_schedule: config.backup.is_some(),
            scheduled: ScheduledBackups::start(config, connector.clone())?,
            connector,
        })
    }

    /// Takes the settings of a reload. The driver learns whether a first thread could be started.
    pub(super) fn reconfigure(&mut self, driver: &mut Driver, config: &Config) {
        self.has_schedule = config.backup.is_some();
        driver.step(Note::BackupSchedule(self.has_schedule).into());
        match &self.scheduled {
            Some(scheduled) => scheduled.configure(config),
            None => {
                let started = ScheduledBackups::start(config, self.connector.clone());
                driver.step(
                    Note::BackupFailure(started.as_ref().err().map(ToString::to_string)).into(),
                );
                self.scheduled = started.unwrap_or_default();
            }
        }
    }

    /// The state of the scheduled backups, if it has changed since the last call.
    pub(super) fn changed_state(&mut self) -> Option<BackupState> {
        self.scheduled.as_mut()?.changed_state()
    }

    /// Ends the thread of the scheduled backups, and waits for it.
    pub(super) async fn stop(&mut self) {
        if let Some(scheduled) = self.scheduled.take() {
            scheduled.stop().await;
        }
    }
}
