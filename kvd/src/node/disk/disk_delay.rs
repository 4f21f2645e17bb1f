//! Delays writes to the log on purpose, so that tests and demos can show how a cluster copes with a
//! slow disk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// How long the log thread waits before it writes and syncs. The loop sets the delay; the log
/// thread waits.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskDelay {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    delay: Duration,
    is_over: bool,
}

impl DiskDelay {
    /// Sets the delay. It also applies to a wait that has already begun.
    pub(crate) fn set(&self, delay: Duration) {
        self.change(|state| state.delay = delay);
    }

    /// Ends all waits for good, because the node stops as in a crash.
    pub(crate) fn end(&self) {
        self.change(|state| state.is_over = true);
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.shared.state.lock();
        change(&mut state);
        self.shared.changed.notify_all();
    }

    /// Waits for the delay. Returns false after [`DiskDelay::end`]: nothing may be written then.
    pub(crate) fn wait(&self) -> bool {
        let begun = Instant::now();
        let mut state = self.shared.state.lock();
        loop {
            let left = state.delay.saturating_sub(begun.elapsed());
            if state.is_over || left.is_zero() {
                return !state.is_over;
            }
            self.shared.changed.wait_for(&mut state, left);
        }
    }
}
