//! Logs failed logins, without letting a guesser fill the log.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The shortest time between two lines.
const QUIET: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct FailureLog(Mutex<State>);

#[derive(Default)]
struct State {
    logged_at: Option<Instant>,
    /// Failures since the last line.
    not_logged: u64,
}

impl FailureLog {
    /// `user` is `None` if there is no such user.
    pub(super) fn note(&self, user: Option<&str>, from: IpAddr) {
        let mut state = self.0.lock();
        if state.logged_at.is_some_and(|at| at.elapsed() < QUIET) {
            state.not_logged += 1;
            return;
        }
        state.logged_at = Some(Instant::now());
        let not_logged = std::mem::take(&mut state.not_logged);
        let user = user.unwrap_or("(unknown)");
        tracing::warn!(user, %from, not_logged, "login failed");
    }
}
