//! The clients of a run. Each is a task with one request in flight.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::interval;

use super::filling::Filling;
use super::load::Load;
use super::store::{Connection, Connections};
use super::tally::Round;
use super::work::Work;
use crate::command::progress::Progress;

/// How often the progress is shown, and a signal is noticed.
const TICK: Duration = Duration::from_millis(100);

/// The clients of one store, with their connections.
pub(super) struct Clients {
    work: Arc<Work>,
    connections: Connections,
}

impl Clients {
    pub(super) fn new(work: Work, connections: Connections) -> Clients {
        let work = Arc::new(work);
        Clients { work, connections }
    }

    pub(super) async fn close(self) {
        self.connections.close().await;
    }

    /// Writes every key once. Returns the keys per second.
    pub(super) async fn fill(&self, progress: &Progress) -> f64 {
        let filling = Filling::start(&self.work);
        self.run(
            self.work.plan.fill_clients(),
            |connection| filling.clone().client(connection),
            || filling.show(progress),
        )
        .await;
        filling.per_second()
    }

    /// Warms up, and then measures one round.
    pub(super) async fn round(&self, progress: &Progress) -> Round {
        let plan = &self.work.plan;
        // A backlog of the warm-up is of no interest, so it gets no time to drain.
        let warming = Load::start(&self.work, plan.warm_up(), Duration::ZERO);
        let show = || progress.show(0.0, "warming up".to_owned());
        self.drive(&warming, show).await;

        let load = Load::start(&self.work, plan.duration, plan.timeout);
        self.drive(&load, || load.show(progress)).await;
        let mut round = load.to_round(self.connections.at_leader);
        round.tally.add_reasons_of_warm_up(&warming.tally());
        round
    }

    async fn drive(&self, load: &Arc<Load>, show: impl Fn()) {
        let client = |connection| load.clone().client(connection);
        let tick = || {
            if self.work.stop.is_set() {
                load.end_pace()
            } else {
                show()
            }
        };
        self.run(self.work.plan.clients, client, tick).await;
        load.end_pace();
    }

    /// Runs this many clients to their end, and calls `tick` meanwhile.
    async fn run<F>(&self, count: u32, client: impl Fn(Connection) -> F, tick: impl Fn())
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let connections = self.connections.all.iter().cycle().take(count as usize);
        let tasks: JoinSet<_> = connections.cloned().map(client).collect();
        let mut ends = std::pin::pin!(tasks.join_all());
        let mut ticks = interval(TICK);
        loop {
            tokio::select! {
                _ = &mut ends => return,
                _ = ticks.tick() => tick(),
            }
        }
    }
}
