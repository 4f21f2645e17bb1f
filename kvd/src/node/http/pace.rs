//! Lets large answers become JSON a few at a time.
//!
//! HTTP shares the thread of the loop, because a hand-over costs more than a small request. Hundreds
//! of large answers in a row would delay heartbeats, and the measuring of the memory.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd_account::{Holder, Kind};
use tokio::sync::Mutex;

use super::JSON_GROWTH;

/// An answer up to this size never waits.
const SHORT_BYTES: usize = 2 << 10;

/// The time between two turns of the other tasks. A number of bytes would not bound it on a node
/// that gets little of a processor.
const SLICE: Duration = Duration::from_millis(1);

/// The beginning of the present slice.
#[derive(Default)]
pub(crate) struct Pace(Mutex<Option<Instant>>);

impl Pace {
    pub(super) async fn wait_for_turn(&self, bytes: usize, holder: &Arc<Holder>) {
        if bytes <= SHORT_BYTES {
            return;
        }
        let _waiting = holder.charge(Kind::Answer, bytes * JSON_GROWTH);
        let mut begun = self.0.lock().await;
        if begun.is_none_or(|it| it.elapsed() > SLICE) {
            tokio::task::yield_now().await;
            *begun = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use kvd_account::Account;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_answers_that_take_long() {
        const ANSWERS: usize = 20;
        let (pace, holder) = (Pace::default(), Arc::new(Account::default()).own());
        let answering = tokio::spawn(async move {
            for _ in 0..ANSWERS {
                pace.wait_for_turn(SHORT_BYTES + 1, &holder).await;
                std::thread::sleep(2 * SLICE);
            }
        });
        let counting = tokio::spawn(async move {
            let mut turns = 0;
            while !answering.is_finished() {
                turns += 1;
                tokio::task::yield_now().await;
            }
            turns
        });
        assert!(counting.await.unwrap() >= ANSWERS);
    }
}
