//! Backups: the driver hands out a view of the state, and the caller turns it into a file outside
//! the loop.

use kvd_api::cause::Limit;
use kvd_store::snapshot::SnapshotContext;
use kvd_store::store::Store;
use raft_core::LogIndex;

use super::Reads;
use crate::driver::ClientId;
use crate::driver::replica::Replica;
use crate::storage::snapshots::CLUSTER_VERSION;

/// A piece of a backup that a client waits for. The caller answers it.
#[derive(Debug)]
pub struct BackupOrder {
    /// The client that asked.
    pub client: ClientId,
    /// The id of its request.
    pub id: u64,
    /// The state and its context, if a backup begins. `None` asks for the next piece of this
    /// client's current backup.
    pub begins: Option<Box<(Store, SnapshotContext)>>,
}

impl Reads {
    /// Begins a backup of the state as it is now.
    pub(crate) fn begin_backup(&mut self, client: ClientId, id: u64, replica: &mut Replica) {
        let applied = LogIndex(replica.store.applied_index());
        let Some((since, configuration)) = replica.node.configuration_at(applied) else {
            return replica.refuse(client, id, Limit::MemberChange.overloaded(1));
        };
        let context = SnapshotContext {
            term: replica.applied_term.0,
            configuration: configuration.encode().into(),
            configuration_index: since.0,
            members: replica.options.members.clone(),
            cluster: replica.options.cluster,
            cluster_version: CLUSTER_VERSION,
        };
        let begins = Some(Box::new((replica.store.view_for_backup(), context)));
        self.backups.push(BackupOrder { client, id, begins });
    }

    pub(crate) fn continue_backup(&mut self, client: ClientId, id: u64) {
        let begins = None;
        self.backups.push(BackupOrder { client, id, begins });
    }
}
