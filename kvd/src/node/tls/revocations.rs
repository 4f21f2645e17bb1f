//! Lets the listeners refuse the clients that the replicated table denies, and keeps a
//! [copy](kvd_core::storage::revoked) of them for the next start.
//!
//! The store decides about each request. The gate refuses handshakes, and ends connections.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::Credential;
use kvd_api::members::is_on_loopback;
use kvd_api::names::{check_client_or_serial, is_reserved_name};
use kvd_api::rights::Denials;
use kvd_api::wording::counted;
use tokio::sync::watch;

use crate::node::data_fs::DataFs;
use crate::node::gate::Gate;
use crate::node::shared::Shared;
use kvd_core::driver::{Driver, Note};
use kvd_core::storage::data_dir::REVOKED;
use kvd_core::storage::revoked::Revoked;

/// The pause after the copy could not be written.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The denied clients of a running node.
pub(crate) struct Revocations {
    /// What the listeners refuse. A task writes each new value to the disk.
    in_use: watch::Sender<Revoked>,
    /// It was read at the start, and the store has not caught up with it.
    is_from_file: bool,
    gate: Arc<Gate>,
    /// The last change of the members whose addresses the driver was told about.
    members_at: Option<u64>,
}

impl Revocations {
    /// Puts the copy to use. To be called before the endpoint has served a client.
    pub(in crate::node) fn start(
        fs: &DataFs,
        cluster: u32,
        driver: &mut Driver,
        gate: Arc<Gate>,
    ) -> Revocations {
        let copy = read_copy(fs.path(), cluster, driver);
        driver.step(Note::RightsSeenAt(copy.index).into());
        let is_from_file = copy.index > driver.store().applied_index();
        if copy.entries.contains(Denials::HTTP_CLOSED) {
            driver.step(Note::FoundedWithHttpClosed.into());
        }
        gate.follow(&copy.entries);
        let (in_use, changes) = watch::channel(copy);
        tokio::spawn(write_copies(fs.clone(), changes));
        let revocations = Revocations {
            in_use,
            is_from_file,
            gate,
            members_at: None,
        };
        if !is_from_file {
            revocations.take_table(driver);
        }
        revocations
    }

    /// Follows a change of the table. To be called before the answers of a turn leave.
    pub(crate) fn follow(&mut self, shared: &mut Shared) {
        self.follow_members(&mut shared.driver);
        let (store, index) = (shared.driver.store(), self.in_use.borrow().index);
        // The store is behind during the replay of the log, and while it is rebuilt in quarantine.
        let is_behind = store.applied_index() < index;
        let has_changed = store.rights().changed_at() != index;
        if is_behind && self.is_from_file && shared.confirmed_ms.is_some() {
            // A quorum has confirmed that the store is current, so the index is of another line.
            tracing::warn!(
                index,
                "the copy of the revoked clients does not fit the log"
            );
            shared.driver.step(Note::RightsSeenAt(0).into());
        } else if is_behind || !(has_changed || self.is_from_file) {
            return;
        }
        self.is_from_file = false;
        self.take_table(&shared.driver);
    }

    /// Tells the driver whether the cluster is one in which plain HTTP is closed by default.
    fn follow_members(&mut self, driver: &mut Driver) {
        let changed_at = driver.store().members().changed_at();
        if self.members_at.replace(changed_at) != Some(changed_at) {
            let is_local = driver
                .members()
                .iter()
                .all(|member| is_on_loopback(&member.address));
            driver.step(Note::BeyondLoopback(!is_local).into());
        }
    }

    fn take_table(&self, driver: &Driver) {
        let rights = driver.store().rights();
        let mut next = Revoked {
            cluster: self.in_use.borrow().cluster,
            index: rights.changed_at(),
            entries: rights.table().denial_entries(),
        };
        if rights.table().closes_http().is_none() {
            // The decision of the founders holds until the table has it.
            next.entries.extend(
                self.in_use
                    .borrow()
                    .entries
                    .get(Denials::HTTP_CLOSED)
                    .cloned(),
            );
        }
        if next.entries != self.in_use.borrow().entries {
            self.gate.follow(&next.entries);
        }
        if next != *self.in_use.borrow() {
            self.in_use.send_replace(next);
        }
    }

    /// The warning about clients that only the file `deny` of this node refuses.
    pub(crate) fn warning(&self, shared: &Shared) -> Option<String> {
        let credentials = shared.endpoint.credentials();
        if credentials.deny_list().is_empty() {
            return None;
        }
        let in_use = self.in_use.borrow();

        let serials = in_use
            .entries
            .iter()
            .map(|it| Credential::of_serial(Denials::subject(it)));
        let serials: BTreeSet<Credential> = serials.collect();
        let is_missing = |entry: &&str| {
            !serials.contains(&Credential::of_serial(entry))
                && check_client_or_serial(entry).is_ok()
                && !is_reserved_name(entry)
                && shared.endpoint.node_known_as(entry).is_none()
                && !credentials.has_authority_with_serial(entry)
        };
        let mut missing = credentials.deny_list().entries().filter(is_missing);
        let first = missing.next()?;
        let clients = counted(1 + missing.count(), "client");
        Some(format!(
            "its deny file names {clients} that the cluster has not revoked, so other nodes may \
             not refuse the same: kvctl cert revoke {first}, or kvctl cert allow {first}"
        ))
    }
}

/// The copy in the directory. Without a usable one, the table of the snapshot takes its place.
fn read_copy(data: &Path, cluster: u32, driver: &Driver) -> Revoked {
    let index = match Revoked::read(data) {
        Ok(Some(copy)) if copy.cluster == cluster => return copy,
        Ok(_) => 0,
        Err(error) => {
            let file = data.join(REVOKED);
            tracing::warn!(file = %file.display(), %error, "revoked clients are taken from the log");
            // Any entry that is known as committed may have changed the table.
            driver.node().commit_index().0
        }
    };

    Revoked {
        cluster,
        index,
        entries: driver.store().rights().table().denial_entries(),
    }
}

/// Writes the newest value, one at a time. A full disk only delays that.
async fn write_copies(fs: DataFs, mut changes: watch::Receiver<Revoked>) {
    let mut has_failed = false;
    while has_failed || changes.changed().await.is_ok() {
        let (copy, dir) = (changes.borrow_and_update().clone(), fs.clone());
        let written = tokio::task::spawn_blocking(move || copy.write(dir.checked_path()?)).await;
        let error = written.unwrap_or_else(|error| Err(error.into())).err();
        if let Some(error) = error.as_ref().filter(|_| !has_failed) {
            let file = fs.path().join(REVOKED);
            tracing::warn!(file = %file.display(), %error, "copy of the revoked clients not written");
        }
        has_failed = error.is_some();
        if has_failed {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}
