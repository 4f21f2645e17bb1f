//! Who waits for the answer to a read or a watch.

use std::sync::Arc;

use kvd_account::Charge;
use kvd_api::access::Access;
use kvd_api::auth::{Operation, Principal};
use kvd_api::command::KeyRange;
use kvd_api::protocol::{Refusal, ResponseFrame};
use kvd_read::Counted;
use kvd_store::view::View;

use crate::driver::replica::Replica;
use crate::driver::{ClientId, Output};

/// The origin of a request that may wait. It keeps the principal, because an answer must respect
/// the rights in the state from which it is made.
#[derive(Debug)]
pub(crate) struct Requester {
    pub(crate) client: ClientId,
    /// The id of the request.
    pub(crate) id: u64,
    pub(crate) principal: Arc<Principal>,
    /// The operation in the row of the request.
    pub(crate) operation: Operation,
    /// The memory for the answer. It is empty unless the request has just got the room for which it waited.
    pub(crate) charge: Charge,
}

impl Requester {
    /// Checks the right to an answer about this range again, by the present state.
    pub(crate) fn authorize(
        &self,
        range: Option<&KeyRange>,
        replica: &Replica,
    ) -> Result<(), Refusal> {
        let access = Access::new(self.operation, range);
        replica.store.authorize(self.principal.borrowed(), access)
    }

    pub(crate) fn answer(&self, answer: Counted, replica: &mut Replica) {
        let (body, charge) = answer.into_parts();
        replica.effects.push(Output::Answer {
            client: self.client,
            frame: ResponseFrame { id: self.id, body },
            charge: Some(charge),
        });
    }

    /// Answers with the present state.
    pub(crate) fn hand_view(&self, replica: &mut Replica) {
        let mut view = View::new(replica.store.clone(), replica.estimated_log_time().0);
        view.has_old_rights = replica.has_old_rights();
        view.has_old_keys = replica.has_old_keys();
        replica.effects.push(Output::View {
            client: self.client,
            view: Box::new(view),
        });
    }

    pub(crate) fn refuse(&self, refusal: Refusal, replica: &mut Replica) {
        replica.refuse(self.client, self.id, refusal);
    }

    /// A client without an administrator's rights.
    #[cfg(test)]
    pub(crate) fn client(operation: Operation) -> Requester {
        Requester {
            client: ClientId(1),
            id: 1,
            principal: Principal::new(kvd_api::auth::Role::Client, "app").into(),
            operation,
            charge: Arc::<kvd_account::Account>::default()
                .own()
                .charge(kvd_account::Kind::Answer, 0),
        }
    }
}
