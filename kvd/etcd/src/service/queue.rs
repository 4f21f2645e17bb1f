//! The queue behind locks and elections.
//!
//! A participant is the key `NAME/LEASE`, and the one with the lowest `create_revision` is the
//! holder. The recipes of etcd's libraries and `kvctl lock` use the same keys.

use bytes::Bytes;
use kvd_account::TimeSlice;
use kvd_api::access::{Access, Keys, Need};
use kvd_api::command::{CmpOp, CommandResult};
use kvd_api::nested::{Action, Comparison, Field, NestedTxn};
use kvd_api::span::Span;
use kvd_etcd_proto::{Error, KeyValue, LeaseGrantRequest};
use kvd_store::history::{Item, Kept};
use kvd_store::view::View;
use tokio::task::JoinHandle;
use tonic::{Code, Status};

use super::keys::key_value;
use super::lease;
use crate::call::Call;
use crate::phase::Phase;
use crate::refusals::of_lost_revision;

/// The time to live, in seconds, of the lease for a participant that brings none.
const TTL_DEFAULT: i64 = 60;

/// A participant that has become the holder.
pub(super) struct Won {
    pub(super) key: KeyValue,
    /// The revision at which it was found to be that.
    pub(super) revision: u64,
}

/// The keys of all participants.
pub(super) fn participants(name: &[u8]) -> Span {
    Span::prefix([name, b"/"].concat().into())
}

/// Joins the queue, and waits until nobody is ahead. If the call ends before that, it leaves.
pub(super) async fn win(call: &Call, name: &[u8], lease: i64, value: Bytes) -> Result<Won, Status> {
    call.check_alarms(true)?;
    let lease = match lease {
        0 => {
            lease::granted(
                call,
                &LeaseGrantRequest {
                    ttl: TTL_DEFAULT,
                    id: 0,
                },
            )
            .await?
            .id
        }
        lease => lease,
    };
    let queue = participants(name);
    let key = key_of(&queue, lease);
    // The task outlives a cancelled call, and its result is then dropped.
    let joining = tokio::spawn(Waiter::join(call.clone(), queue.clone(), key, lease, value));
    let mut waiter = joining.await.map_err(|_| Error::Stopped)??;
    let won = call
        .shared
        .until(Phase::Closing, wait(call, &queue, &mut waiter))
        .await;
    waiter.is_settled = won.is_ok();
    // A node that stops waits only for its open calls.
    if let Some(leaving) = waiter.leave()
        && call.shared.is_stopping()
    {
        leaving.await.map_err(|_| Error::Stopped)?;
    }
    won
}

/// Go prints a negative number with its sign.
fn key_of(queue: &Span, lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    let id = format!("{sign}{:x}", lease.unsigned_abs());
    [queue.start(), id.as_bytes()].concat().into()
}

async fn wait(call: &Call, queue: &Span, waiter: &mut Waiter) -> Result<Won, Status> {
    let (own, joined) = (Span::Key(waiter.key.clone()), waiter.revision);
    let mut subscription = call.shared.hub.subscribe(call.user.clone()).await?;
    let authorize = |view: &View| {
        call.may_read(view, queue)?;
        call.authorize(view, Access::of(Need::Write(Keys::from(&own))))
    };
    loop {
        let view = call.view(false).await?;
        authorize(&view)?;
        let revision = view.store.revision();
        let key = find(&view, &own, revision, |_| Some(0)).await?;
        let key = key.map(|key| key_value(key.item()));
        // A key that was created later belongs to another call.
        let key = key.filter(|key| key.create_revision.cast_unsigned() <= joined);
        let key = key.ok_or(Error::SessionExpired)?;
        let created = key.create_revision.cast_unsigned();
        let distance = |other: &Item<'_>| created.checked_sub(other.create_revision + 1);
        let Some(ahead) = find(&view, queue, revision, distance).await? else {
            return Ok(Won { key, revision });
        };
        let ahead = key_value(ahead.item());
        drop(view);
        if created < joined {
            let is_ahead = Field::CreateRevision(ahead.create_revision);
            waiter.is_not_holder = equals(&ahead.key, is_ahead);
        }
        let watched = [Span::Key(ahead.key), own.clone()];
        // The view of the hub may be older than a right that this call has just used.
        subscription.present().await?;
        subscription
            .next_change(&watched, revision + 1, authorize)
            .await?;
    }
}

