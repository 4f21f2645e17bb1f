//! A connection inside the process on which many tasks make requests at a time.
//!
//! One task sends for all of them. It runs after those that were ready with it, so their requests
//! reach the loop together, and wake it once.

use std::collections::HashMap;

use kvd_api::protocol::{Refusal, Request, RequestFrame, Response};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use super::connection::{Connection, RequestSender, ResponseReceiver, unanswered};

/// The most requests that wait for the sending task. Further ones wait in their own tasks.
const QUEUED_MAX: usize = 1024;

/// The tasks that wait, by the ids of their requests. `None` when the connection has ended.
type Waiting = Mutex<Option<HashMap<u64, oneshot::Sender<Response>>>>;

/// A request, and where its answer goes.
type Question = (Request, oneshot::Sender<Response>);

pub(in crate::node) struct ConcurrentConnection {
    questions: mpsc::Sender<Question>,
    /// The task that sends the requests and hands out the answers.
    task: AbortHandle,
}

impl ConcurrentConnection {
    /// Must be called within the runtime of the tasks that ask.
    pub(in crate::node) fn new(connection: Connection) -> ConcurrentConnection {
        let (requests, responses) = connection.split();
        let (questions, queued) = mpsc::channel(QUEUED_MAX);
        let task = tokio::spawn(async move {
            let waiting = Mutex::new(Some(HashMap::new()));
            tokio::join!(
                send_all(queued, requests, &waiting),
                hand_out(responses, &waiting)
            );
        });
        let task = task.abort_handle();
        ConcurrentConnection { questions, task }
    }

    /// As [`Connection::ask_or_refuse`].
    pub(in crate::node) async fn ask(&self, body: Request) -> Response {
        let changes_something = body.row().changes_something;
        let (reply, answer) = oneshot::channel();
        if self.questions.send((body, reply)).await.is_err() {
            return Response::Refused(Refusal::Stopping);
        }
        answer
            .await
            .unwrap_or_else(|_| unanswered(changes_something))
    }
}

impl Drop for ConcurrentConnection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn send_all(
    mut queued: mpsc::Receiver<Question>,
    mut requests: RequestSender,
    waiting: &Waiting,
) {
    let mut id = 0;
    while let Some((body, mut reply)) = queued.recv().await {
        id += 1;
        if reply.is_closed() {
            continue;
        }
        let is_sent = tokio::select! {
            biased;
            sent = requests.send(RequestFrame { id, body }) => sent.is_ok(),
            // The call was cancelled while its request waited for room.
            () = reply.closed() => continue,
        };
        // The answer cannot come first, because this task also hands it out.
        if !is_sent {
            // The send fails if the asker has given up.
            let _ = reply.send(Response::Refused(Refusal::Stopping));
        } else if let Some(waiting) = &mut *waiting.lock() {
            waiting.insert(id, reply);
        }
    }
}

async fn hand_out(mut responses: ResponseReceiver, waiting: &Waiting) {
    while let Some(answers) = responses.recv().await {
        let mut waiting = waiting.lock();
        for answer in answers {
            if let Some(reply) = waiting.as_mut().and_then(|it| it.remove(&answer.id)) {
                // The send fails if the asker has given up.
                let _ = reply.send(answer.body);
            }
        }
    }
    *waiting.lock() = None;
}
