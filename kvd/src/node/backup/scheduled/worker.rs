//! The thread that carries out the steps of the [`Schedule`], as a client of its own node.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::watch;

use super::folder::Folder;
use super::hook::{CHECK_INTERVAL, Hook};
use super::record_file::RecordFile;
use super::schedule::{BackupState, Schedule, Step};
use crate::config::BackupConfig;
use crate::node::backup::series::{Backup, Series};
use crate::node::clients::connection::Connector;
use crate::node::clients::embedded;

/// Timeout of a request to the own node.
const TIMEOUT: Duration = Duration::from_secs(30);

/// What the thread gets from its node.
pub(super) struct Link {
    pub(super) series: Series,
    pub(super) data: PathBuf,
    pub(super) reserve_bytes: u64,
    pub(super) connector: Connector,
    /// `None` turns backups off. Closed when the node ends.
    pub(super) settings: watch::Receiver<Option<BackupConfig>>,
    pub(super) state: watch::Sender<BackupState>,
}

impl Link {
    /// Takes backups whenever they are configured, until the node ends.
    pub(super) fn run(self) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        match runtime.enable_all().build() {
            Ok(runtime) => runtime.block_on(self.serve()),
            Err(error) => {
                tracing::error!(%error, "backup failed");
                let why = format!("no backups until a restart: {error}");
                self.state.send_modify(|state| state.failure = Some(why));
            }
        }
    }

    async fn serve(mut self) {
        loop {
            let config = self.settings.borrow_and_update().clone();
            match config {
                Some(config) => Worker::new(&mut self, config).run().await,
                None => {
                    self.state.send_replace(BackupState::default());
                    // The end of the node is noticed below.
                    let _ = self.settings.changed().await;
                }
            }
            if self.settings.has_changed().is_err() {
                return;
            }
        }
    }

    fn folder<'a>(&'a self, config: &'a BackupConfig) -> Folder<'a> {
        Folder {
            dir: &config.dir,
            series: &self.series,
            reserve_bytes: self.reserve_bytes,
        }
    }

    /// Without a folder a backup is due at once, and that reports what is wrong.
    fn backups_so_far(&self, config: &BackupConfig) -> Vec<Backup> {
        self.folder(config).backups().unwrap_or_default()
    }
}

struct Worker<'a> {
    link: &'a mut Link,
    config: BackupConfig,
    schedule: Schedule,
    record: RecordFile,
    hook: Option<Hook>,
    began: Instant,
}

impl Worker<'_> {
    fn new(link: &mut Link, config: BackupConfig) -> Worker<'_> {
        let record = RecordFile::open(&link.data);
        let schedule = Schedule::new(
            link.series.clone(),
            &config,
            record.stored().clone(),
            &link.backups_so_far(&config),
            SystemTime::now(),
            Duration::ZERO,
        );
        Worker {
            link,
            config,
            schedule,
            record,
            hook: None,
            began: Instant::now(),
        }
    }

    /// Returns when backups are turned off, or the node ends.
    async fn run(mut self) {
        while self.follow_settings() {
            self.publish();
            match self.schedule.next(self.now()) {
                Step::Save => self.save().await,
                Step::StartHook(name) => self.start_hook(&name),
                Step::EndHook => {
                    let hook = self.hook.as_ref().expect("the schedule has started it");
                    self.finish_hook(Err(hook.failure("took too long")));
                }
                Step::Wait(time) => self.wait(time).await,
            }
            self.check_hook();
        }
        self.interrupt_hook();
        self.publish();
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Takes the settings of a reload. Returns whether backups go on.
    fn follow_settings(&mut self) -> bool {
        let has_node_ended = self.link.settings.has_changed().is_err();
        let config = self.link.settings.borrow_and_update().clone();
        let Some(config) = config.filter(|_| !has_node_ended) else {
            return false;
        };
        if config != self.config {
            if config.hook != self.config.hook {
                self.interrupt_hook();
            }
            let backups = self.link.backups_so_far(&config);
            self.schedule
                .configure(&config, &backups, SystemTime::now(), self.now());
            self.config = config;
        }
        true
    }

    /// Stores the record, and then tells the node and the log.
    fn publish(&mut self) {
        self.record.store(self.schedule.record());
        let state = self.schedule.state();
        let before = self.link.state.send_replace(state.clone());
        match state.failure {
            same if same == before.failure => {}
            Some(error) => tracing::error!(error, "backup failed"),
            None => tracing::info!("backups succeed again"),
        }
    }

    async fn wait(&mut self, time: Duration) {
        let time = match self.hook {
            Some(_) => time.min(CHECK_INTERVAL),
            None => time,
        };
        // Either end of the wait leads to the next step.
        let _ = tokio::time::timeout(time, self.link.settings.changed()).await;
    }

    async fn save(&mut self) {
        let began = self.now();
        let folder = self.link.folder(&self.config);
        let taken = folder.prepare();
        let names = taken.as_deref().unwrap_or_default();
        let name = self.link.series.name(SystemTime::now(), names);
        self.schedule.on_saving(name.clone());
        if let Err(why) = taken {
            return self.schedule.on_saved(Err(why), began, self.now());
        }
        self.record.store(self.schedule.record());
        let client = embedded::client(self.link.connector.clone(), TIMEOUT);
        let mut settings = self.link.settings.clone();
        let saved = tokio::select! {
            biased;
            // Dropping the backup removes its partial file.
            () = async { while settings.changed().await.is_ok() {} } => return,
            saved = folder.save(&client, &name) => saved,
        };
        client.close().await;
        self.schedule.on_saved(saved, began, self.now());
    }

    fn start_hook(&mut self, name: &str) {
        let file = self.config.dir.join(name);
        if file.try_exists().is_ok_and(|exists| !exists) {
            tracing::warn!(file = %file.display(), "an unfinished backup is gone");
            return self.schedule.on_file_gone(self.now());
        }
        match self.config.hook.as_ref().map(|it| Hook::start(it, file)) {
            Some(Ok(hook)) => self.hook = Some(hook),
            Some(Err(why)) => self.finish_hook(Err(why)),
            None => self.finish_hook(Ok(())),
        }
    }

    fn check_hook(&mut self) {
        if let Some(result) = self.hook.as_mut().and_then(Hook::result) {
            self.finish_hook(result);
        }
    }

    fn finish_hook(&mut self, result: Result<(), String>) {
        let hook = self.hook.take();
        match result {
            Ok(()) => self.succeed(),
            Err(why) => {
                // Each retry would add to what the failed hook has left running.
                if let Some(hook) = hook {
                    hook.end();
                }
                self.schedule.on_hook_failed(why, self.now());
            }
        }
    }

    fn succeed(&mut self) {
        let folder = self.link.folder(&self.config);
        let listed = folder.backups();
        let backups = listed.as_deref().unwrap_or_default();
        let surplus = self.schedule.on_hook_succeeded(backups, self.now());
        if let Err(why) = listed.and_then(|_| folder.remove(surplus.iter())) {
            self.schedule.on_failure(why);
        }
    }

    fn interrupt_hook(&mut self) {
        self.check_hook();
        let Some(hook) = self.hook.take() else {
            return;
        };
        let (program, file) = (hook.program.display(), hook.file.display());
        tracing::warn!(hook = %program, %file, "hook interrupted; its backup waits for the next run");
        hook.end();
        self.schedule.on_hook_interrupted(self.now());
    }
}
