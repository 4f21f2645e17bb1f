//! What `import --from-etcd` prints.

use schemars::JsonSchema;
use serde::Serialize;

/// An etcd was copied. With `--follow` this is the last object.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ImportedFromEtcd {
    /// How many keys were copied.
    pub(crate) keys: u64,
    /// The size of these keys and their values.
    pub(crate) bytes: u64,
    /// How many puts and deletes `--follow` applied after the copy.
    pub(crate) changes: u64,
    /// How many leases of etcd the cluster has at the end.
    pub(crate) leases: u64,
    /// How many copied keys were deleted again, because their leases had expired or were revoked
    /// in etcd.
    pub(crate) expired: u64,
    /// How many keys that etcd did not have were left in the cluster.
    pub(crate) kept: u64,
    /// How many such keys `--prune` deleted.
    pub(crate) pruned: u64,
    /// The revision of etcd whose keys the cluster has.
    pub(crate) revision: u64,
    /// The newest revision of etcd at the end. If it is above `revision`, etcd was still in use.
    pub(crate) etcd_revision: u64,
    /// The revision of the cluster at the end. It is above `etcd_revision`.
    pub(crate) kvd_revision: u64,
    /// How long the import took.
    pub(crate) seconds: f64,
}

/// What `--from-etcd --dry-run` found.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WouldImportFromEtcd {
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The revision of etcd that was read.
    pub(crate) revision: u64,
    /// How many keys would be copied.
    pub(crate) keys: u64,
    /// How many keys that etcd does not have would be left in the cluster.
    pub(crate) kept: u64,
    /// How many such keys `--prune` would delete.
    pub(crate) pruned: u64,
    /// How many keys with a newer state in the cluster `--overwrite` would set back.
    pub(crate) overwritten: u64,
}

/// How far `--follow` is behind etcd. It is printed when it changes, about once a second at most.
#[derive(Clone, Copy, PartialEq, Serialize, JsonSchema)]
pub(crate) struct EtcdLag {
    /// The revision of etcd whose keys the cluster has.
    pub(crate) revision: u64,
    /// The newest revision of etcd.
    pub(crate) etcd_revision: u64,
    /// The difference of these two.
    pub(crate) lag_revisions: u64,
    /// For how long the oldest missing revision has been known; 0 if none is missing.
    pub(crate) lag_seconds: f64,
}
