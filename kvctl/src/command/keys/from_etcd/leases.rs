//! Gives the cluster the leases of etcd, with their ids.
//!
//! A lease gets the time to live that was granted, not the rest of it: its owner will rely on that
//! time after each renewal. etcd does not report renewals, so the import renews every lease until
//! etcd says that it has ended. A lease therefore ends late by one time to live at most.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::{TryStreamExt as _, stream};
use kvd_api::command::{Command, OpResult};
use kvd_api::lease::{LEASE_TTL_MS_MAX, LeaseChange};
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError};

use super::source::Source;
use crate::command::all_leases;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// Leases that are worked on at the same time.
const CONCURRENCY: usize = 256;
/// The time between two searches for leases that need a renewal.
const TICK: Duration = Duration::from_millis(100);
/// Renewals within one time to live.
const RENEWALS_PER_TTL: u32 = 4;
/// The time to live of leases that the import creates for its own use.
const OWN_TTL: Duration = Duration::from_secs(10);

pub(super) struct Leases<'a> {
    source: &'a Source,
    client: &'a Client,
    printer: Printer,
    held: RefCell<BTreeMap<i64, Held>>,
    /// Leases that were created again, and lack their keys.
    emptied: RefCell<BTreeSet<i64>>,
    expired_keys: Cell<u64>,
    has_noted_no_list: Cell<bool>,
}

/// A lease that the cluster has from etcd.
#[derive(Clone, Copy)]
struct Held {
    ttl: Duration,
    renewed: Instant,
    life: Life,
}

/// What is known about a lease in etcd.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Life {
    Alive,
    /// It has ended. The cluster still needs it for the revisions before its end.
    Ended,
    /// It has ended at or before this revision.
    EndedBy(u64),
}

impl<'a> Leases<'a> {
    pub(super) fn new(source: &'a Source, client: &'a Client, printer: Printer) -> Leases<'a> {
        Leases {
            source,
            client,
            printer,
            held: RefCell::default(),
            emptied: RefCell::default(),
            expired_keys: Cell::new(0),
            has_noted_no_list: Cell::new(false),
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.held.borrow().len() as u64
    }

    /// Keys that were deleted with their leases, and not by a change from etcd.
    pub(super) fn expired_keys(&self) -> u64 {
        self.expired_keys.get()
    }

    /// Returns the leases whose keys must be copied again, and forgets them.
    pub(super) fn take_emptied(&self) -> BTreeSet<i64> {
        self.emptied.take()
    }

    /// Asks the source for a lease that was just created in the cluster. This works through any
    /// proxy, and changes no revision.
    pub(super) async fn refuse_same_cluster(&self) -> Result<(), Fault> {
        let id = rand::random_range(1 << 62..i64::MAX);
        self.grant(id, OWN_TTL).await?;
        let found = self.source.lease(id, false).await?;
        self.revoke(id).await?;
        match found {
            None => Ok(()),
            Some(_) => Err(Fault::usage("a cluster cannot be imported into itself")
                .with_help("--from-etcd names the source; --context or --endpoints the target")),
        }
    }

    /// Creates those of these leases that the cluster does not have yet.
    pub(super) async fn hold(&self, mut ids: BTreeSet<i64>) -> Result<(), Fault> {
        ids.retain(|id| *id != 0 && !self.held.borrow().contains_key(id));
        for_each(ids, |id| async move {
            self.create(id, self.ttl_in_etcd(id).await?).await
        })
        .await
    }

    /// Creates a lease again that has ended only in the cluster: it was revoked there, or the
    /// renewals were held up.
    pub(super) async fn recreate(&self, id: i64) -> Result<(), Fault> {
        let shown = id.cast_unsigned();
        self.printer.note(format_args!(
            "note: the lease {shown} has expired or was revoked in the cluster; copying it again"
        ));
        self.emptied.borrow_mut().insert(id);
        self.create(id, self.ttl_in_etcd(id).await?).await
    }

    /// Creates the leases that are new in etcd or lost in the cluster. Revokes those that have ended
    /// in etcd up to the revision `applied`. No write may be in flight.
    pub(super) async fn compare(&self, applied: u64) -> Result<(), Fault> {
        let listed = self.list().await?;
        if self.source.prefix().is_empty() {
            self.hold(listed.clone()).await?;
        }
        // The list is that of one member, which may be behind.
        let doubtful = self.select(|id, held| held.life != Life::Alive || !listed.contains(&id));
        for_each(doubtful, |id| self.examine(id)).await?;
        self.remove_ended(applied).await?;
        if self.count() == 0 {
            return Ok(());
        }
        let present = all_leases(self.client).await?;
        let present: BTreeSet<i64> = present.iter().map(|it| it.id.cast_signed()).collect();
        let lost = self.select(|id, held| held.life == Life::Alive && !present.contains(&id));
        for_each(lost, |id| self.recreate(id)).await
    }

    /// Asks etcd about every lease. The list does not show an id that was revoked and granted again
    /// with another time to live.
    pub(super) async fn examine_all(&self) -> Result<(), Fault> {
        for_each(self.select(|_, _| true), |id| self.examine(id)).await
    }

    /// Renews the leases in time, whatever the rest of the import waits for.
    pub(super) async fn keep_alive(&self) -> Fault {
        loop {
            let due = self.most_urgent();
            if due.is_empty() {
                tokio::time::sleep(TICK).await;
            } else if let Err(fault) = self.renew(due).await {
                return fault;
            }
        }
    }

    /// Gives each lease its whole time to live.
    pub(super) async fn renew_all(&self) -> Result<(), Fault> {
        self.renew(self.select(|_, _| true)).await
    }