/// The holder at a revision.
pub(super) async fn holder(
    view: &View,
    queue: &Span,
    revision: u64,
) -> Result<Option<Kept>, Status> {
    find(view, queue, revision, |item| Some(item.create_revision)).await
}

/// The key with the lowest rank, among those that have one.
async fn find(
    view: &View,
    span: &Span,
    revision: u64,
    rank: impl Fn(&Item<'_>) -> Option<u64>,
) -> Result<Option<Kept>, Status> {
    let (mut time_slice, mut best) = (TimeSlice::begin(), None);
    for item in view
        .store
        .visit_items(span, revision)
        .map_err(of_lost_revision)?
    {
        let ranked = item.and_then(|item| Some((rank(&item)?, item)));
        best = best.into_iter().chain(ranked).min_by_key(|(rank, _)| *rank);
        time_slice.step().await;
    }
    Ok(best.map(|(_, item)| item.keep()))
}

/// Runs an action if all comparisons hold.
pub(super) async fn run_if(
    call: &Call,
    when: Vec<Comparison>,
    action: Action,
) -> Result<CommandResult, Status> {
    let txn = NestedTxn::new(when, vec![action], Vec::new());
    call.write(&txn.into()).await
}

pub(super) fn equals(key: &Bytes, field: Field) -> Comparison {
    Comparison {
        span: Span::Key(key.clone()),
        op: CmpOp::Equal,
        field,
    }
}

pub(super) fn put(key: &Bytes, value: Bytes, lease: i64) -> Action {
    Action::Put {
        key: key.clone(),
        value: Some(value),
        lease: Some(lease.cast_unsigned()),
        want_previous: false,
    }
}

pub(super) fn delete(key: &Bytes) -> Action {
    Action::Delete {
        span: Span::Key(key.clone()),
        want_previous: false,
    }
}

/// A call that has put its key. It removes the key when it is dropped without having won.
struct Waiter {
    call: Call,
    key: Bytes,
    revision: u64,
    /// While it holds, no call has been told that this key is the holder: this call has created the
    /// key, or another participant is still ahead.
    is_not_holder: Comparison,
    /// It has won, or begun to leave.
    is_settled: bool,
}

impl Waiter {
    /// The key is put even if it exists. A client may repeat a call at another node, and the first
    /// call must not remove the key after that. The read keeps out a caller who could not wait.
    async fn join(
        mut call: Call,
        queue: Span,
        key: Bytes,
        lease: i64,
        value: Bytes,
    ) -> Result<Waiter, Status> {
        let read = Action::Read {
            span: queue,
            revision: 0,
        };
        let txn = NestedTxn::of(vec![put(&key, value, lease), read]);
        let result = call.write(&txn.into()).await?;
        call.deadline = None;
        let is_creator = Field::CreateRevision(result.revision.cast_signed());
        Ok(Waiter {
            is_not_holder: equals(&key, is_creator),
            call,
            key,
            revision: result.revision,
            is_settled: false,
        })
    }

    /// Begins to remove the key, unless the call is settled or the server has ended.
    fn leave(&mut self) -> Option<JoinHandle<()>> {
        if std::mem::replace(&mut self.is_settled, true) {
            return None;
        }
        let runtime = tokio::runtime::Handle::try_current().ok()?;
        let (call, key) = (self.call.clone(), self.key.clone());
        let is_last_call = equals(&key, Field::ModRevision(self.revision.cast_signed()));
        let when = vec![is_last_call, self.is_not_holder.clone()];
        Some(runtime.spawn(async move {
            if let Err(status) = leave(&call, when, &key).await {
                let (key, why) = (key.escape_ascii(), status.message());
                tracing::info!(%key, why, "the key of a cancelled waiter stays until its lease ends");
            }
        }))
    }
}

/// If the caller has lost its right meanwhile, the server deletes the key. Otherwise the key would
/// become the holder without anybody knowing.
async fn leave(call: &Call, when: Vec<Comparison>, key: &Bytes) -> Result<CommandResult, Status> {
    let command = NestedTxn::new(when, vec![delete(key)], Vec::new()).into();
    match call.user.writer.write(&command, call.timeout_ms()).await {
        Err(status) if status.code() == Code::PermissionDenied => {
            let writer = call.shared.own_writer();
            writer.write(&command, call.timeout_ms()).await
        }
        written => written,
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.leave();
    }
}
