//! Matches the answers of one client with its actions.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvd_api::audit::{Deed, Trail};
use kvd_api::auth::Principal;
use kvd_api::protocol::{Refusal, RequestFrame, Response, ResponseFrame};
use parking_lot::Mutex;

/// The requests of one client, as its trail sees them.
#[derive(Debug)]
pub(in crate::node) struct Audited {
    trail: Arc<dyn Trail>,
    who: Arc<Principal>,
    /// The actions that have no answer, each with the id that the client has chosen.
    open: Mutex<BTreeMap<u64, (u64, Box<Deed>)>>,
}

impl Audited {
    pub(in crate::node) fn new(trail: Arc<dyn Trail>, who: Arc<Principal>) -> Arc<Audited> {
        Arc::new(Audited {
            trail,
            who,
            open: Mutex::default(),
        })
    }

    /// Gives an action a random id. By using an id twice, a client could pass off the answer to another
    /// request as its outcome.
    pub(in crate::node) fn begin(&self, frame: &mut RequestFrame) {
        if let Some(deed) = Deed::of_request(&self.trail, &self.who, &frame.body) {
            let own = std::mem::replace(&mut frame.id, rand::random());
            self.open.lock().insert(frame.id, (own, deed));
        }
    }

    /// Restores the id of the client.
    pub(in crate::node) fn end(&self, frame: &mut ResponseFrame) {
        if let Some((own, deed)) = self.open.lock().remove(&frame.id) {
            frame.id = own;
            deed.answered(&frame.body);
        }
        if let Response::Refused(Refusal::NotAuthorised { why }) = &frame.body {
            self.trail.refused(Some(&self.who), why);
        }
    }
}
