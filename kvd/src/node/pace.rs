//! Lets the long jobs of clients run a few at a time.
//!
//! Clients share the thread of the loop, because a hand-over costs more than a small request. Hundreds
//! of long jobs in a row would delay heartbeats, and the measuring of the memory.

use std::time::{Duration, Instant};

use tokio::sync::Mutex;

/// The time between two turns of the other tasks. A number of bytes would not bound it on a node
/// that gets little of a processor.
const SLICE: Duration = Duration::from_millis(1);

/// The beginning of the present slice.
#[derive(Debug, Default)]
pub(crate) struct Pace(Mutex<Option<Instant>>);

impl Pace {
    pub(super) async fn wait_for_turn(&self) {
        let mut begun = self.0.lock().await;
        if begun.is_none_or(|it| it.elapsed() > SLICE) {
            tokio::task::yield_now().await;
            *begun = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_answers_that_take_long() {
        const ANSWERS: usize = 20;
        let pace = Pace::default();
        let answering = tokio::spawn(async move {
            for _ in 0..ANSWERS {
                pace.wait_for_turn().await;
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
