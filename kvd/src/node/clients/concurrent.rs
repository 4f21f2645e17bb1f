//! A connection inside the process on which many tasks make requests at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvd_api::protocol::{Refusal, Request, RequestFrame, Response};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use super::connection::{Connection, RequestSender, ResponseReceiver, unanswered};

/// The tasks that wait, by the ids of their requests. `None` when the connection has ended.
type Waiting = Mutex<Option<HashMap<u64, oneshot::Sender<Response>>>>;

pub(in crate::node) struct ConcurrentConnection {
    /// With the id of the last request.
    requests: tokio::sync::Mutex<(RequestSender, u64)>,
    waiting: Arc<Waiting>,
    /// The task that hands out the answers.
    receiver: AbortHandle,
}

impl ConcurrentConnection {
    /// Must be called within the runtime of the tasks that ask.
    pub(in crate::node) fn new(connection: Connection) -> ConcurrentConnection {
        let (requests, responses) = connection.split();
        let waiting = Arc::new(Mutex::new(Some(HashMap::new())));
        ConcurrentConnection {
            requests: tokio::sync::Mutex::new((requests, 0)),
            receiver: tokio::spawn(hand_out(responses, waiting.clone())).abort_handle(),
            waiting,
        }
    }

    /// As [`Connection::ask_or_refuse`].
    pub(in crate::node) async fn ask(&self, body: Request) -> Response {
        let changes_something = body.row().changes_something;
        let Some(answer) = self.send(body).await else {
            return Response::Refused(Refusal::Stopping);
        };
        answer
            .await
            .unwrap_or_else(|_| unanswered(changes_something))
    }

    /// `None` if nothing was sent, because the node has stopped.
    async fn send(&self, body: Request) -> Option<oneshot::Receiver<Response>> {
        let mut requests = self.requests.lock().await;
        let (sender, id) = &mut *requests;
        let (reply, answer) = oneshot::channel();
        // A call that is cancelled while it waits for room leaves its entry to the next call.
        lock(&self.waiting).as_mut()?.insert(*id + 1, reply);
        sender.send(RequestFrame { id: *id + 1, body }).await.ok()?;
        *id += 1;
        Some(answer)
    }
}

impl Drop for ConcurrentConnection {
    fn drop(&mut self) {
        self.receiver.abort();
    }
}

async fn hand_out(mut responses: ResponseReceiver, waiting: Arc<Waiting>) {
    while let Some(answers) = responses.recv().await {
        let mut waiting = lock(&waiting);
        for answer in answers {
            if let Some(reply) = waiting.as_mut().and_then(|it| it.remove(&answer.id)) {
                // The send fails if the asker has given up.
                let _ = reply.send(answer.body);
            }
        }
    }
    *lock(&waiting) = None;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