    /// The due leases that end first. Many long leases must not hold up a short one.
    fn most_urgent(&self) -> Vec<i64> {
        let now = Instant::now();
        let mut due = self.select(|_, held| now - held.renewed >= held.ttl / RENEWALS_PER_TTL);
        let held = self.held.borrow();
        due.sort_by_cached_key(|id| held[id].renewed + held[id].ttl);
        due.truncate(CONCURRENCY);
        due
    }

    fn select(&self, wants: impl Fn(i64, &Held) -> bool) -> Vec<i64> {
        let held = self.held.borrow();
        let wanted = held.iter().filter(|(id, held)| wants(**id, held));
        wanted.map(|(id, _)| *id).collect()
    }

    fn update(&self, id: i64, change: impl FnOnce(&mut Held)) {
        self.held.borrow_mut().entry(id).and_modify(change);
    }

    async fn list(&self) -> Result<BTreeSet<i64>, Fault> {
        let listed = self.source.leases().await?;
        let is_needed = self.source.prefix().is_empty();
        if listed.is_none() && is_needed && !self.has_noted_no_list.replace(true) {
            self.printer.note(
                "note: this user may not list etcd's leases; those without keys are left out",
            );
        }
        Ok(listed.unwrap_or_default())
    }

    /// `None` if the lease has ended.
    async fn ttl_in_etcd(&self, id: i64) -> Result<Option<Duration>, Fault> {
        let lease = self.source.lease(id, false).await?;
        let ttl = lease.map(|lease| Duration::from_secs(lease.granted_ttl.cast_unsigned()));
        Ok(ttl.map(|ttl| ttl.min(Duration::from_millis(LEASE_TTL_MS_MAX))))
    }

    async fn create(&self, id: i64, in_etcd: Option<Duration>) -> Result<(), Fault> {
        let renewed = Instant::now();
        let ttl = self.grant(id, in_etcd.unwrap_or(OWN_TTL)).await?;
        let life = match in_etcd {
            None => Life::Ended,
            Some(wanted) if wanted == ttl => Life::Alive,
            Some(_) => return Err(taken(id)),
        };
        self.held
            .borrow_mut()
            .insert(id, Held { ttl, renewed, life });
        Ok(())
    }

    /// Learns whether a lease lives in etcd. Its id may have been granted again.
    async fn examine(&self, id: i64) -> Result<(), Fault> {
        let in_etcd = self.ttl_in_etcd(id).await?;
        let held = self.held.borrow()[&id];
        match in_etcd {
            None if held.life == Life::Alive => self.update(id, |it| it.life = Life::Ended),
            None => {}
            Some(ttl) if ttl == held.ttl => self.update(id, |it| it.life = Life::Alive),
            Some(ttl) => {
                self.revoke(id).await?;
                self.emptied.borrow_mut().insert(id);
                self.create(id, Some(ttl)).await?;
            }
        }
        Ok(())
    }

    /// An earlier revoke would delete keys ahead of the changes before it.
    async fn remove_ended(&self, applied: u64) -> Result<(), Fault> {
        let ended = self.select(|_, held| held.life == Life::Ended);
        if !ended.is_empty() {
            let life = Life::EndedBy(self.source.revision().await?);
            for id in ended {
                self.update(id, |held| held.life = life);
            }
        }
        let over = self.select(|_, held| matches!(held.life, Life::EndedBy(end) if end <= applied));
        let remove = |id| async move {
            let keys = self.revoke(id).await?;
            self.expired_keys.set(self.expired_keys.get() + keys);
            self.held.borrow_mut().remove(&id);
            Ok(())
        };
        for_each(over, remove).await
    }

    /// Creates a lease, or renews the one that has this id. Returns its time to live.
    async fn grant(&self, id: i64, ttl: Duration) -> Result<Duration, Fault> {
        let (id, ttl_ms) = (id.cast_unsigned(), ttl.as_millis() as u64);
        loop {
            let grant = Command::Lease(LeaseChange::Grant { id, ttl_ms });
            let result = self.client.write(grant).await?;
            if !matches!(result.results[..], [OpResult::LeaseExists { .. }]) {
                let refusal = result.refusal().map(ClientError::Refused);
                return refusal.map_or(Ok(ttl), |refusal| Err(refusal.into()));
            }
            match self.client.keep_lease(id).await {
                Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => {}
                kept => return Ok(kept?),
            }
        }
    }

    /// Returns the number of deleted keys.
    async fn revoke(&self, id: i64) -> Result<u64, Fault> {
        match self.client.revoke_lease(id.cast_unsigned()).await {
            Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => Ok(0),
            revoked => Ok(revoked?),
        }
    }

    /// A lease that is missing is left to [`compare`](Leases::compare).
    async fn renew(&self, ids: Vec<i64>) -> Result<(), Fault> {
        let renew = |id: i64| async move {
            let now = Instant::now();
            match self.client.keep_lease(id.cast_unsigned()).await {
                Ok(_) | Err(ClientError::Refused(Refusal::NoSuchLease { .. })) => {
                    self.update(id, |held| held.renewed = now);
                    Ok(())
                }
                Err(error) => Err(error.into()),
            }
        };
        for_each(ids, renew).await
    }
}

async fn for_each<F>(
    ids: impl IntoIterator<Item = i64>,
    work: impl FnMut(i64) -> F,
) -> Result<(), Fault>
where
    F: Future<Output = Result<(), Fault>>,
{
    let ids = stream::iter(ids.into_iter().map(Ok));
    ids.try_for_each_concurrent(CONCURRENCY, work).await
}

fn taken(id: i64) -> Fault {
    let id = id.cast_unsigned();
    let what =
        format!("the cluster has a lease {id} already, with another time to live than in etcd");
    Fault::new(ExitCode::Refused, what).with_help(format!(
        "kvctl lease show {id}; if nobody needs it, kvctl lease revoke {id}"
    ))
}
