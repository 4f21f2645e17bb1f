//! The identity file of a running node, which also decides whose handshakes are accepted.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use kvd_api::protocol::MemberAddress;
use raft_net::{Hello, Refusal};
use tokio::sync::{Mutex, mpsc};

use super::knocks::Knocker;
use crate::exit::Failure;
use crate::node::data_fs::DataFs;
use crate::node::disk::log_thread::FromLog;
use kvd_core::peers::lineage::{Incarnation, Lineage};
use kvd_core::storage::identity::{IdentityError, NodeIdentity};

/// The identity file. It is synced, so each write runs on another thread; writes happen in order.
pub(crate) struct IdentityFile {
    identity: Arc<Mutex<NodeIdentity<DataFs>>>,
    /// Former members. Updated at once, while the write to the file may still wait for a disk.
    removed: parking_lot::Mutex<BTreeSet<u64>>,
    /// Former members that a forced recovery has left behind. They are told that they must never
    /// start again.
    left_behind: parking_lot::Mutex<BTreeSet<u64>>,
    /// Receives what is durable. A failure ends the process, because the state of the disk is
    /// unknown then.
    reports: mpsc::UnboundedSender<FromLog>,
    knocker: Knocker,
}

impl IdentityFile {
    pub(crate) fn new(
        identity: NodeIdentity<DataFs>,
        reports: mpsc::UnboundedSender<FromLog>,
        knocker: Knocker,
    ) -> IdentityFile {
        IdentityFile {
            removed: parking_lot::Mutex::new(identity.removed_members()),
            left_behind: parking_lot::Mutex::new(identity.lineage().known.left_behind()),
            identity: Arc::new(Mutex::new(identity)),
            reports,
            knocker,
        }
    }

    /// Stores the present members and the former ones.
    pub(crate) fn record_members(&self, members: Vec<MemberAddress>, removed: BTreeSet<u64>) {
        self.removed.lock().extend(&removed);
        self.write(None, move |identity| {
            identity.record_members(members, removed)
        });
    }

    /// Stores what is known of starts; `number` is reported when it is durable.
    pub(crate) fn record_lineage(&self, number: u64, lineage: Lineage) {
        *self.left_behind.lock() = lineage.known.left_behind();
        self.write(Some(number), move |identity| {
            identity.record_lineage(lineage)
        });
    }

    /// Stores the lineage, durably on return.
    pub(crate) async fn store(&self, lineage: Lineage) -> Result<(), Failure> {
        let mut identity = self.identity.clone().lock_owned().await;
        let recorded = tokio::task::spawn_blocking(move || {
            if *identity.lineage() == lineage {
                Ok(())
            } else {
                identity.record_lineage(lineage)
            }
        });
        Ok(recorded.await.expect("recording starts does not panic")?)
    }

    /// Waits for the writes that have begun. They hold the lock of the data directory.
    pub(crate) async fn settle(&self) {
        drop(self.identity.lock().await);
    }

    fn write(
        &self,
        number: Option<u64>,
        change: impl FnOnce(&mut NodeIdentity<DataFs>) -> Result<(), IdentityError> + Send + 'static,
    ) {
        let identity = self.identity.clone();
        let reports = self.reports.clone();
        tokio::spawn(async move {
            let mut identity = identity.lock_owned().await;
            let written = tokio::task::spawn_blocking(move || change(&mut identity));
            let report = match written.await.expect("writing the identity does not panic") {
                Ok(()) => number.map(FromLog::IdentityStored),
                Err(error) => Some(FromLog::Failed(Failure::from(error))),
            };
            if let Some(report) = report {
                // The send fails if the loop has ended.
                let _ = reports.send(report);
            }
        });
    }
}

/// A member is accepted by its certificate, unless its release is too old or it runs with another
/// directory already. Whether it takes part is decided afterwards, by messages on the new link.
impl raft_net::Admission for IdentityFile {
    fn compares_incarnations(&self) -> bool {
        false
    }

    fn refuse_stranger(&self, node: u64) -> Refusal {
        if self.left_behind.lock().contains(&node) {
            let Incarnation { counter, id } = Incarnation::LEFT_BEHIND;
            // Every release knows this refusal.
            return Refusal::StaleIncarnation {
                seen: (counter, id),
            };
        }
        if self.removed.lock().contains(&node) {
            Refusal::Removed
        } else {
            Refusal::UnknownMember
        }
    }

    fn admit<'a>(
        &'a self,
        hello: &'a Hello,
    ) -> Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send + 'a>> {
        let removed = self.removed.lock().contains(&hello.node);
        let admitted = if removed {
            Err(Refusal::Removed)
        } else {
            Ok(())
        };
        Box::pin(std::future::ready(admitted))
    }

    fn admit_from<'a>(
        &'a self,
        hello: &'a Hello,
        remote: SocketAddr,
    ) -> Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send + 'a>> {
        Box::pin(async move {
            self.admit(hello).await?;
            self.knocker.check(hello, remote).await
        })
    }
}
