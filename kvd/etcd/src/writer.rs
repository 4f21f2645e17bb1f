//! Runs commands in sessions, so that the node can repeat them when the leader changes.
//!
//! etcd's clients have no sessions. Each write borrows one from a pool, and is the only write in
//! flight in it: the sequence of a session allows no gap.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd_api::auth::Principal;
use kvd_api::command::{Command, CommandResult, command_crc};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Refusal, Request, Response};
use parking_lot::Mutex;
use tonic::Status;

use crate::node::{Connection, Node};
use crate::refusals;
use crate::to_the_end::ToTheEnd;

/// A session that was idle for longer is not used again. The cluster keeps every session for a
/// minute, so one that is used cannot expire before its write has ended.
const IDLE_MAX: Duration = Duration::from_secs(45);

/// The connections and sessions of one principal.
pub(crate) struct Writer {
    pub(crate) connection: Arc<dyn Connection>,
    /// Renewals wait for their batch, and must not take the places of writes meanwhile.
    pub(crate) renewals: Arc<dyn Connection>,
    /// The most recently used session is the last.
    idle: Mutex<Vec<Session>>,
}

#[derive(Debug)]
struct Session {
    /// Its name at first, and then its id, which the replicas find faster.
    reference: SessionRef,
    /// The last sequence number.
    done: u64,
    used_at: Instant,
}

impl Writer {
    pub(crate) fn new(node: &dyn Node, principal: &Principal) -> Writer {
        Writer {
            connection: node.connect(principal.clone()),
            renewals: node.connect(principal.clone()),
            idle: Mutex::default(),
        }
    }

    /// Runs a command. It goes on if the caller gives up, so that its session returns to the pool.
    /// Otherwise cancelled calls would fill the table of sessions.
    pub(crate) async fn write(
        self: &Arc<Writer>,
        command: &Command,
        timeout_ms: u32,
    ) -> Result<CommandResult, Status> {
        let writer = self.clone();
        let command = command.encode();
        let result = ToTheEnd::new(async move { writer.run(command, timeout_ms).await }).await?;
        match result.results.iter().find(|result| result.is_undone()) {
            Some(undone) => Err(refusals::of_result(undone)),
            None => Ok(result),
        }
    }

    async fn run(&self, command: Bytes, timeout_ms: u32) -> Result<CommandResult, Status> {
        let (mut session, began) = (self.borrow_session(), Instant::now());
        let crc = command_crc(&command);
        let ask = |session, sequence| {
            self.connection.ask(Request::Write {
                session,
                sequence,
                done_below: sequence,
                crc,
                command: command.clone(),
                timeout_ms,
            })
        };
        session.done += 1;
        let mut response = ask(session.reference, session.done).await;
        match &response {
            Response::Written { session: id, .. } => {
                (session.reference, session.used_at) = (SessionRef::Id(*id), began);
                self.idle.lock().push(session);
            }
            // Without a session the node does not repeat the write, so it still runs at most once.
            Response::Refused(refusal) if refusal.is_sessions_full() => {
                response = ask(SessionRef::None, 0).await
            }
            Response::Refused(Refusal::SessionExpired) => {}
            // The session was not registered, and only a first write is charged with a new one.
            Response::Refused(Refusal::Overloaded { .. }) if session.done == 1 => {}
            // The next write gives this sequence number up, which also blocks its late copies.
            _ => self.idle.lock().push(session),
        }
        match response {
            Response::Written { result, .. } => Ok(result),
            Response::Refused(refusal) if refusal.is_out_of_memory() => {
                Err(self.explain(refusal).await)
            }
            other => Err(refusals::of_response(other)),
        }
    }

    /// Adds to a refusal for memory what takes the memory, if the principal may know that.
    async fn explain(&self, refusal: Refusal) -> Status {
        match self.connection.ask(Request::Memory).await {
            Response::Memory(memory) => {
                Status::resource_exhausted(refusals::own(&memory.explain(&refusal)))
            }
            _ => refusals::of_refusal(refusal),
        }
    }

    fn borrow_session(&self) -> Session {
        let idle = self.idle.lock().pop();
        let recent = idle.filter(|session| session.used_at.elapsed() < IDLE_MAX);
        recent.unwrap_or_else(|| Session {
            reference: SessionRef::Named(rand::random()),
            done: 0,
            used_at: Instant::now(),
        })
    }

    /// Drops the sessions that were idle for too long. Returns whether any are left.
    pub(crate) fn forget_old_sessions(&self) -> bool {
        let mut idle = self.idle.lock();
        idle.retain(|session| session.used_at.elapsed() < IDLE_MAX);
        !idle.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::BoxFuture;

    /// Refuses each write, and notes its session and sequence number.
    #[derive(Default)]
    struct Refusing(Mutex<Vec<(SessionRef, u64)>>);

    impl Connection for Refusing {
        fn ask(&self, request: Request) -> BoxFuture<'_, Response> {
            if let Request::Write {
                session, sequence, ..
            } = request
            {
                self.0.lock().push((session, sequence));
            }
            let why = "no right".to_owned();
            Box::pin(async { Response::Refused(Refusal::NotAuthorised { why }) })
        }
    }

    #[tokio::test]
    async fn refused_write_leaves_its_session_to_the_next() {
        let node = Arc::new(Refusing::default());
        let writer = Writer {
            connection: node.clone(),
            renewals: node.clone(),
            idle: Mutex::default(),
        };
        for _ in 0..3 {
            writer.run(Bytes::new(), 1_000).await.unwrap_err();
        }
        let asked = node.0.lock();
        assert_eq!(*asked, [1, 2, 3].map(|sequence| (asked[0].0, sequence)));
    }
}
