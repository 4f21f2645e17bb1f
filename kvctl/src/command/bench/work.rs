//! What all clients of a store share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use super::keys::Keys;
use super::plan::Plan;

/// The pause of a client after a failure. A store that refuses at once would keep it spinning.
pub(super) const PAUSE: Duration = Duration::from_millis(10);

pub(super) struct Work {
    pub(super) plan: Plan,
    pub(super) keys: Arc<Keys>,
    pub(super) stop: Arc<Stop>,
}

/// Tells clients to send nothing more.
#[derive(Default)]
pub(super) struct Stop(AtomicBool);

impl Stop {
    pub(super) fn set(&self) {
        self.0.store(true, Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Relaxed)
    }
}
