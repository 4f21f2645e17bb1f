//! One call: who makes it, how long it may take, and its ways to the node.

mod rights;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::FutureExt as _;
use kvd_account::{Charge, Holder};
use kvd_api::audit::{Deed, Trail};
use kvd_api::auth::Principal;
use kvd_api::command::{Command, CommandResult};
use kvd_api::protocol::{Outcome, Refusal, Request, Response};
use kvd_etcd_proto::{Error, HeaderResponse, ResponseHeader};
use kvd_store::view::{Freshness, View};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;

use crate::node::Connection;
use crate::refusals;
use crate::shared::Shared;
use crate::wire::{Answer, Encoding, Field, List, Lister, Short, unless_ended};
use crate::writer::Writer;

/// The pause before a node is asked again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Whose rights a call has.
pub(crate) struct User {
    pub(crate) principal: Principal,
    pub(crate) writer: Arc<Writer>,
    /// It has no certificate, so it gets nothing while auth is off.
    has_only_token: bool,
}

impl User {
    pub(crate) fn new(shared: &Shared, principal: Principal, has_only_token: bool) -> Arc<User> {
        Arc::new(User {
            writer: shared.writer(&principal),
            principal,
            has_only_token,
        })
    }

    /// Whether it has shown neither a certificate nor a token where it needs one.
    pub(crate) fn is_stranger(&self) -> bool {
        self.has_only_token && self.principal.borrowed().is_anonymous()
    }
}

#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) shared: Arc<Shared>,
    /// The holder of its connection.
    pub(crate) holder: Arc<Holder>,
    /// The memory of the call and its request.
    pub(crate) charge: Arc<Mutex<Charge>>,
    pub(crate) user: Arc<User>,
    pub(crate) trail: Option<Arc<dyn Trail>>,
    pub(crate) encoding: Encoding,
    /// When the client gives up.
    pub(crate) deadline: Option<Instant>,
    /// The client wants an error from a node that has lost its leader.
    pub(crate) needs_leader: bool,
    /// A command of this call has taken effect, or still may.
    pub(crate) may_have_written: Arc<AtomicBool>,
}

impl Call {
    /// The header of an answer about this revision.
    pub(crate) fn header(&self, revision: u64) -> Option<ResponseHeader> {
        self.shared.header(revision)
    }

    /// The header of an answer that depends on no revision.
    pub(crate) fn present_header(&self) -> Option<ResponseHeader> {
        self.header(self.shared.node.standing().revision)
    }

    /// Encodes a message at once, without waiting for memory. What can be much longer than its request
    /// is [added as a list](Call::answer_with), or [waits for a charge](crate::wire::Sink::send_long).
    pub(crate) fn answer(&self, message: &impl Short) -> Answer {
        Answer::new(self.encoding, message)
    }

    /// An answer with a field that is encoded while the client reads, if it is long.
    pub(crate) async fn answer_with(
        &self,
        message: &impl Short,
        field: Field,
        list: impl List,
    ) -> Result<Answer, Status> {
        let listed = self.lister().list(field, list).await?;
        Ok(self.answer(message).with_list(listed))
    }

    /// Runs work on a view. If it takes long, the node can end it when that view keeps too much memory.
    pub(crate) async fn walk<T>(
        &self,
        mut work: Pin<&mut impl Future<Output = Result<T, Status>>>,
    ) -> Result<T, Status> {
        if let Some(done) = work.as_mut().now_or_never() {
            return done;
        }
        let holder = self.holder.stream();
        let _view = holder.keep_view();
        unless_ended(&holder, work).await
    }

    pub(crate) fn lister(&self) -> Lister {
        Lister::new(self.encoding, self.holder.clone())
    }

    /// An answer that has only a header.
    pub(crate) fn done(&self, revision: u64) -> Answer {
        let header = self.header(revision);
        self.answer(&HeaderResponse { header })
    }

    /// When a read or write that begins at this moment gives up.
    pub(crate) fn give_up_at(&self) -> Instant {
        self.give_up_after(1)
    }

    /// The same for a request that needs several commits in a row.
    pub(crate) fn give_up_after(&self, commits: u32) -> Instant {
        let own = Instant::now() + commits * self.shared.patience();
        self.deadline.map_or(own, |deadline| deadline.min(own))
    }

    /// How long the node may take for a request that is made at this moment.
    pub(crate) fn timeout_ms(&self) -> u32 {
        ms_until(self.give_up_at())
    }

    /// Runs the work until the client's deadline, and while the node has the leader that the client
    /// asks for.
    pub(crate) async fn guard<T>(
        &self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let deadline = async {
            tokio::time::sleep_until(self.deadline?).await;
            Some(())
        };
        let cut_off = async {
            let mut news = self
                .needs_leader
                .then(|| self.shared.is_cut_off.subscribe())?;
            news.wait_for(|is_cut_off| *is_cut_off).await.ok().map(drop)
        };
        tokio::select! {
            biased;
            Some(()) = cut_off => Err(Error::NoLeader.into()),
            done = work => done,
            Some(()) = deadline => Err(too_late()),
        }
    }

    /// Waits until the store has a revision. Clients take 0 for "not set".
    pub(crate) async fn wait_for_first_revision(&self) -> Result<(), Status> {
        if self.shared.node.standing().revision > 0 {
            return Ok(());
        }
        match self.view_with(1).await {
            Ok(_) => Ok(()),
            Err(_) if self.shared.node.standing().leader.is_none() => Err(Error::NoLeader.into()),
            // Only a node that has all entries can tell that the first revision is missing.
            Err(_) if !matches!(self.shared.linearizable.next().await, Ok(view) if view.store.revision() == 0) => {
                Err(rights::catching_up())
            }
            Err(_) => Err(Status::unavailable(
                "kvd: this API begins when all members have been seen with a release that has it",
            )),
        }
    }

