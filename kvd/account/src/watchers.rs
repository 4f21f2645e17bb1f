//! The number of watchers, through all APIs.

use std::sync::Arc;

use kvd_api::auth::PrincipalRef;
use kvd_api::cause::Limit;
use kvd_api::protocol::Refusal;
use kvd_api::quota::Claim;

use crate::Account;

/// Counts as a watcher of the node, and of its user, until it is dropped.
#[derive(Debug)]
pub struct WatcherSlot {
    _counted: Arc<()>,
    _claim: Claim,
}

impl Account {
    /// Counts one more watcher.
    ///
    /// # Errors
    /// The node has `limit` watchers, or the user has its quota.
    pub fn add_watcher(&self, who: PrincipalRef<'_>, limit: usize) -> Result<WatcherSlot, Refusal> {
        let mut quotas = self.watcher_quotas.lock();
        let free = limit.saturating_sub(Arc::strong_count(&self.watchers) - 1);
        if free == 0 {
            return Err(Limit::Watchers.overloaded(limit as u64));
        }
        let claim = quotas.take(who, free, limit);
        Ok(WatcherSlot {
            _claim: claim.map_err(|held| Limit::Watchers.overloaded_by(who.user(), held))?,
            _counted: self.watchers.clone(),
        })
    }
}
