//! Watches keys for changes.
//!
//! The client asks a node for the changes after a position, and the node answers as soon as there
//! are some. The position belongs to the client, so the next node continues where the last one
//! stopped: without a gap, and without a repetition.

mod beginnings;

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::history::{Authorship, Changes, KeyChange, Position, WatchQuery};
use kvd_api::protocol::{Consistency, Refusal, Response};
use tokio::sync::watch::{Receiver, Sender};

use self::beginnings::Beginning;
use super::requests::Call;
use super::sync_future::SyncFuture;
use super::{Client, ClientError, ClientOptions, unexpected};

pub(super) use self::beginnings::Beginnings;

/// How long a node may wait for changes before it answers without any.
const POLL: Duration = Duration::from_secs(30);

/// The same while past changes are read: only a node that lags behind has to wait.
const PAST_POLL: Duration = Duration::from_millis(50);

/// How long a watch waits while no node has room for it.
const FULL_PAUSE: Duration = Duration::from_secs(1);

/// Requests that wait on one connection. A node stops reading a connection at 4096 unanswered ones.
const WAITING_MAX: usize = 4000;

/// All changes of one revision that concern a watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revision {
    /// The revision.
    pub revision: u64,
    /// The changed keys, each one once, in the order of the writes.
    pub changes: Vec<KeyChange>,
    /// Who has made the revision, and when. `None` without [`Watch::with_authors`], and if a member
    /// ran release 0.1.0 at that time.
    pub authorship: Option<Authorship>,
}

/// The changes of some keys, in order. Created by [`Kv::watch`](super::Kv::watch),
/// [`Kv::watch_prefix`](super::Kv::watch_prefix) and [`Client::watch`].
///
/// Use [`next`](Watch::next), or the [`Stream`].
///
/// After an error you may continue: the watch tries again and misses nothing. Only
/// [`ClientError::Refused`] is final, for example because the history that it needs is gone.
/// [`ClientError::NotAuthorised`] is repeated until the client gets the right to read the keys.
#[must_use = "a watch does nothing until `next` is called"]
pub struct Watch {
    client: Client,
    query: WatchQuery,
    with_authors: bool,
    /// `None` once the position is known: it was given, or a node has named the present revision.
    beginning: Option<Beginning>,
    /// Changes that were received. The last revision may be incomplete.
    received: VecDeque<Revision>,
    /// A node has answered a request for changes.
    has_begun: bool,
    /// The question that no node has answered yet. Nothing is lost when it is dropped.
    asked: Option<Asked>,
    /// The stream has ended.
    has_ended: bool,
}

/// `None`: the revision at which the watch ends was reached.
type Outcome = Result<Option<Revision>, ClientError>;

type Answer = SyncFuture<Result<Authored, ClientError>>;

/// Changes, and the author of each one if the node has named them.
type Authored = (Changes, Vec<Option<Authorship>>);

struct Asked {
    /// The last revision that was wanted.
    until: Option<u64>,
    answer: Answer,
}

impl std::fmt::Debug for Watch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").field("query", &self.query).finish()
    }
}

impl Client {
    /// Watches keys: returns every later change in order, all changes of one revision together.
    ///
    /// The watch sees every write that this client or a clone of it begins after the call. It sees
    /// the writes of others from the first such write on, or once the first call of
    /// [`next`](Watch::next) has reached a node. [`from_revision`](Watch::from_revision) gives it
    /// an exact beginning.
    ///
    /// ```no_run
    /// # async fn example(client: kvd_client::Client) -> Result<(), kvd_client::ClientError> {
    /// use kvd_client::KeyRange;
    ///
    /// let mut watch = client.watch(KeyRange::Prefix("jobs/".into()));
    /// loop {
    ///     for change in watch.next().await?.changes {
    ///         println!("{}: {:?}", change.key.escape_ascii(), change.now);
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch(&self, range: KeyRange) -> Watch {
        Watch {
            client: self.clone(),
            query: WatchQuery::new(range, Position::at(0)),
            with_authors: false,
            beginning: Some(self.beginnings.add()),
            received: VecDeque::new(),
            has_begun: false,
            asked: None,
            has_ended: false,
        }
    }

