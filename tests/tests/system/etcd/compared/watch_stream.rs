//! One stream of watchers at one server.

use std::collections::BTreeMap;

use futures_util::stream;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::{Event, Method, WatchRequest, WatchResponse};
use kvd_tests::PATIENCE;
use serde_json::Value;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout_at};

use super::differences::hide_ids;
use super::request::to_value;

/// The id of refusals and of answers to progress requests.
pub(super) const NO_WATCHER: i64 = -1;

pub(super) struct WatchStream {
    requests: UnboundedSender<WatchRequest>,
    answers: UnboundedReceiver<Result<WatchResponse, Status>>,
    /// What each watcher got. Events are single entries, because servers join revisions as they
    /// like. A broken rule is an entry too, which the other server's log then lacks.
    pub(super) logs: BTreeMap<i64, Vec<Value>>,
    /// The revision up to which each watcher was told that it has everything.
    positions: BTreeMap<i64, i64>,
}

impl WatchStream {
    pub(super) fn open(client: Client) -> WatchStream {
        let (requests, outgoing) = unbounded_channel();
        let (incoming, answers) = unbounded_channel();
        tokio::spawn(async move {
            if let Err(status) = relay(client, outgoing, &incoming).await {
                // The test may be over.
                let _ = incoming.send(Err(status));
            }
        });
        WatchStream {
            requests,
            answers,
            logs: BTreeMap::new(),
            positions: BTreeMap::new(),
        }
    }

    pub(super) fn send(&self, request: &WatchRequest) {
        // If the stream has ended, `until` reports why.
        let _ = self.requests.send(request.clone());
    }

    /// Records answers up to the first one that fits.
    pub(super) async fn until(
        &mut self,
        mut fits: impl FnMut(&WatchResponse) -> bool,
    ) -> Result<WatchResponse, String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = timeout_at(deadline, self.answers.recv()).await;
            let answer = answer
                .map_err(|_| "no answer")?
                .ok_or("the stream has ended")?;
            let answer = answer.map_err(|status| status.to_string())?;
            self.record(&answer);
            if fits(&answer) {
                return Ok(answer);
            }
        }
    }

    fn record(&mut self, answer: &WatchResponse) {
        let log = self.logs.entry(answer.watch_id).or_default();
        if answer.created || answer.canceled || answer.watch_id == NO_WATCHER {
            self.positions.remove(&answer.watch_id);
            let mut entry = to_value(answer);
            hide_ids(&mut entry);
            return log.push(entry);
        }
        let position = self.positions.entry(answer.watch_id).or_default();
        let announced = answer.header.as_ref().map_or(0, |header| header.revision);
        // An answer without events comes from `progress_notify`, at the server's own interval.
        let (Some(first), Some(last)) = (answer.events.first(), answer.events.last()) else {
            return *position = announced.max(*position);
        };
        if revision_of(first) <= *position {
            log.push(format!("an event after the end of revision {position}").into());
        }
        if revision_of(last) > announced {
            log.push(format!("an event after the header's revision {announced}").into());
        }
        *position = revision_of(last) - i64::from(answer.fragment);
        log.extend(answer.events.iter().map(to_value));
    }
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// Reads all the time, so that the server never takes the client for a slow one.
async fn relay(
    client: Client,
    mut requests: UnboundedReceiver<WatchRequest>,
    answers: &UnboundedSender<Result<WatchResponse, Status>>,
) -> Result<(), Status> {
    let requests = stream::poll_fn(move |context| requests.poll_recv(context));
    let mut stream = client.stream(Method::Watch, requests).await?;
    while let Some(answer) = stream.message().await? {
        if answers.send(Ok(answer)).is_err() {
            break;
        }
    }
    Ok(())
}
