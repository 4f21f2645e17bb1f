//! Commands that read and write keys.

pub(super) mod apply;
pub(super) mod cas;
mod change;
pub(super) mod compact;
mod conditional;
pub(super) mod del;
pub(super) mod edit;
pub(super) mod export;
pub(super) mod from_etcd;
pub(super) mod get;
pub(super) mod history;
pub(super) mod import;
pub(super) mod incr;
pub(super) mod ls;
pub(super) mod past;
mod pipeline;
mod range;
pub(super) mod set;
pub(super) mod txn;
pub(super) mod undo;
pub(super) mod watch;
mod way_back;
