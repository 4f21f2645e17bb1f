//! When a node may decide rights by its own state, which can lag behind that of the cluster.
//!
//! | request | who decides, and when |
//! |---|---|
//! | write | every replica, when it applies the entry; before that the leader, to spare the log |
//! | linearizable read | the node, when it has caught up and answers |
//! | local read, watch | the node, when the request arrives and at each answer |
//! | local backup | the node, when it has caught up; without a quorum, by what it has |
//! | any other | the node, when the request arrives |

use kvd_api::access::Access;
use kvd_api::auth::{Operation, Principal, Role};
use kvd_api::command::Command;
use kvd_api::envelope::CommandEnvelope;
use kvd_api::protocol::{Refusal, Request};
use kvd_api::table::{Needs, Row};

use crate::driver::replica::Replica;

impl Replica {
    /// Checks a request that has just arrived.
    pub(crate) fn admit(
        &self,
        principal: &Principal,
        request: &Request,
        row: Row<'_>,
    ) -> Result<(), Refusal> {
        let who = principal.borrowed();
        let is_watch = matches!(
            request,
            Request::Watch { .. } | Request::WatchAuthors { .. }
        );
        let needs_cluster = row.needs == Needs::ClusterState && !is_watch;
        match row.access.operation {
            Operation::Read | Operation::Write if needs_cluster => self.store.admit(who),
            Operation::Status => self.store.admit(who),
            // These rights do not come from the table.
            _ if who.role == Role::Admin && !who.is_anonymous() => {
                self.store.authorize(who, row.access)
            }
            _ if self.has_old_rights() => {
                Err(self.elsewhere("this node is catching up after its start".to_owned()))
            }
            _ => self.store.authorize(who, row.access),
        }
    }

    /// Refuses a write before it is proposed, if this node leads and so has applied every change of
    /// the rights that was acknowledged.
    pub(crate) fn authorize_early(
        &self,
        principal: &Principal,
        access: Access<'_>,
    ) -> Result<(), Refusal> {
        if self.is_leader() && self.has_applied_earlier_terms() {
            self.store.authorize(principal.borrowed(), access)
        } else {
            Ok(())
        }
    }

    pub(crate) fn has_applied_earlier_terms(&self) -> bool {
        self.applied_term == self.node.term()
    }

    /// Whether this node replays a log, and so passes through rights that have long ended: it has
    /// applied a later change before its start, or it is new and has not reached its own entry.
    pub(crate) fn has_old_rights(&self) -> bool {
        let applied = self.store.applied_index();
        applied < self.rights_seen_at || self.is_missing_from_applied_members()
    }

    /// Logs the changes of the rights that an entry has just made, unless an earlier start has.
    pub(crate) fn log_rights(&self, index: u64, payload: &[u8]) {
        if self.store.rights().changed_at() != index || index <= self.rights_seen_at {
            return;
        }
        let Ok(envelope) = CommandEnvelope::decode(payload) else {
            return;
        };
        let changes: Vec<String> = match Command::decode(envelope.command) {
            Ok(Command::Rights(changes)) => changes.iter().map(ToString::to_string).collect(),
            Ok(Command::Guard {
                closes_http: true, ..
            }) => vec!["close plain HTTP".into()],
            Ok(Command::BeginVersion10 { .. }) => vec!["hold users to their roles".into()],
            _ => return,
        };
        for change in changes {
            tracing::info!(target: "kvd::driver::rights", by = envelope.principal.user(), %change, index, "rights changed");
        }
    }
}
