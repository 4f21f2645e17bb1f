//! Locks that end with their holder, and numbers that keep a late holder from doing harm.
//!
//! Each participant creates the key `NAME/HEX` with a lease of its own, whose id is HEX. Other keys
//! below the name are data. The participant that was created first holds the lock; the others wait
//! until the one before them is gone. The revision at which the holder's key was created is the
//! fencing number: it is higher for each holder, and a write can require that its lock is still held
//! ([`if_held`](super::KvTransaction::if_held)).

mod presence;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
use kvd_api::lease::{LEASE_TTL_MS_MIN, LeaseInfo};
use kvd_api::lock::{Participant, lease_named};
use kvd_api::protocol::{Consistency, Refusal};
use kvd_api::rights::Level;
use tokio::time::{timeout, timeout_at};

use self::presence::until_gone;
use super::grant::Grant;
use super::keeper::Keeper;
use super::pause::{Pause, is_final};
use super::{Client, ClientError};

/// How long a participant that gives up waits for the cluster to remove it.
pub(super) const LEAVE_MAX: Duration = Duration::from_secs(2);

/// How often the holder is looked for. Data that is named like participants may come and go
/// without end.
const HOLDER_LOOKS_MAX: usize = 32;

/// A lock that is held. It is released by [`Lock::release`], or some time after it was dropped.
///
/// ```no_run
/// # async fn example(kv: kvd_client::Kv) -> Result<(), kvd_client::Error> {
/// # async fn back_up() {}
/// let lock = kv.lock("backup", "host7", std::time::Duration::from_secs(10)).await?;
/// tokio::select! {
///     () = back_up() => lock.release().await?,
///     () = lock.lost() => eprintln!("the lock is lost"),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a lock is released when it is dropped"]
pub struct Lock {
    own: Participant,
    client: Client,
    keeper: Keeper,
}

/// What a participant finds when it looks at the others.
enum Place {
    First,
    /// This key was the last participant before it at this revision.
    Behind(Bytes, u64),
    /// Its own key is gone.
    Gone,
}

