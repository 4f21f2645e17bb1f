//! The thread that hashes passwords, one at a time. It runs only while a login waits.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use super::LoginError;
use super::line::{Line, Step};
use super::records::{Outcome, Source};

/// Is called once: with `Ok` to do its work, or with the time after which it may come again.
/// Returns an outcome if it has done the work.
type Job = Box<dyn FnOnce(Result<(), Duration>) -> Option<Outcome> + Send>;

#[derive(Default)]
pub(super) struct Hasher(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    joined: Condvar,
}

#[derive(Default)]
struct State {
    line: Line<Job>,
    has_thread: bool,
}

impl Hasher {
    /// Waits for the turn of `source`, and runs `work` on the thread.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        source: Source,
        work: impl FnOnce() -> (T, Outcome) + Send + 'static,
    ) -> Result<T, LoginError> {
        let (answer, answered) = oneshot::channel();
        let job = move |turn: Result<(), Duration>| {
            if answer.is_closed() {
                return None;
            }
            let done = turn.map(|()| work());
            let outcome = done.as_ref().ok().map(|(_, outcome)| *outcome);
            // The outcome counts even if the client has left meanwhile.
            let _ = answer.send(done.map(|(value, _)| value).map_err(too_many));
            outcome
        };
        self.join(source, Box::new(job))?;
        let ended = |_| LoginError::System("the thread that hashes passwords has ended".to_owned());
        answered.await.map_err(ended)?
    }

    fn join(&self, source: Source, job: Job) -> Result<(), LoginError> {
        let mut state = self.0.state.lock();
        if !state.has_thread {
            let shared = self.0.clone();
            let thread = std::thread::Builder::new().name("kvd-passwords".to_owned());
            let started = thread.spawn(move || shared.work());
            started
                .map_err(|error| LoginError::System(format!("cannot start a thread: {error}")))?;
            state.has_thread = true;
        }
        if let Some(displaced) = state.line.join(source, job, Instant::now()) {
            displaced(Err(Duration::ZERO));
        }
        self.0.joined.notify_one();
        Ok(())
    }
}

impl Shared {
    /// The lock is released after each step, because the threads of the listeners need it.
    fn work(&self) {
        loop {
            let mut state = self.state.lock();
            match state.line.step(Instant::now()) {
                Step::Check(next) => {
                    drop(state);
                    if let Some(outcome) = (next.job)(Ok(())) {
                        self.state
                            .lock()
                            .line
                            .note(&next.source, outcome, Instant::now());
                    }
                }
                Step::Refuse(job, wait) => {
                    drop(state);
                    job(Err(wait));
                }
                Step::Sleep(time) => _ = self.joined.wait_for(&mut state, time),
                Step::End => {
                    state.has_thread = false;
                    return;
                }
            }
        }
    }
}

fn too_many(wait: Duration) -> LoginError {
    LoginError::TooMany {
        retry_after_s: wait.as_secs() + 1,
    }
}
