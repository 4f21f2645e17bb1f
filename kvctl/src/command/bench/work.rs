//! What all clients of a store share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::keys::Keys;
use super::plan::Plan;
use crate::fault::Fault;

/// The pause of a client after a failure. A store that refuses at once would keep it spinning.
pub(super) const PAUSE: Duration = Duration::from_millis(10);

pub(super) struct Work {
    pub(super) plan: Plan,
    pub(super) keys: Arc<Keys>,
    pub(super) stop: Arc<Stop>,
}

/// Tells clients to send nothing more.
#[derive(Default)]
pub(super) struct Stop(OnceLock<Fault>);

impl Stop {
    /// The first cause counts.
    pub(super) fn set(&self, cause: Fault) {
        self.0.get_or_init(|| cause);
    }

    pub(super) fn cause(&self) -> Option<Fault> {
        self.0.get().cloned()
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.get().is_some()
    }
}
