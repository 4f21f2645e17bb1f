//! A local copy of a prefix that a watch keeps current.

use kvd_api::command::KeyRange;
use kvd_api::protocol::Refusal;
use tokio::sync::watch::{Receiver, Sender, channel};

use super::entries::Reader;
use super::{Entry, Error, Kv, Snapshot, with_prefix};
use crate::client::pause::{Pause, is_final};
use crate::client::{Client, ClientError, Revision, Watch};

/// A local copy of all keys with a prefix. [`Kv::mirror`] creates it and has an example.
///
/// A task applies each revision as a whole, so the copy always shows a state that the cluster has
/// had. It lags a little, also behind the writes of the same client. In an outage it keeps the last
/// state. If the changes that it has missed were compacted, it reads all keys again. It also does that after
/// each reconnection, because the store may have been made anew.
///
/// Clones share the copy. The task ends when the last one is dropped.
#[derive(Clone, Debug)]
pub struct Mirror {
    state: Receiver<State>,
    /// The number of the last state that `next` has returned.
    told: Option<u64>,
}

#[derive(Debug)]
struct State {
    snapshot: Snapshot,
    /// Counts the changes of the keys. A store that was made anew can repeat a revision.
    number: u64,
    /// Why the last attempt to follow the cluster failed.
    failure: Option<ClientError>,
}

/// The task behind a mirror.
struct Follower {
    client: Client,
    range: KeyRange,
    state: Sender<State>,
    /// The changes after the snapshot. `None`: all keys must be read again.
    watch: Option<Watch>,
}

impl Kv {
    /// Reads all keys with this prefix into memory, and keeps them current in the background.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let config = kv.mirror("config/").await?;
    /// // Asks no node, so it is cheap enough for each request that a server handles.
    /// let mode = config.get("config/mode");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn mirror(&self, prefix: impl AsRef<[u8]>) -> Result<Mirror, Error> {
        self.mirror_range(with_prefix(prefix)).await
    }

    /// Like [`mirror`](Kv::mirror), for any range of keys.
    pub async fn mirror_range(&self, range: KeyRange) -> Result<Mirror, Error> {
        let client = self.client.clone();
        let reconnections = client.reconnections();
        let (snapshot, watch) = load(&client, &range).await?;
        let (sender, state) = channel(State {
            snapshot,
            number: 0,
            failure: None,
        });
        let follower = Follower {
            client,
            range,
            state: sender.clone(),
            watch: Some(watch),
        };
        tokio::spawn(async move {
            tokio::select! {
                () = follower.run(reconnections) => {}
                () = sender.closed() => {}
            }
        });
        Ok(Mirror { state, told: None })
    }
}

impl Mirror {
    /// Returns a key from the copy. `key` includes the prefix. To read several keys at one
    /// revision, use [`snapshot`](Mirror::snapshot).
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Entry> {
        self.state.borrow().snapshot.get(key).cloned()
    }

    /// All keys as the copy has them. This copies nothing: the snapshot shares what has not
    /// changed.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.state.borrow().snapshot.clone()
    }

    /// Returns the present keys at the first call. Later calls wait for a newer state, also through
    /// outages. A slow caller skips states. This is cancel safe.
    ///
    /// ```no_run
    /// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
    /// let mut services = kv.mirror("services/").await?;
    /// loop {
    ///     println!("{:?}", services.next().await?);
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// The client was closed, or the cluster refuses it, for example because it has lost its right
    /// to the keys. The mirror keeps trying after a refusal, so you may call `next` again.
    pub async fn next(&mut self) -> Result<Snapshot, Error> {
        loop {
            {
                let state = self.state.borrow();
                if self.told != Some(state.number) {
                    self.told = Some(state.number);
                    return Ok(state.snapshot.clone());
                }
            }
            let changed = self.state.changed().await;
            changed.map_err(|_| ClientError::Closed)?;
            if let Some(failure) = self.failure_that_lasts() {
                return Err(failure.into());
            }
        }
    }

    /// Why the copy may be stale; `None` while it follows the cluster. An outage shows here when
    /// the watch has given up, which takes up to 30 seconds more than the timeout of the client.
    #[must_use]
    pub fn failure(&self) -> Option<Error> {
        self.state.borrow().failure.clone().map(Error::from)
    }

    /// A failure that waiting does not mend.
    fn failure_that_lasts(&self) -> Option<ClientError> {
        let failure = self.state.borrow().failure.clone();
        failure.filter(|failure| match failure {
            ClientError::Refused(Refusal::Overloaded { .. } | Refusal::NoSuchRevision { .. }) => {
                false
            }
            ClientError::Refused(_) => true,
            other => is_final(other),
        })
    }
}

impl Follower {
    /// Returns when the client was closed.
    async fn run(mut self, mut reconnections: Receiver<()>) {
        let mut pause = Pause::new();
        loop {
            let stepped = tokio::select! {
                biased;
                Ok(()) = reconnections.changed() => {
                    self.watch = None;
                    continue;
                }
                stepped = self.step() => stepped,
            };
            let failure = match stepped {
                Ok(true) => {
                    pause = Pause::new();
                    continue;
                }
                Ok(false) => continue,
                Err(failure) => failure,
            };
            let is_closed = failure == ClientError::Closed;
            self.state.send_modify(|it| it.failure = Some(failure));
            if is_closed {
                return;
            }
            pause.wait().await;
        }
    }

    /// Returns whether the watch has brought a change.
    async fn step(&mut self) -> Result<bool, ClientError> {
        let Some(mut watch) = self.watch.take() else {
            let (snapshot, watch) = load(&self.client, &self.range).await?;
            self.state.send_modify(|state| {
                state.number += u64::from(!snapshot.iter().eq(&state.snapshot));
                (state.snapshot, state.failure) = (snapshot, None);
            });
            self.watch = Some(watch);
            return Ok(false);
        };
        let has_failed = self.state.borrow().failure.is_some();
        let followed = if has_failed {
            self.catch_up(&mut watch).await
        } else {
            watch.next().await.map(|revision| self.apply(revision))
        };
        // Only the history is gone. The keys can be read.
        if !matches!(
            followed,
            Err(ClientError::Refused(Refusal::NoSuchRevision { .. }))
        ) {
            self.watch = Some(watch);
        }
        followed.map(|()| !has_failed)
    }

    /// A watch of quiet keys never tells that it works again, so this gives it a goal.
    async fn catch_up(&mut self, watch: &mut Watch) -> Result<(), ClientError> {
        let newest = self.client.newest_revision().await?;
        while let Some(revision) = watch.next_until(newest).await? {
            self.apply(revision);
        }
        self.state.send_modify(|state| state.failure = None);
        Ok(())
    }

    fn apply(&self, revision: Revision) {
        self.state.send_modify(|state| {
            state.snapshot.apply(revision);
            state.number += 1;
        });
    }
}

/// All keys at one revision, and the changes after it.
async fn load(client: &Client, range: &KeyRange) -> Result<(Snapshot, Watch), ClientError> {
    let mut reader = Reader::new(client, range.clone());
    let mut snapshot = Snapshot::empty();
    while let Some(items) = reader.next_page().await? {
        snapshot.add_page(reader.revision.unwrap_or_default(), items);
    }
    let watch = client.watch(range.clone());
    let watch = watch.from_revision(snapshot.revision() + 1);
    Ok((snapshot, watch))
}
