//! Looks at the cluster again and again: the state of all nodes, and what they recorded since the
//! last time.

use std::time::{Duration, SystemTime};

use kvd_api::status::NodeStatus;
use kvd_client::client::Client;
use kvd_timeline::Entry;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::super::records::{Tail, Window, entry_fields, recorded};
use super::super::status::Status;
use super::rate::{Meter, Writes};
use crate::cli::TopArgs;
use crate::command::nodes::check_admitted;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::cluster::LiveReport;
use crate::fault::Fault;
use crate::output::{View, record};

/// Time limit of one look; a node that needs longer counts as unreachable.
const LOOK_TIME_MAX: Duration = Duration::from_secs(2);

/// How old the events may be with which a screen begins. Busy nodes record megabytes in this time.
const HISTORY: Duration = Duration::from_secs(600);

/// The cluster at one time.
pub(super) struct Look {
    pub(super) at: SystemTime,
    pub(super) status: Status,
    /// What the leader reports, also if only another node is shown.
    pub(super) leader: Option<NodeStatus>,
    /// `None` while they are not known.
    pub(super) writes: Option<Writes>,
    /// New events that a steady cluster does not have all the time.
    pub(super) events: Vec<Entry>,
    /// Nodes whose events cannot be read, and why.
    pub(super) notes: Vec<String>,
}

pub(super) struct Watcher {
    client: Client,
    timeout: Duration,
    args: TopArgs,
    tail: Tail,
    meter: Meter,
}

impl Watcher {
    pub(super) async fn new(session: &Session, args: TopArgs, with_history: bool) -> Watcher {
        let timeout = session.silence(LOOK_TIME_MAX).await;
        let timeout = timeout.min(session.options.timeout);
        let client = session.client_within(timeout);
        let history = if with_history { HISTORY } else { args.interval };
        Watcher {
            client,
            timeout,
            tail: Tail::new(Window::last(history)),
            meter: Meter::new(Instant::now(), args.interval),
            args,
        }
    }

    /// Sends a look in each interval, until there were enough, nobody wants them or the certificate
    /// is rejected. After the first look, a cluster that cannot be reached is a look like any other.
    pub(super) async fn run(&mut self, looks: &mpsc::Sender<Result<Look, Fault>>) {
        let mut times = interval(self.args.interval);
        times.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for number in 0..self.args.count.unwrap_or(u64::MAX) {
            times.tick().await;
            let look = self.look(number == 0).await;
            let has_failed = look.is_err();
            if looks.send(look).await.is_err() || has_failed {
                return;
            }
        }
    }

    async fn look(&mut self, is_first: bool) -> Result<Look, Fault> {
        let mut status = Status::ask(&self.client).await;
        if is_first {
            status.check_reached(self.timeout)?
        } else {
            check_admitted(&status.cluster_status, self.timeout)?
        }
        // The leader records the writes, whichever node is shown.
        let news = self.tail.read(&self.client, &status.cluster_status, &[]);
        let mut news = news.await?;
        let leader = status.leader().cloned();
        let is_known = |leader: &NodeStatus| !is_first && self.tail.is_recorded(&leader.name);
        let writes = if leader.as_ref().is_some_and(is_known) {
            Some(self.meter.add(Instant::now(), &news.story.entries))
        } else {
            None
        };
        let mut events = news.story.entries;
        events.retain(|entry| !entry.record.event.is_routine());
        if let Some(node) = &self.args.node {
            events.retain(|entry| entry.record.node == *node);
            news.lost.retain(|(name, _)| name == node);
            // While no node answers, the members are not known.
            if status.check_reached(self.timeout).is_ok() {
                status = status.only(node)?;
            }
        }
        let lost = news.lost.iter();
        let notes = lost.map(|(name, error)| format!("{name} sends no events: {error}"));
        Ok(Look {
            at: SystemTime::now(),
            status,
            leader,
            writes,
            events,
            notes: notes.collect(),
        })
    }
}

impl Look {
    pub(super) fn time(&self) -> String {
        humantime::format_rfc3339_seconds(self.at).to_string()
    }
}

impl View for Look {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        let mut text = Vec::new();
        let mut push = |kind: &str, fields: &[String]| {
            let fields = fields.iter().map(String::as_bytes);
            text.extend(record(std::iter::once(kind.as_bytes()).chain(fields)));
        };
        let (id, name) = self.status.cluster();
        push("time", &[self.time()]);
        push("cluster", &[name, id, self.status.health.to_string()]);
        for row in self.status.rows() {
            push("node", &row);
        }
        if let Some(writes) = &self.writes {
            push("writes", &writes.fields());
        }
        for warning in self.status.warnings().iter().chain(&self.notes) {
            push("warning", std::slice::from_ref(warning));
        }
        for entry in &self.events {
            push("event", &entry_fields(entry));
        }
        text.push(b'\n');
        text
    }

    fn json(&self) -> Value {
        LiveReport {
            status: self.status.report(),
            time: self.time(),
            writes: self.writes.as_ref().map(Writes::rate),
            events: self.events.iter().map(recorded).collect(),
            notes: self.notes.clone(),
        }
        .to_json()
    }
}