    /// Changes whenever a connection of the watches is replaced. A watch cannot tell if the new one leads
    /// to a store that was made anew, in which its position means nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn reconnections(&self) -> Receiver<()> {
        self.watchers.reconnections.subscribe()
    }

    /// The revision of the newest write. A read at this revision sees every write that was
    /// acknowledged before the call.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn newest_revision(&self) -> Result<u64, ClientError> {
        let mut count = RangeQuery::new(KeyRange::EMPTY);
        count.count_only = true;
        let read = self.read(count, Consistency::Linearizable).await?;
        Ok(read.result.revision)
    }

    /// The oldest revision whose changes are kept.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn oldest_revision(&self) -> Result<u64, ClientError> {
        // No history begins at revision 0, so the refusal of such a watch names its beginning.
        let call = Call::Watch {
            query: WatchQuery::new(KeyRange::EMPTY, Position::at(0)),
            wait: PAST_POLL,
            with_authors: false,
            counted: Arc::default(),
        };
        match self.request(call).await {
            Err(ClientError::Refused(Refusal::NoSuchRevision { oldest, .. })) => Ok(oldest),
            Err(error) => Err(error),
            Ok(_) => Err(unexpected()),
        }
    }
}

/// The connections on which a client waits for changes. They are apart from its main connection: a
/// node that says nothing while it waits must not look like a dead one to other calls.
#[derive(Default)]
pub(super) struct Connections {
    all: Mutex<Vec<Connection>>,
    pub(super) reconnections: Sender<()>,
}

#[derive(Clone)]
struct Connection {
    client: Client,
    /// Each unanswered request holds a clone.
    counted: Arc<()>,
}

impl Connections {
    /// A connection to the cluster of `owner` that has room for another request.
    fn with_room(&self, owner: &Client) -> Connection {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = |it: &&Connection| Arc::strong_count(&it.counted) <= WAITING_MAX;
        if let Some(found) = all.iter().find(has_room) {
            return found.clone();
        }
        let options = ClientOptions {
            timeout: POLL + owner.options.timeout,
            ..(*owner.options).clone()
        };
        let (dial, seeds) = (owner.dial.clone(), owner.seeds.clone());
        let new = Connection {
            client: Client::start(dial, options, seeds, Some(owner)),
            counted: Arc::default(),
        };
        all.push(new.clone());
        new
    }

    /// A client whose requests do not wait behind the writes of `owner`.
    pub(super) fn beside(&self, owner: &Client) -> Client {
        self.with_room(owner).client
    }

    pub(super) fn clients(&self) -> Vec<Client> {
        let all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|it| it.client.clone()).collect()
    }
}

impl Watch {
    /// Begins with the changes of this revision, which may be in the past.
    pub fn from_revision(mut self, revision: u64) -> Watch {
        self.query.from = Position::at(revision);
        self.beginning = None;
        self
    }

    /// Includes the previous value of each key.
    pub fn with_previous(mut self) -> Watch {
        self.query.want_previous = true;
        self
    }

    /// Includes who has made each revision, and when: see [`Revision::authorship`].
    pub fn with_authors(mut self) -> Watch {
        self.with_authors = true;
        self
    }

    /// Waits for the next revision that changes one of the keys. A watch ends only with an error, so
    /// write `loop { let revision = watch.next().await?; }` instead of `while let Some`.
    ///
    /// This is cancel safe: a change is returned once, whether or not an earlier call was dropped.
    ///
    /// # Errors
    /// See [`Watch`].
    pub async fn next(&mut self) -> Result<Revision, ClientError> {
        let next = poll_fn(|context| self.poll(None, context)).await?;
        next.ok_or(ClientError::Closed)
    }

