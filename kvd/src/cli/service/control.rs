//! Carries out SIGHUP and the orders of `kvctl node`, one at a time.

use std::time::Duration;

use crate::config::{Config, Loaded, Sources};
use crate::node::Node;
use kvd_api::control::{NodeOrder, Reloaded};
use kvd_api::protocol::{Refusal, Response};
use sd_notify::NotifyState;
use tokio::signal::unix::Signal;
use tokio::time::{Instant, sleep_until};

use super::notify;
use crate::cli::logging::{Logging, check_levels};

/// What orders change in this process.
pub(super) struct Controller<'a> {
    sources: Sources,
    /// The values in use, which differ from the file while a restart is needed.
    running: Loaded,
    logging: &'a Logging,
    /// When a temporary log filter ends, and the filter that returns then.
    temporary: Option<(Instant, String)>,
}

impl Controller<'_> {
    pub(super) fn new(sources: Sources, running: Loaded, logging: &Logging) -> Controller<'_> {
        Controller {
            sources,
            running,
            logging,
            temporary: None,
        }
    }

    /// Returns when the node is told to stop, or has ended.
    pub(super) async fn run(mut self, node: &Node, hang_up: &mut Signal) {
        let mut orders = node.orders();
        loop {
            let filter_ends = self.temporary.as_ref().map(|(ends, _)| *ends);
            tokio::select! {
                pending = orders.recv() => {
                    let Some(pending) = pending else { return };
                    let stops = pending.order == NodeOrder::Stop;
                    let result = self.carry_out(&pending.order, node).await;
                    pending.answer(result);
                    if stops {
                        return;
                    }
                }
                // The result is logged.
                _ = hang_up.recv() => drop(self.reload(node).await),
                () = sleep_until(filter_ends.unwrap_or_else(Instant::now)), if filter_ends.is_some() => {
                    self.restore_filter();
                }
            }
        }
    }

    async fn carry_out(&mut self, order: &NodeOrder, node: &Node) -> Result<Response, String> {
        match order {
            NodeOrder::Reload => self.reload(node).await.map(Response::Reloaded),
            NodeOrder::LogLevel { filter, for_ms } => {
                self.set_filter(filter, for_ms.map(Duration::from_millis))?;
                Ok(Response::Done)
            }
            NodeOrder::Stop => Ok(Response::Done),
            _ => Ok(Response::Refused(Refusal::Unsupported)),
        }
    }

    /// Reloads, and tells the log and the service manager.
    async fn reload(&mut self, node: &Node) -> Result<Reloaded, String> {
        let mut states = vec![NotifyState::Reloading];
        states.extend(NotifyState::monotonic_usec_now());
        notify(&states);
        let result = self.load(node).await;
        match &result {
            Ok(changes) => {
                tracing::info!(changed = ?changes.applied, "configuration reloaded");
                for key in &changes.need_restart {
                    tracing::warn!(key, "this change needs a restart");
                }
            }
            Err(why) => tracing::error!("the configuration in use stays: {why}"),
        }
        if node.is_ready.as_ref().is_none_or(|it| *it.borrow()) {
            notify(&[NotifyState::Ready]);
        }
        result
    }

    async fn load(&mut self, node: &Node) -> Result<Reloaded, String> {
        let (sources, as_etcd) = (self.sources.clone(), self.running.config.as_etcd.clone());
        let new =
            tokio::task::spawn_blocking(move || Config::load_as(&sources, as_etcd.as_ref())).await;
        let new = new.expect("reading a configuration does not panic");
        let (next, changes) = self
            .running
            .reloaded(&new.map_err(|error| error.render(false))?);
        node.reconfigure(next.config.clone()).await?;
        self.running = next;
        Ok(changes)
    }

    fn set_filter(&mut self, filter: &str, time: Option<Duration>) -> Result<(), String> {
        check_levels(filter)?;
        let before = self.logging.set_filter(filter)?;
        let lasting = self.temporary.take().map_or(before, |(_, lasting)| lasting);
        let ends = time.and_then(|time| Instant::now().checked_add(time));
        self.temporary = ends.map(|ends| (ends, lasting));
        Ok(())
    }

    fn restore_filter(&mut self) {
        let Some((_, filter)) = self.temporary.take() else {
            return;
        };
        match self.logging.set_filter(&filter) {
            Ok(_) => tracing::info!(filter, "log filter restored"),
            Err(error) => tracing::error!(filter, error, "log filter not restored"),
        }
    }
}
