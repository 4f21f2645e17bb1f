//! Requests that could be answered, but wait for their turn, for their client, or for memory.
//!
//! An answer may have a thousand keys, and thousands of requests may become due at once. So a caller
//! that cannot pause builds a portion of the answers at a time, and the clients take turns. For memory
//! they wait in the queue of the account, which all APIs share.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_util::StreamExt as _;
use futures_util::stream::{AbortHandle, Abortable, FuturesUnordered};
use kvd_account::{Account, Charge, Holder, SMALL_ANSWER_BYTES};
use kvd_api::protocol::Response;

use crate::answer_bytes;

/// The work of a portion, as the [size](answer_bytes) of its answers. It takes a few milliseconds at most.
const PORTION_BYTES: std::ops::RangeInclusive<usize> = 128 << 10..=2 << 20;

/// A client, and whether these requests of it need room. So a small answer passes a large one.
type LaneId = (u64, bool);

/// A lane that may go on, with the room for its first answer if that needs any.
type Turn = (LaneId, Option<Charge>);

type Wait = Pin<Box<dyn Future<Output = Turn> + Send + Sync>>;

/// The requests of all clients. Each one has the [`Charge`] for its answer, which is empty at first.
#[derive(Debug)]
pub struct Backlog<T> {
    /// Each lane is either in `turns` or in `waits`.
    lanes: BTreeMap<LaneId, Lane<T>>,
    turns: VecDeque<Turn>,
    waits: FuturesUnordered<Abortable<Wait>>,
    /// What is left of the portion.
    left_bytes: usize,
}

#[derive(Debug)]
struct Lane<T> {
    /// Each with the size that its answer had at the first attempt.
    requests: VecDeque<(T, usize)>,
    wait: Option<AbortHandle>,
}

/// An answer with its memory. Only [`Backlog::count`] makes one.
///
/// ```compile_fail,E0451
/// fn uncounted(response: kvd_api::protocol::Response, charge: kvd_account::Charge) -> kvd_read::Counted {
///     kvd_read::Counted { response, charge }
/// }
/// ```
#[derive(Debug)]
pub struct Counted {
    response: Response,
    charge: Charge,
}

impl Counted {
    /// The charge must last until the transport has charged the answer.
    pub fn into_parts(self) -> (Response, Charge) {
        (self.response, self.charge)
    }
}

impl<T: AsMut<Charge>> Backlog<T> {
    /// Returns the request if it can be answered at once, and queues it otherwise.
    pub fn admit(&mut self, client: u64, mut request: T) -> Option<T> {
        if self.left_bytes > 0
            && !self.lanes.contains_key(&(client, false))
            && !request.as_mut().holder().is_behind()
        {
            return Some(request);
        }
        self.push(client, request);
        None
    }

    /// Queues a request.
    pub fn push(&mut self, client: u64, request: T) {
        self.add((client, false), request, 0);
    }

    /// Counts the answer to a request against the portion and the account. Without room the answer is
    /// dropped, and the request comes again when it has room.
    pub fn count(
        &mut self,
        client: u64,
        mut request: T,
        response: Response,
    ) -> Option<(T, Counted)> {
        let bytes = answer_bytes(&response);
        self.spend(bytes);
        if !request.as_mut().cover(bytes) {
            self.add((client, true), request, bytes.max(SMALL_ANSWER_BYTES));
            return None;
        }
        let charge = request.as_mut().take();
        Some((request, Counted { response, charge }))
    }

    fn add(&mut self, id: LaneId, request: T, bytes: usize) {
        let lane = self.lanes.entry(id).or_insert_with(|| {
            self.turns.push_back((id, None));
            Lane {
                requests: VecDeque::new(),
                wait: None,
            }
        });
        lane.requests.push_back((request, bytes));
    }

    /// Begins a portion. Answers grow when they are encoded, so a small budget has short portions.
    pub fn begin_portion(&mut self, account: &Account) {
        self.left_bytes =
            (account.budget() / 256).clamp(*PORTION_BYTES.start(), *PORTION_BYTES.end());
    }

    /// Counts work against the portion, as bytes of an answer.
    pub fn spend(&mut self, bytes: usize) {
        self.left_bytes = self.left_bytes.saturating_sub(bytes);
    }

    /// The next request to answer in this portion.
    pub fn pop(&mut self) -> Option<T> {
        let mut context = Context::from_waker(Waker::noop());
        while self.poll_turn(&mut context).is_ready() && self.left_bytes > 0 {
            let (id @ (_, needs_room), room) = self.turns.pop_front()?;
            let Some(lane) = self.lanes.get_mut(&id) else {
                continue;
            };
            let Some((first, bytes)) = lane.requests.front_mut() else {
                self.lanes.remove(&id);
                continue;
            };
            if let Some(room) = room {
                *first.as_mut() = room;
            } else if needs_room || first.as_mut().holder().is_behind() {
                let wait = wait_for_turn(id, first.as_mut().holder().clone(), *bytes);
                // Tokio's budget for a task would end a portion after some dozen waits.
                let wait: Wait = Box::pin(tokio::task::unconstrained(wait));
                let (wait, handle) = futures_util::future::abortable(wait);
                lane.wait = Some(handle);
                self.waits.push(wait);
                continue;
            }
            let request = lane.requests.pop_front();
            if lane.requests.is_empty() {
                self.lanes.remove(&id);
            } else {
                self.turns.push_back((id, None));
            }
            return request.map(|(request, _)| request);
        }
        None
    }

    /// Ready when the next portion has something to do.
    pub fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while !self.waits.is_empty()
            && let Poll::Ready(Some(turn)) = self.waits.poll_next_unpin(context)
        {
            self.turns.extend(turn.ok());
        }
        if self.has_more() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    /// Whether the last portion has left requests that need not wait for anything else.
    pub fn has_more(&self) -> bool {
        !self.turns.is_empty()
    }

    /// Takes some of the requests that wait for room.
    pub fn take_large_if(&mut self, is_taken: impl Fn(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        let lanes = self.lanes.iter_mut();
        for (_, Lane { requests, .. }) in lanes.filter(|((_, needs_room), _)| *needs_room) {
            while let Some(place) = requests.iter().position(|(request, _)| is_taken(request)) {
                taken.extend(requests.remove(place).map(|(request, _)| request));
            }
        }
        taken
    }

    /// Drops the requests of a client.
    pub fn forget(&mut self, client: u64) {
        self.lanes.remove(&(client, false));
        self.lanes.remove(&(client, true));
    }

    /// Takes all requests.
    pub fn take_all(&mut self) -> Vec<T> {
        self.turns.clear();
        let mut lanes = std::mem::take(&mut self.lanes);
        let requests = lanes.values_mut().flat_map(|lane| lane.requests.drain(..));
        requests.map(|(request, _)| request).collect()
    }
}

async fn wait_for_turn(id @ (_, needs_room): LaneId, holder: Arc<Holder>, bytes: usize) -> Turn {
    holder.caught_up().await;
    if needs_room {
        (id, Some(holder.reserve(bytes).await))
    } else {
        (id, None)
    }
}

impl<T> Drop for Lane<T> {
    /// Otherwise the wait would keep the holder of a client that has left, and its place in the queue.
    fn drop(&mut self) {
        self.wait.iter().for_each(AbortHandle::abort);
    }
}

impl<T> Default for Backlog<T> {
    fn default() -> Backlog<T> {
        Backlog {
            lanes: BTreeMap::new(),
            turns: VecDeque::new(),
            waits: FuturesUnordered::new(),
            left_bytes: *PORTION_BYTES.start(),
        }
    }
}