impl Client {
    /// See [`Kv::lock`](super::Kv::lock).
    #[doc(hidden)]
    pub async fn lock(
        &self,
        name: &str,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Lock, ClientError> {
        let lock = self
            .lock_unless(name, value, ttl, std::future::pending())
            .await?;
        lock.ok_or(ClientError::Closed)
    }

    /// Like [`Kv::lock`](super::Kv::lock), but returns `None` when `give_up` completes first. The
    /// client has left the queue then, so those behind it need not wait for its lease to end.
    ///
    /// # Errors
    /// See [`ClientError`]. The lock is not held then.
    #[doc(hidden)]
    pub async fn lock_unless(
        &self,
        name: &str,
        value: impl Into<Bytes>,
        ttl: Duration,
        give_up: impl Future<Output = ()>,
    ) -> Result<Option<Lock>, ClientError> {
        self.acquire(name, value.into(), ttl, Duration::ZERO, true, give_up)
            .await
    }

    /// See [`Kv::try_lock`](super::Kv::try_lock).
    #[doc(hidden)]
    pub async fn try_lock(
        &self,
        name: &str,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Option<Lock>, ClientError> {
        self.try_lock_unless(name, value, ttl, Duration::ZERO, std::future::pending())
            .await
    }

    /// Like [`Kv::try_lock`](super::Kv::try_lock), but gives up as [`Client::lock_unless`] does. The
    /// lease is not renewed until it is `quiet` old.
    ///
    /// # Errors
    /// See [`ClientError`]. The lock is not held then.
    #[doc(hidden)]
    pub async fn try_lock_unless(
        &self,
        name: &str,
        value: impl Into<Bytes>,
        ttl: Duration,
        quiet: Duration,
        give_up: impl Future<Output = ()>,
    ) -> Result<Option<Lock>, ClientError> {
        self.acquire(name, value.into(), ttl, quiet, false, give_up)
            .await
    }

    async fn acquire(
        &self,
        name: &str,
        value: Bytes,
        ttl: Duration,
        quiet: Duration,
        waits: bool,
        give_up: impl Future<Output = ()>,
    ) -> Result<Option<Lock>, ClientError> {
        let prefix = format!("{name}/");
        let ttl = ttl.max(Duration::from_millis(LEASE_TTL_MS_MIN));
        let mut give_up = pin!(give_up);
        loop {
            let mut queuing = pin!(self.queue(&prefix, value.clone(), ttl, quiet));
            let queued = tokio::select! {
                queued = &mut queuing => match queued {
                    Ok(queued) => queued,
                    Err(error) => return Err(self.name_missing_right(&prefix, error).await),
                },
                () = &mut give_up => {
                    // The key may be on its way.
                    if let Ok(Ok(Some(lock))) = timeout(LEAVE_MAX, queuing).await {
                        lock.leave().await;
                    }
                    return Ok(None);
                }
            };
            let Some(lock) = queued else { continue };
            let place = tokio::select! {
                place = lock.wait_for_turn(&prefix, waits) => match place {
                    Ok(place) => Some(place),
                    Err(error) => return Err(self.name_missing_right(&prefix, error).await),
                },
                () = &mut give_up => None,
            };
            match place {
                Some(Place::First) => return Ok(Some(lock)),
                Some(Place::Gone) => {}
                Some(Place::Behind(..)) | None => {
                    lock.leave().await;
                    return Ok(None);
                }
            }
        }
    }

    /// The refusal of a participant names its lease or its key, which are new each time. This asks
    /// for one that names the right which the lock needs.
    async fn name_missing_right(&self, prefix: &str, error: ClientError) -> ClientError {
        if !matches!(error, ClientError::NotAuthorised { .. }) {
            return error;
        }
        let range = KeyRange::Prefix(Bytes::copy_from_slice(prefix.as_bytes()));
        match self.check_rights(range, Level::ReadWrite).await {
            Err(named @ ClientError::NotAuthorised { .. }) => named,
            Ok(()) | Err(_) => error,
        }
    }

    /// The key that holds a lock, if anybody does. Its value is the one that the holder gave.
    ///
    /// Only a write can tell the lease of a key. While the cluster has no space for one, a key
    /// counts if it is named after a lease that has keys.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn lock_holder(&self, name: &str) -> Result<Option<KeyValue>, ClientError> {
        let prefix = format!("{name}/");
        let (mut candidates, _) = self.candidates(&prefix).await?;
        for _ in 0..HOLDER_LOOKS_MAX {
            let holder = self.first_confirmed(&candidates).await?;
            if holder.is_some() || candidates.is_empty() {
                return Ok(holder);
            }
            // Those that were listed may have handed the lock to one that came later.
            let (later, _) = self.candidates(&prefix).await?;
            if !has_left_and_come(&candidates, &later) {
                break;
            }
            candidates = later;
        }
        Ok(None)
    }

    async fn first_confirmed(
        &self,
        candidates: &[(Participant, KeyValue)],
    ) -> Result<Option<KeyValue>, ClientError> {
        let named = candidates.iter().map(|(it, _)| it.lease).collect();
        let used = self.leases_in_use(named).await?;
        for (candidate, item) in candidates {
            if !used.contains(&candidate.lease) {
                continue;
            }
            match self.confirm(candidate).await {
                Ok(Some(_)) | Err(ClientError::Refused(Refusal::NoSpace)) => {
                    return Ok(Some(item.clone()));
                }
                Ok(None) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Creates a participant. `None`: its key is taken by data, or its lease has ended already.
    async fn queue(
        &self,
        prefix: &str,
        value: Bytes,
        ttl: Duration,
        quiet: Duration,
    ) -> Result<Option<Lock>, ClientError> {
        let grant = Grant::new(self, ttl).await?;
        let lease = grant.id;
        let key = Bytes::from(format!("{prefix}{lease:x}"));
        let create = self
            .txn()
            .if_absent(key.clone())
            .put_leased(key.clone(), value, lease);
        let fence = match create.run().await {
            Ok(created) if created.succeeded => created.revision,
            Ok(_) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => return Ok(None),
            Err(error) => return Err(error),
        };
        let own = Participant::new(key, lease, fence);
        let gone = until_gone(self.clone(), own.clone());
        Ok(Some(Lock {
            keeper: Keeper::start(grant, quiet, gone),
            client: self.clone(),
            own,
        }))
    }

    /// The keys that are named like participants, the oldest first, and the revision of the read.
    async fn candidates(
        &self,
        prefix: &str,
    ) -> Result<(Vec<(Participant, KeyValue)>, u64), ClientError> {
        let range = KeyRange::Prefix(Bytes::copy_from_slice(prefix.as_bytes()));
        let mut pages = self.pages(RangeQuery::new(range), Consistency::Linearizable, None);
        let mut all = Vec::new();
        let mut revision = 0;
        while let Some(page) = pages.next().await? {
            revision = page.result.revision;
            for item in page.result.items {
                if let Some(candidate) = Participant::candidate(prefix, &item) {
                    all.push((candidate, item));
                }
            }
        }
        all.sort_by_key(|(candidate, _)| candidate.fence);
        Ok((all, revision))
    }

    /// Which of these leases exist and have keys. Keys that are named after other leases are data,
    /// and need no entry in the log. Numbered data looks like participants, so each answer must
    /// settle many.
    async fn leases_in_use(&self, mut open: BTreeSet<u64>) -> Result<BTreeSet<u64>, ClientError> {
        let mut used = BTreeSet::new();
        while let Some(first) = open.pop_first() {
            let limit = u32::try_from(open.len() + 1).unwrap_or(u32::MAX);
            let (leases, more) = self.leases(first - 1, limit).await?;
            let is_used =
                |it: &&LeaseInfo| it.keys > 0 && (it.id == first || open.contains(&it.id));
            used.extend(leases.iter().filter(is_used).map(|it| it.id));
            match leases.last().filter(|_| more) {
                Some(last) => open.retain(|id| *id > last.id),
                None => break,
            }
        }
        Ok(used)
    }

    /// The newest revision, if the participant still exists. Reads do not tell the lease of a key,
    /// so this is a transaction without steps.
    async fn confirm(&self, participant: &Participant) -> Result<Option<u64>, ClientError> {
        let conditions = participant.conditions().into_iter();
        let check = conditions.fold(self.txn(), |check, condition| check.when(condition));
        let result = check.run().await?;
        Ok(result.succeeded.then_some(result.revision))
    }
}

/// Whether one of the earlier candidates has left, and another one has come. None of the earlier
/// ones is a participant any more. So if none has left, nobody held the lock at the first listing,
/// and if none has come, nobody held it at the second.
fn has_left_and_come(
    earlier: &[(Participant, KeyValue)],
    later: &[(Participant, KeyValue)],
) -> bool {
    let [earlier, later] = [earlier, later].map(|all| {
        all.iter()
            .map(|(it, _)| (&it.key, it.fence))
            .collect::<BTreeSet<_>>()
    });
    !earlier.is_subset(&later) && !later.is_subset(&earlier)
}

impl Lock {
    /// The lease that a key of the form `NAME/HEX` is named after. Such a key holds a lock, or
    /// waits for it, if it belongs to this lease.
    #[must_use]
    pub fn lease_named_by(key: &[u8]) -> Option<u64> {
        let slash = key.iter().rposition(|byte| *byte == b'/')?;
        lease_named(&key[slash + 1..])
    }

    /// The fencing number. Each later holder has a higher one.
    ///
    /// ```
    /// # async fn example(kv: kvd_client::Kv, lock: kvd_client::Lock) -> Result<(), kvd_client::Error> {
    /// kv.txn().if_held(lock.fence()).put("last-backup", "today").run().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn fence(&self) -> u64 {
        self.own.fence
    }

    /// The key that holds the lock.
    #[must_use]
    pub fn key(&self) -> &Bytes {
        &self.own.key
    }

    /// The lease of the lock. Other keys may use it too: they disappear with the lock.
    #[must_use]
    pub fn lease(&self) -> u64 {
        self.own.lease
    }

    /// Waits until the lock may be lost: it was not renewed in time, somebody has deleted it, or
    /// this client has lost its right to it.
    ///
    /// ```
    /// # async fn example(lock: kvd_client::Lock) -> Result<(), kvd_client::Error> {
    /// lock.lost().await;
    /// eprintln!("another client may hold the lock");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn lost(&self) {
        self.lost_within(Duration::ZERO).await;
    }

    /// Whether [`lost`](Lock::lost) would return at once.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.keeper.may_have_ended()
    }

    /// Replaces the value that others read, such as the address of a leader. Returns false without
    /// a change if the lock is not held.
    ///
    /// # Errors
    /// As for [`Client::write`].
    pub async fn set_value(&self, value: impl AsRef<[u8]>) -> Result<bool, ClientError> {
        let value = Bytes::copy_from_slice(value.as_ref());
        let held = self.client.txn().if_held(self.own.fence);
        let put = held.put_leased(self.own.key.clone(), value, self.own.lease);
        Ok(put.run().await?.succeeded)
    }

    /// The refusal of the cluster, if the lock is lost because this client has lost its right to it.
    #[must_use]
    pub fn refusal(&self) -> Option<&str> {
        self.keeper.refusal()
    }

    /// Like [`lost`](Lock::lost), but returns this much earlier if renewals fail, so that work can
    /// stop before the next holder begins. `time` should be at most half of the time to live. A
    /// deletion gives no such notice.
    pub async fn lost_within(&self, time: Duration) {
        self.keeper.ends_within(time).await;
    }

    /// Like [`release`](Lock::release), for a program that must end: waits at most two seconds
    /// longer than the last renewal took. Returns whether the lease has ended. Otherwise it ends
    /// after its time to live at the latest.
    pub async fn leave(self) -> bool {
        let patience = LEAVE_MAX + self.keeper.commit_time();
        matches!(
            timeout(patience, self.release()).await,
            Ok(Ok(()) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })))
        )
    }

    /// Like [`leave`](Lock::leave), but the lock stays taken until its first time to live is over. This
    /// waits for that, or for `give_up`, only if the lease was renewed.
    #[doc(hidden)]
    pub async fn leave_after_ttl(self, give_up: impl Future<Output = ()>) -> bool {
        let Some(end) = self.keeper.renewed_beyond() else {
            self.keeper.disown();
            return true;
        };
        // The lock is released in both cases.
        let _ = timeout_at(end, give_up).await;
        self.leave().await
    }

    /// Releases the lock, so that the next client in the queue holds it. `?` turns the error into
    /// the [`Error`](super::Error) of the other calls:
    ///
    /// ```
    /// async fn finish(lock: kvd_client::Lock) -> Result<(), kvd_client::Error> {
    ///     Ok(lock.release().await?)
    /// }
    /// ```
    ///
    /// # Errors
    /// As for [`Client::write`]. The lock is free after its time to live in any case.
    /// [`Refusal::NoSuchLease`] means that it was lost before this call.
    pub async fn release(self) -> Result<(), ClientError> {
        self.client.revoke_lease(self.own.lease).await.map(|_| ())
    }

    /// Waits until this participant holds the lock or has lost its place. Without `waits`, it looks
    /// only once.
    async fn wait_for_turn(&self, prefix: &str, waits: bool) -> Result<Place, ClientError> {
        let mut pause = Pause::new();
        loop {
            let waited = match self.look(prefix).await {
                Ok(Place::First) => {
                    // After an outage or slow commits, little of the lease may be certain.
                    return Ok(if self.keeper.hold_safely().await {
                        Place::First
                    } else {
                        Place::Gone
                    });
                }
                Ok(Place::Gone) => return Ok(Place::Gone),
                looked if !waits => return looked,
                Ok(Place::Behind(key, revision)) => {
                    let mut watch = self
                        .client
                        .watch(KeyRange::Key(key))
                        .from_revision(revision + 1);
                    tokio::select! {
                        change = watch.next() => change.map(drop),
                        () = self.keeper.gone() => return Ok(Place::Gone),
                    }
                }
                Err(error) => Err(error),
            };
            match waited {
                Ok(()) => pause = Pause::new(),
                Err(error) if is_final(&error) => return Err(error),
                Err(_) => pause.wait().await,
            }
        }
    }

    async fn look(&self, prefix: &str) -> Result<Place, ClientError> {
        let (candidates, revision) = self.client.candidates(prefix).await?;
        let Some(standing) = self.own.standing(&candidates) else {
            return Ok(Place::Gone);
        };
        let named = standing.earlier.iter().map(|it| it.lease).collect();
        let used = self.client.leases_in_use(named).await?;
        for earlier in &standing.earlier {
            if used.contains(&earlier.lease) && self.client.confirm(earlier).await?.is_some() {
                return Ok(Place::Behind(earlier.key.clone(), revision));
            }
        }
        if standing.is_in_doubt && self.client.confirm(&self.own).await?.is_none() {
            return Ok(Place::Gone);
        }
        Ok(Place::First)
    }
}
