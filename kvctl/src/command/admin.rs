//! Commands that create and change clusters, their members and their certificates.

pub(super) mod authorities;
pub(super) mod backup;
pub(super) mod cert;
pub(super) mod context;
pub(super) mod discard_log;
pub(super) mod init;
pub(super) mod leader;
pub(super) mod member;
pub(super) mod node;
pub(super) mod schedule;
