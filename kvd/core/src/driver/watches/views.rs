//! Requests for views that wait for a revision.

use crate::driver::reads::requester::Requester;
use crate::driver::replica::Replica;
use crate::driver::time::Uptime;

#[derive(Debug)]
struct Awaited {
    by: Requester,
    revision: u64,
    /// Rights of another log index end the wait too.
    rights_changed_at: Option<u64>,
    deadline: Uptime,
}

/// The waiting requests. There are few, because whoever asks for a view shares it among its clients.
#[derive(Debug, Default)]
pub(super) struct AwaitedViews(Vec<Awaited>);

impl AwaitedViews {
    pub(super) fn add(
        &mut self,
        by: Requester,
        revision: u64,
        rights_changed_at: Option<u64>,
        deadline: Uptime,
    ) {
        self.0.push(Awaited {
            by,
            revision,
            rights_changed_at,
            deadline,
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Answers the requests whose revision the store has, or whose rights have changed.
    pub(super) fn answer_reached(&mut self, replica: &mut Replica) {
        let reached = replica.store.revision();
        let rights = replica.store.rights().changed_at();
        let is_over = |it: &mut Awaited| {
            it.revision <= reached || it.rights_changed_at.is_some_and(|at| at != rights)
        };
        for awaited in self.0.extract_if(.., is_over) {
            awaited.by.hand_view(replica);
        }
    }

    /// Answers the requests whose time is over, with the present state.
    pub(super) fn expire(&mut self, replica: &mut Replica) {
        let now = replica.uptime();
        for awaited in self.0.extract_if(.., |it| it.deadline <= now) {
            awaited.by.hand_view(replica);
        }
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Requester> {
        self.0.drain(..).map(|awaited| awaited.by)
    }
}
