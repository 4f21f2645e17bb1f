//! Work on data directories while no node runs on them: joining, restoring a backup, and going on
//! after a majority is lost.

pub mod join;
pub mod lost_quorum;
pub mod restore;
