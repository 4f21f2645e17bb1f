//! Where the watches begin that were given no revision.
//!
//! [`Client::watch`] sends nothing, because it cannot wait, and a revision may still be given. A
//! watch reads the present revision when it is first polled. If its client writes before that, the
//! write reads the revision for the watch, and is sent only afterwards. So the watch sees it.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use tokio::time::timeout;

use crate::client::{Client, ClientError};

/// The last revision before a watch. The first answer counts.
pub(super) type Beginning = Arc<OnceLock<u64>>;

/// The watches of a client that may not know their beginning yet.
#[derive(Default)]
pub(in crate::client) struct Beginnings {
    open: Mutex<Vec<Weak<OnceLock<u64>>>>,
    /// Writes wait here for one read, and keep their order.
    turn: tokio::sync::Mutex<()>,
}

impl Beginnings {
    pub(super) fn add(&self) -> Beginning {
        let beginning = Beginning::default();
        let mut open = self.open();
        // This bounds the list of a client that never writes.
        if open.len() == open.capacity() {
            open.retain(is_open);
        }
        open.push(Arc::downgrade(&beginning));
        beginning
    }

    /// Returns when all watches that were created before the call know their beginning.
    pub(in crate::client) async fn settle(&self, client: &Client) -> Result<(), ClientError> {
        if self.unsettled().is_empty() {
            return Ok(());
        }
        // In an outage, a write must not wait for the timeouts of all writes before it.
        let _turn = timeout(client.options.timeout, self.turn.lock()).await;
        // A read that is older than a watch may lack writes that were acknowledged before it.
        let unsettled = self.unsettled();
        if !unsettled.is_empty() {
            let revision = client.newest_revision().await?;
            for beginning in unsettled {
                beginning.get_or_init(|| revision);
            }
        }
        Ok(())
    }

    fn unsettled(&self) -> Vec<Beginning> {
        let mut open = self.open();
        open.retain(is_open);
        open.iter().filter_map(Weak::upgrade).collect()
    }

    fn open(&self) -> MutexGuard<'_, Vec<Weak<OnceLock<u64>>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_open(beginning: &Weak<OnceLock<u64>>) -> bool {
    beginning.upgrade().is_some_and(|it| it.get().is_none())
}
