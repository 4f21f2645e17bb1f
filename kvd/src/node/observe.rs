//! What a node tells about itself: records, metrics, and names in its log.

pub(crate) mod events;
pub(crate) mod metrics;
pub(crate) mod names;
pub(crate) mod observer;
pub(crate) mod process;
pub(crate) mod recent;
pub(crate) mod recorder;
pub(crate) mod tally;
