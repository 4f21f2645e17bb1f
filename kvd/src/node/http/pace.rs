//! Lets large answers become JSON a few at a time.
//!
//! HTTP shares the thread of the loop, because a hand-over costs more than a small request. Hundreds
//! of large answers in a row would delay heartbeats, and the measuring of the memory.

use std::sync::Arc;

use kvd_account::{Holder, Kind};
use tokio::sync::Mutex;

use super::JSON_GROWTH;

/// An answer up to this size never waits.
const SHORT_BYTES: usize = 2 << 10;

/// The answers between two turns of the other tasks. They take about a millisecond.
const SLICE_BYTES: usize = 256 << 10;

/// The bytes of the present slice.
#[derive(Default)]
pub(crate) struct Pace(Mutex<usize>);

impl Pace {
    pub(super) async fn wait_for_turn(&self, bytes: usize, holder: &Arc<Holder>) {
        if bytes <= SHORT_BYTES {
            return;
        }
        let _waiting = holder.charge(Kind::Answer, bytes * JSON_GROWTH);
        let mut spent = self.0.lock().await;
        *spent += bytes;
        if *spent > SLICE_BYTES {
            *spent = bytes;
            tokio::task::yield_now().await;
        }
    }
}
