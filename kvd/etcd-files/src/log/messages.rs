//! The messages in etcd's log and `.snap` files, with the fields that a scan needs.

use bytes::Bytes;
use kvd_etcd_proto::{AlarmAction, AlarmRequest};
use prost::Message;

#[derive(Message)]
pub(crate) struct Record {
    #[prost(uint64, tag = 1)]
    pub(crate) kind: u64,
    #[prost(uint32, tag = 2)]
    pub(crate) crc: u32,
    #[prost(bytes = "bytes", tag = 3)]
    pub(crate) data: Bytes,
}

#[derive(Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = 1)]
    pub(crate) kind: u64,
    #[prost(uint64, tag = 3)]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", tag = 4)]
    pub(crate) data: Bytes,
}

/// Stands for all entries up to an index.
#[derive(Message)]
pub(crate) struct Mark {
    #[prost(uint64, tag = 1)]
    pub(crate) index: u64,
}

#[derive(Message)]
pub(crate) struct MemberChange {
    #[prost(uint64, tag = 2)]
    pub(crate) kind: u64,
    #[prost(uint64, tag = 3)]
    pub(crate) id: u64,
    /// The member, as JSON.
    #[prost(bytes = "bytes", tag = 4)]
    pub(crate) member: Bytes,
}

#[derive(Message)]
pub(crate) struct Ids {
    #[prost(uint64, tag = 1)]
    pub(crate) member: u64,
}

/// A request of version 3 has a header. One of version 2 has a method and a path.
#[derive(Message)]
pub(crate) struct Request {
    #[prost(bytes = "bytes", tag = 2)]
    pub(crate) method: Bytes,
    #[prost(bytes = "bytes", tag = 3)]
    pub(crate) path: Bytes,
    #[prost(message, optional, tag = 100)]
    pub(crate) header: Option<()>,
}

/// The requests of version 3 that may leave the data as it is.
#[derive(Message)]
pub(crate) struct Inquiry {
    #[prost(message, optional, tag = 10)]
    pub(crate) alarm: Option<AlarmRequest>,
    #[prost(message, optional, tag = 1012)]
    pub(crate) login: Option<()>,
}

#[derive(Message)]
pub(crate) struct SnapFile {
    #[prost(uint32, tag = 1)]
    pub(crate) crc: u32,
    #[prost(bytes = "bytes", tag = 2)]
    pub(crate) data: Bytes,
}

#[derive(Message)]
pub(crate) struct Snapshot {
    /// The store of version 2, as JSON.
    #[prost(bytes = "bytes", tag = 1)]
    pub(crate) data: Bytes,
    #[prost(message, optional, tag = 2)]
    pub(crate) head: Option<Head>,
}

#[derive(Message)]
pub(crate) struct Head {
    #[prost(message, optional, tag = 1)]
    pub(crate) members: Option<Members>,
    #[prost(uint64, tag = 2)]
    pub(crate) index: u64,
}

#[derive(Message)]
pub(crate) struct Members {
    #[prost(uint64, repeated, tag = 1)]
    pub(crate) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = 2)]
    pub(crate) learners: Vec<u64>,
}

impl Record {
    pub(crate) const IDS: u64 = 1;
    pub(crate) const ENTRY: u64 = 2;
    pub(crate) const VOTE: u64 = 3;
    pub(crate) const CRC: u64 = 4;
    pub(crate) const SNAPSHOT: u64 = 5;
}

impl Entry {
    pub(crate) const REQUEST: u64 = 0;
    pub(crate) const MEMBER_CHANGE: u64 = 1;
}

impl MemberChange {
    pub(crate) const REMOVE: u64 = 1;
    pub(crate) const UPDATE: u64 = 2;
}

impl Request {
    /// Keys of users lie below `/1`, and etcd's own below `/0`.
    pub(super) fn writes_v2_key(&self) -> bool {
        matches!(&self.method[..], b"PUT" | b"POST") && self.path.starts_with(b"/1")
    }

    pub(super) fn is_v2(&self) -> bool {
        self.header.is_none() && !self.method.is_empty()
    }
}

impl Inquiry {
    /// `etcdctl endpoint health` lists the alarms.
    pub(super) fn only_reads(&self) -> bool {
        self.login.is_some()
            || self
                .alarm
                .as_ref()
                .is_some_and(|it| it.action == AlarmAction::Get as i32)
    }
}
