//! The settings of a node that should be alike on all members.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// What a node tells of its configuration, as it is in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSettings {
    /// Where the HTTP endpoint listens, if the node has one.
    pub http: Option<SocketAddr>,
    /// Where the etcd API listens, if the node serves it.
    pub etcd: Option<SocketAddr>,
    /// `limits.key_bytes`.
    pub key_bytes: u64,
    /// `limits.value_bytes`.
    pub value_bytes: u64,
    /// `limits.request_bytes`.
    pub request_bytes: u64,
    /// `limits.txn_ops`.
    pub txn_ops: u64,
}

impl NodeSettings {
    /// The limits by their keys in `[limits]`. The leader checks each write against its own, so if
    /// they differ, an election decides which writes the cluster takes.
    pub fn limits(&self) -> [(&'static str, u64); 4] {
        [
            ("key_bytes", self.key_bytes),
            ("value_bytes", self.value_bytes),
            ("request_bytes", self.request_bytes),
            ("txn_ops", self.txn_ops),
        ]
    }
}