    /// Like [`next`](Watch::next), but returns `None` once all changes up to this revision were
    /// returned. Use it to read the past.
    ///
    /// # Errors
    /// See [`Watch`].
    pub async fn next_until(&mut self, revision: u64) -> Result<Option<Revision>, ClientError> {
        poll_fn(|context| self.poll(Some(revision), context)).await
    }

    fn poll(&mut self, until: Option<u64>, context: &mut Context<'_>) -> Poll<Outcome> {
        loop {
            let position = self.query.from.revision;
            let first = self.received.front();
            if first.is_some_and(|first| first.revision < position) {
                return Poll::Ready(Ok(self.received.pop_front()));
            }
            if self.beginning.is_none() && until.is_some_and(|until| position > until) {
                return Poll::Ready(Ok(None));
            }
            let asked = match self.asked.take() {
                Some(asked) if asked.until == until => asked,
                _ => Asked {
                    until,
                    answer: self.ask(until),
                },
            };
            let asked = self.asked.insert(asked);
            let answer = ready!(Pin::new(&mut asked.answer).poll(context));
            self.asked = None;
            self.take(answer?);
        }
    }

    fn ask(&self, until: Option<u64>) -> Answer {
        let client = self.client.clone();
        let query = self.query.clone();
        if let Some(beginning) = &self.beginning {
            return SyncFuture::new(present(client, beginning.clone()));
        }
        let wait = until.map_or(POLL, |_| PAST_POLL);
        let has_begun = self.has_begun;
        let with_authors = self.with_authors;
        SyncFuture::new(async move {
            loop {
                match poll_node(&client, query.clone(), wait, with_authors).await {
                    // Each request competes for its place anew, and newcomers must not end a watch.
                    Err(ClientError::Refused(Refusal::Overloaded { .. })) if has_begun => {
                        tokio::time::sleep(FULL_PAUSE).await;
                    }
                    answer => return answer,
                }
            }
        })
    }

    fn take(&mut self, (changes, authors): Authored) {
        self.has_begun |= self.beginning.take().is_none();
        self.query.from = changes.next;
        let mut authors = authors.into_iter();
        for change in changes.changes {
            let authorship = authors.next().flatten();
            match self.received.back_mut() {
                Some(last) if last.revision == change.revision => last.changes.push(change),
                _ => self.received.push_back(Revision {
                    revision: change.revision,
                    changes: vec![change],
                    authorship,
                }),
            }
        }
    }
}

async fn poll_node(
    owner: &Client,
    query: WatchQuery,
    wait: Duration,
    with_authors: bool,
) -> Result<Authored, ClientError> {
    let Connection { client, counted } = owner.watchers.with_room(owner);
    // Checked afterwards, so that `close` either finds the connection or is noticed here.
    if owner.engine.is_closed() {
        return Err(ClientError::Closed);
    }
    let call = Call::Watch {
        query,
        wait,
        with_authors,
        counted,
    };
    let response = client.request(call).await;
    if response.is_err() && owner.engine.is_closed() {
        return Err(ClientError::Closed);
    }
    match response? {
        Response::Changes(changes) => Ok((changes, Vec::new())),
        Response::AuthoredChanges { changes, authors } => Ok((changes, authors)),
        _ => Err(unexpected()),
    }
}

/// Where a watch begins that was given no revision. Writes that were acknowledged before are not
/// changes.
async fn present(client: Client, beginning: Beginning) -> Result<Authored, ClientError> {
    let known = match beginning.get() {
        Some(revision) => *revision,
        None => client.newest_revision().await?,
    };
    // A write may have settled it during the read.
    let revision = *beginning.get_or_init(|| known);
    let changes = Changes {
        changes: Vec::new(),
        next: Position::at(revision + 1),
        revision,
    };
    Ok((changes, Vec::new()))
}

/// The stream ends after a refusal.
impl Stream for Watch {
    type Item = Result<Revision, ClientError>;

    fn poll_next(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Revision, ClientError>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let outcome = ready!(self.poll(None, context));
        self.has_ended = matches!(outcome, Err(ClientError::Refused(_) | ClientError::Closed));
        Poll::Ready(outcome.transpose())
    }
}
