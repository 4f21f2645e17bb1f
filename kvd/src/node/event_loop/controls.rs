//! Carries out the commands of the node's owner.

use std::time::Duration;
use std::time::SystemTime;

use kvd_api::health::probe::Trouble;
use raft_net::Impairment;

use super::EventLoop;
use crate::config::Config;
use crate::node::boot;
use crate::node::control::{Control, Crash};
use crate::node::orders::Owner;
use kvd_core::driver::{Input, Note};

/// How long an orderly stop may take, including the farewell and the transfer of leadership. After
/// that the node stops anyway.
const STOP_PATIENCE: Duration = Duration::from_secs(7);

impl EventLoop {
    /// Carries out a command of the node's owner; true for a crash.
    pub(super) fn handle_control(&mut self, control: Option<Control>) -> bool {
        match control {
            None | Some(Control::Crash) => return true,
            Some(Control::Reload) => self.certificates.load(),
            Some(Control::LoadFrom(dir, done)) => self.certificates.load_from(dir, done),
            Some(Control::Reconfigure(config, done)) => {
                // The caller may have stopped waiting.
                let _ = done.send(self.reconfigure(&config));
            }
            Some(Control::OwnProcess(allocator)) => self.memory.own_process(allocator),
            Some(Control::PassOrders(owner)) => self.owner = Owner::new(owner),
            Some(Control::Shutdown) if self.stopping.is_some() => {}
            Some(Control::Shutdown) => {
                self.observer.recorder.record(kvd_timeline::Event::Stopping);
                self.stopping = Some(tokio::time::Instant::now() + STOP_PATIENCE);
                self.shared.driver.step(Note::Leaving.into());
                let (farewell, inbox) = (self.farewell.clone(), self.inbox.clone());
                let etcd_farewell = self.etcd_farewell.clone();
                tokio::spawn(async move {
                    tokio::join!(farewell.run(), etcd_farewell.run());
                    // The send fails if the loop has ended.
                    let _ = inbox.send(Input::Shutdown).await;
                });
            }
            Some(Control::Probe(answer)) => {
                let mut troubles = self.shared.driver.probe();
                // Such a node may have its links still, but no client can connect.
                if self.shared.endpoint.credentials().expires() < SystemTime::now() {
                    troubles.push((Trouble::OutOfService, "its certificate has expired".into()));
                }
                // The caller may have stopped waiting.
                let _ = answer.send(troubles);
            }
            Some(Control::Survey(answer)) => {
                let (survey, sources) = self.links.survey(&self.shared);
                survey.begin(&sources, answer);
            }
            Some(Control::Impair(addresses)) => self.shared.endpoint.impair(&Impairment {
                addresses,
                ..Impairment::default()
            }),
            Some(Control::Pause { paused, resume }) => {
                let _pause = self.etcd.as_ref().map(|listener| listener.thread.pause());

                // If the caller is gone, its end of `resume` is closed too, and the wait below ends
                // at once.
                let _ = paused.send(());
                // Blocks the thread on purpose: network, consensus and answers all run on it.
                return matches!(resume.recv(), Ok(Crash));
            }
            Some(Control::SlowDisk(delay)) => self.disk.log.slow_down(delay),
        }
        false
    }

    /// Takes the values that can change while the node runs.
    fn reconfigure(&mut self, config: &Config) -> Result<(), String> {
        let (driver, limits) = (&mut self.shared.driver, &config.limits);
        self.memory.reconfigure(config.memory_bytes, driver)?;
        let options = Note::Options {
            limits: boot::command_limits(config),
            snapshot_every_bytes: boot::snapshot_every_bytes(config),
        };
        driver.step(options.into());
        self.settings.key_bytes = limits.key_bytes;
        self.settings.value_bytes = limits.value_bytes;
        self.settings.txn_ops = limits.txn_ops as u64;
        let (watchers, leases) = (config.watchers, config.leases);
        driver.step(Note::Coordination { watchers, leases }.into());
        self.shared
            .endpoint
            .limit_clients(limits.clients, limits.clients_per_identity);
        self.backups.reconfigure(driver, config);
        Ok(())
    }
}