    /// A view that includes every acknowledged write, or the node's own state.
    pub(crate) async fn view(&self, is_local: bool) -> Result<Arc<View>, Status> {
        if is_local {
            self.local_view().await
        } else {
            self.linearizable_view().await
        }
    }

    /// Waits while the node replays its log.
    async fn local_view(&self) -> Result<Arc<View>, Status> {
        let give_up_at = self.give_up_at();
        loop {
            match self.shared.local.next().await {
                Ok(view) if view.has_old_keys && give_up_at <= Instant::now() => {
                    return Err(rights::catching_up());
                }
                Ok(view) if view.has_old_keys => {}
                viewed => return viewed.map_err(refusals::of_refusal),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits through an election.
    async fn linearizable_view(&self) -> Result<Arc<View>, Status> {
        let give_up_at = self.give_up_at();
        loop {
            match self.shared.linearizable.next().await {
                Err(Refusal::NoLeader { .. })
                    if Instant::now() < give_up_at && !self.shared.node.standing().has_diverged =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                // The node has not caught up with its leader.
                Err(Refusal::NoLeader { .. }) if self.follows_leader() => {
                    return Err(Error::Timeout.into());
                }
                viewed => return viewed.map_err(refusals::of_refusal),
            }
        }
    }

    fn follows_leader(&self) -> bool {
        let standing = self.shared.node.standing();
        standing.leader.is_some() && !standing.has_diverged
    }

    /// A view that has this revision.
    pub(crate) async fn view_with(&self, revision: u64) -> Result<Arc<View>, Status> {
        let (node, wanted) = (&self.shared.node, Freshness::Revision(revision));
        let view = node.view(wanted, self.timeout_ms()).await.ok();
        let view = view.filter(|view| view.store.revision() >= revision);
        view.map(Arc::new).ok_or_else(|| Error::Timeout.into())
    }

    /// Runs a command. A follower may hear the result before it has applied the entry.
    pub(crate) async fn propose(&self, command: &Command) -> Result<CommandResult, Status> {
        // The Go client sends a write again when its time has just run out.
        if self
            .deadline
            .is_some_and(|deadline| deadline <= Instant::now())
        {
            return Err(too_late());
        }
        let _unanswered = self.holder.begin_write();
        let had_written = self.may_have_written.swap(true, Relaxed);
        let deed = self
            .trail
            .as_ref()
            .and_then(|trail| Deed::of_command(trail, &self.user.principal, command));
        match self.user.writer.write(command, self.timeout_ms()).await {
            Ok(result) => {
                if let Some(deed) = deed {
                    deed.ran(&result);
                }
                Ok(result)
            }
            Err(status) => {
                let is_unknown = Error::of(&status) == Some(Error::Timeout);
                self.may_have_written
                    .store(had_written || is_unknown, Relaxed);
                if let Some(deed) = deed.filter(|_| !is_unknown) {
                    deed.failed(Outcome::Definite);
                }
                Err(Box::pin(self.explain(status, command.access())).await)
            }
        }
    }

    /// Runs a command, and [catches up](Call::catch_up) with it.
    pub(crate) async fn write(&self, command: &Command) -> Result<CommandResult, Status> {
        let result = self.propose(command).await?;
        self.catch_up(result.revision).await;
        Ok(result)
    }

    /// Waits until this node has the revision of a write. A local read or a watch that follows the
    /// answer is then not behind it.
    pub(crate) async fn catch_up(&self, revision: u64) {
        if self.shared.node.standing().revision < revision {
            // The write has taken effect, so a node that stays behind must report that too.
            let _ = self.view_with(revision).await;
        }
    }

    /// As [`Call::write`], for a change that makes no revision.
    pub(crate) async fn change(&self, change: Command) -> Result<CommandResult, Status> {
        let result = self.propose(&change).await?;
        // As in `catch_up`.
        let _ = self.view(false).await;
        Ok(result)
    }

    /// Makes a request with the caller's rights.
    pub(crate) async fn ask(&self, request: Request) -> Response {
        self.ask_at(&*self.user.writer.connection, request).await
    }

    /// The same on another connection of the caller.
    pub(crate) async fn ask_at(&self, connection: &dyn Connection, request: Request) -> Response {
        let deed = self
            .trail
            .as_ref()
            .and_then(|trail| Deed::of_request(trail, &self.user.principal, &request));
        let is_change = request.row().changes_something;
        let _unanswered = is_change.then(|| self.holder.begin_write());
        let response = connection.ask(request).await;
        if let Some(deed) = deed {
            deed.answered(&response);
        }
        response
    }

    /// Refuses a call while an alarm that was raised by hand forbids it.
    pub(crate) fn check_alarms(&self, needs_space: bool) -> Result<(), Status> {
        let standing = self.shared.node.standing();
        if standing.has_corruption_alarm {
            return Err(Error::Corrupt.into());
        }
        if needs_space && standing.has_space_alarm {
            Err(Error::NoSpace.into())
        } else {
            Ok(())
        }
    }
}

/// The timeout for a node that must not give up before this moment. It counts in ticks.
pub(crate) fn ms_until(give_up_at: Instant) -> u32 {
    let left = give_up_at - Instant::now() + RETRY_PAUSE;
    u32::try_from(left.as_millis()).expect("the patience is short")
}

fn too_late() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}
