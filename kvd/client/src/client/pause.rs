//! The pause before a failed request is repeated.

use std::time::Duration;

use super::ClientError;

/// The first pause.
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(200);

/// The longest pause. A participant whose watch is refused notices a deletion this late.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Doubles with each use, so that a lasting refusal costs the cluster little.
pub(super) struct Pause(Duration);

impl Pause {
    pub(super) fn new() -> Pause {
        Pause(PAUSE_MIN)
    }

    pub(super) async fn wait(&mut self) {
        tokio::time::sleep(self.0).await;
        self.0 = (self.0 * 2).min(PAUSE_MAX);
    }
}

/// Whether repeating a request cannot help.
pub(super) fn is_final(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::NotAuthorised { .. } | ClientError::Closed
    )
}
