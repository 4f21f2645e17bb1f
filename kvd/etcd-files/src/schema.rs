//! The buckets of etcd's database, and the encodings of their rows.

#![expect(clippy::big_endian_bytes, reason = "etcd sorts numbers by their bytes")]

use kvd_api::etcd::REVISION_MAX;
use kvd_etcd_proto::{Permission, UserAddOptions};
use prost::Message;

use crate::{Result, damaged, require};

pub(crate) const KEYS: &str = "key";
pub(crate) const META: &str = "meta";
pub(crate) const LEASES: &str = "lease";
pub(crate) const AUTH: &str = "auth";
pub(crate) const USERS: &str = "authUsers";
pub(crate) const ROLES: &str = "authRoles";
pub(crate) const ALARMS: &str = "alarm";
pub(crate) const MEMBERS: &str = "members";
pub(crate) const DATA_BUCKETS: [&str; 6] = [KEYS, META, LEASES, AUTH, USERS, ROLES];
pub(crate) const CLUSTER_BUCKETS: [&str; 4] = [ALARMS, MEMBERS, "members_removed", "cluster"];

pub(crate) const APPLIED: &[u8] = b"consistent_index";
pub(crate) const COMPACTION_FINISHED: &[u8] = b"finishedCompactRev";
pub(crate) const COMPACTION_SCHEDULED: &[u8] = b"scheduledCompactRev";
pub(crate) const STORAGE_VERSION: &[u8] = b"storageVersion";
pub(crate) const AUTH_ENABLED: &[u8] = b"authEnabled";
pub(crate) const AUTH_REVISION: &[u8] = b"authRevision";

/// A snapshot is a database, followed by its SHA-256.
pub(crate) const DIGEST_BYTES: usize = 32;

/// The key of a row in [`KEYS`].
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    pub(crate) revision: u64,
    /// Counts the changes of one revision.
    pub(crate) step: u64,
    pub(crate) is_deletion: bool,
}

#[derive(Message)]
pub(crate) struct Lease {
    #[prost(uint64, tag = 1)]
    pub(crate) id: u64,
    #[prost(uint64, tag = 2)]
    pub(crate) ttl_s: u64,
    /// 0 without a checkpoint.
    #[prost(uint64, tag = 3)]
    pub(crate) left_s: u64,
}

#[derive(Message)]
pub(crate) struct User {
    #[prost(string, tag = 1)]
    pub(crate) name: String,
    #[prost(string, tag = 2)]
    pub(crate) password: String,
    #[prost(string, repeated, tag = 3)]
    pub(crate) roles: Vec<String>,
    #[prost(message, optional, tag = 4)]
    pub(crate) options: Option<UserAddOptions>,
}

#[derive(Message)]
pub(crate) struct Role {
    #[prost(string, tag = 1)]
    pub(crate) name: String,
    #[prost(message, repeated, tag = 2)]
    pub(crate) permissions: Vec<Permission>,
}

impl Position {
    pub(crate) fn first_of(revision: u64) -> Position {
        Position {
            revision,
            ..Position::default()
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Position> {
        require(
            matches!(bytes.get(17..), Some(b"" | b"t")) && bytes[8] == b'_',
            "a revision is invalid",
        )?;
        let revision = number(&bytes[..8])?;
        require(revision <= REVISION_MAX, "a revision is too high")?;
        Ok(Position {
            revision,
            step: number(&bytes[9..17])?,
            is_deletion: bytes.len() > 17,
        })
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let mark: &[u8] = if self.is_deletion { b"t" } else { b"" };
        [
            &self.revision.to_be_bytes()[..],
            b"_",
            &self.step.to_be_bytes(),
            mark,
        ]
        .concat()
    }

    /// The position of the next change, which belongs to `revision`.
    pub(crate) fn next(self, revision: u64) -> Position {
        let step = if revision == self.revision {
            self.step + 1
        } else {
            0
        };
        Position {
            revision,
            step,
            is_deletion: false,
        }
    }
}

pub(crate) fn number(bytes: &[u8]) -> Result<u64> {
    let bytes = bytes
        .try_into()
        .map_err(|_| damaged("a number has not eight bytes"))?;
    Ok(u64::from_be_bytes(bytes))
}

pub(crate) fn number_bytes(number: u64) -> Vec<u8> {
    number.to_be_bytes().into()
}
