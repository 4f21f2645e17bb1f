//! Checks that the log of a node does not exceed its size limit.

use raft_core::NodeId;

use super::{Logs, NodeEvent, Watcher};

/// Compares each reported size with the limit.
#[derive(Clone, Debug, Default)]
pub struct Bounds;

impl Watcher for Bounds {
    const RULE: &'static str = "bounds";

    fn observe(&mut self, _: NodeId, event: &NodeEvent<'_>, _: &Logs) -> Result<(), String> {
        if let NodeEvent::LogBytes(bytes, limit) = event
            && bytes > limit
        {
            return Err(format!("the log takes {bytes} bytes, the limit is {limit}"));
        }
        Ok(())
    }
}
