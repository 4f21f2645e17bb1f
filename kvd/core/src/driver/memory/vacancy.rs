//! Gives up the state, so that a snapshot that does not fit beside it can be loaded.
//!
//! The snapshot is durable by then. Until it is loaded the node votes and stores entries, but
//! applies none and answers nothing from its state, like a diverged replica.

use raft_core::{LogIndex, Term};

use crate::driver::replica::Replica;
use crate::driver::{Driver, Output, StagedSnapshot};

/// Why a node without its state does not answer.
pub(in crate::driver) const LOADING: &str = "this node is loading a snapshot";

impl Driver {
    pub(in crate::driver) fn handle_vacate(&mut self, ticket: u64, index: LogIndex) {
        let replica = &mut self.replica;
        let is_wanted = index.0 >= replica.store.applied_index()
            && replica.second_history.is_none()
            && !self.snapshots.has_accepted();
        let family = is_wanted.then(|| replica.store.family());
        replica.effects.push(Output::Vacated { ticket, family });
        if is_wanted {
            replica.replace_store(replica.store.emptied(), replica.applied_term);
            replica.is_vacant = true;
            replica.report_fit();
            self.give_up(LOADING);
        }
    }

    /// Whether the node has given up its state, so that all views of it should end.
    pub fn is_vacant(&self) -> bool {
        self.replica.is_vacant
    }
}

/// Takes the state of a snapshot, even if the core declines it: there is no other, and every
/// snapshot holds committed entries only.
pub(in crate::driver) fn fill(staged: &StagedSnapshot, replica: &mut Replica) {
    if replica.is_vacant && staged.header.index >= replica.store.applied_index() {
        replica.replace_store(staged.store.clone(), Term(staged.header.term));
    }
}
