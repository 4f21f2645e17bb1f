//! The client protocol. Each frame contains one request or one response.
//!
//! A frame is a version byte followed by postcard. Enums are append-only; a changed type needs a
//! new version. Many requests can be in flight on one stream. Responses arrive in any order and
//! carry the id of their request.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::status::NodeStatus;
use crate::bounded::vec_at_most;
use crate::cause::{Cause, Limit, beyond_the_limit, overload, setting_of};
use crate::command::{
    ANSWER_ITEMS_CEILING, CommandResult, Custom, KeyRange, KeyValue, RangeQuery, RangeResult,
};
use crate::control::{
    Callers, NodeOrder, PreparedRenewal, Reloaded, SEEN_CLIENTS_MAX, SeenClient, TrustChange,
};
use crate::envelope::SessionRef;
use crate::feature::Feature;
use crate::health::{Survey, Vitals};
use crate::history::{Authorship, Changes, HistoryLimits, WatchQuery};
use crate::lease::LeaseInfo;
use crate::limits::LimitError;
use crate::members::{MEMBER_EDITS_CEILING, MemberState};
pub use crate::members::{MEMBERS_CEILING, MemberAddress};
use crate::memory::MemoryStatus;
use crate::past::{FormerPage, FormerQuery, Latest, Reach};
use crate::rights::{Guard, OwnRights, RightsTable};
use crate::settings::NodeSettings;
use crate::wording::counted;
use crate::{DecodeError, codec};

#[cfg(test)]
pub(crate) mod tests;

/// Version of the encoding: the first byte of every frame. Clients up to 0.1.3 send it in
/// `Hello`.
pub const CLIENT_VERSION: u8 = 1;

/// The protocol that nodes and clients announce in `Hello`. An older node closes the stream when it
/// receives a request that it does not know.
pub const CLIENT_PROTOCOL: u16 = Feature::ALL.client;

/// A request with its id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFrame {
    /// An id that the client chooses. It is unique among the requests in flight on this stream.
    pub id: u64,
    /// The request.
    pub body: Request,
}

impl RequestFrame {
    /// Encodes the frame.
    pub fn encode(&self) -> Bytes {
        codec::encode_exactly(CLIENT_VERSION, self)
    }

    /// Appends the encoded frame to a buffer.
    pub fn encode_into(&self, buffer: &mut Vec<u8>) {
        buffer.push(CLIENT_VERSION);
        codec::append(buffer, self);
    }

    /// Decodes a frame.
    ///
    /// # Errors
    /// The bytes are not a request that this program knows.
    pub fn decode(frame: &[u8]) -> Result<RequestFrame, DecodeError> {
        codec::decode(CLIENT_VERSION, frame)
    }
}

/// A response with the id of its request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponseFrame {
    /// The id of the request.
    pub id: u64,
    /// The response.
    pub body: Response,
}

impl ResponseFrame {
    /// The id of a frame that answers no request. A node that holds a large write back for want of
    /// memory sends such frames, so that the client does not take it for dead.
    pub const SIGN_OF_LIFE: u64 = u64::MAX;

    /// Encodes the frame.
    pub fn encode(&self) -> Bytes {
        codec::encode_exactly(CLIENT_VERSION, self)
    }

    /// Appends the encoded frame to a buffer.
    pub fn encode_into(&self, buffer: &mut Vec<u8>) {
        buffer.push(CLIENT_VERSION);
        codec::append(buffer, self);
    }

    /// Decodes a frame.
    ///
    /// # Errors
    /// The bytes are not a response that this program knows.
    pub fn decode(frame: &[u8]) -> Result<ResponseFrame, DecodeError> {
        codec::decode(CLIENT_VERSION, frame)
    }
}

/// How recent the state behind an answer must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Consistency {
    /// The answer includes every write that was acknowledged before the request was sent.
    #[default]
    Linearizable,
    /// The answer shows the present state of the node, which may be stale.
    Local,
}

/// The requests of clients. [`Request::row`] describes each of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Request {
    /// The first request on a stream. Response: [`Response::Hello`].
    Hello {
        /// The newest version that the client knows.
        version: u16,
        /// Name and version of the client program, for the log of the server.
        program: String,
    },
    /// Opens the session with this name, or finds it. Response: [`Response::SessionOpened`].
    OpenSession {
        /// 128 random bits, chosen by the client.
        name: u128,
    },
    /// A write. Response: [`Response::Written`].
    Write {
        /// The session of the write.
        session: SessionRef,
        /// Position of the write in its session, beginning with 1.
        sequence: u64,
        /// The client needs no results below this sequence number any more.
        done_below: u64,
        /// An encoded [`Command`](crate::command::Command).
        command: Bytes,
        /// The [`command_crc`](crate::command::command_crc) of `command`.
        crc: u32,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// A read. Response: [`Response::Range`].
    Read {
        /// How recent the answer must be.
        consistency: Consistency,
        /// What to read.
        query: RangeQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the status of the node. Response: [`Response::Status`].
    Status,
    /// Lists the members of the cluster. Response: [`Response::Members`].
    Members,
    /// Reports whether the cluster accepts writes, as this node sees it. Response:
    /// [`Response::Health`].
    Health,
    /// Takes a snapshot on this node and discards the log before it. Response: [`Response::Done`].
    DiscardLog,
    /// Transfers leadership. Response: [`Response::Done`].
    TransferLeader {
        /// Name of the new leader; `None` for the most suitable node.
        to: Option<String>,
    },
    /// Lists the members with their states, as this node knows them. Response:
    /// [`Response::MemberTable`].
    MemberTable,
    /// Changes the members in one step. Response: [`Response::MembersChanged`], once the change is
    /// in force and committed. A new member is a learner then, and becomes a voter when it has
    /// caught up. A change that is already in force succeeds, so the request may be repeated.
    ChangeMembers {
        /// The changes; at most one for each member.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBER_EDITS_CEILING>")]
        changes: Vec<MemberRequest>,
        /// Only check the change and return its effect.
        dry_run: bool,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Queries a state machine of the user. Response: [`Response::Replied`].
    Ask {
        /// How recent the answer must be.
        consistency: Consistency,
        /// Name and version of the state machine. `command` holds the encoded query.
        question: Custom,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the whole log of this node. Response: [`Response::Scrubbed`]. The node requests
    /// damaged entries from its peers immediately.
    Scrub,
    /// Asks which problems this node sees with other members. Response: [`Response::Concerns`].
    Concerns,
    /// Reads the first of many pages. Response: [`Response::Range`]. If more pages follow, the node
    /// keeps the state for this stream until the last page, or until a minute without a request.
    Scan {
        /// How recent the answer must be.
        consistency: Consistency,
        /// What to read.
        query: RangeQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the next page of the same state. Response: [`Response::Range`].
    ScanOn {
        /// The same query, beginning after the last key of the previous page.
        query: RangeQuery,
    },
    /// Returns the certificate that this node uses. Response: [`Response::Certificate`].
    Certificate,
    /// Replaces the certificate of this node by a renewed one: with the same key and names, signed
    /// by the same authority, and not expiring earlier. Response: [`Response::Done`], once the
    /// certificate is stored and in use. The request may be repeated.
    RenewCertificate {
        /// The new certificate, in PEM.
        certificate: String,
        /// A renewed certificate of the authority, in PEM, if it is to be replaced too. It must
        /// have the same name and key.
        authorities: Option<String>,
    },
    /// Reads the first piece of a backup. Response: [`Response::Backup`]. If more pieces follow,
    /// the node keeps the state for this stream until the last piece, or until a minute without a
    /// request.
    Backup {
        /// How recent the backup must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the next piece of the same backup. Response: [`Response::Backup`].
    BackupOn,
    /// Tells this node at which addresses it may find members. Works without a quorum. Neither
    /// other nodes nor the table of members change. Response: [`Response::Done`].
    FindMembers {
        /// Members and their possible addresses.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        members: Vec<MemberPlace>,
    },
    /// Records of what the asked node did, from its event files. Answer: [`Response::Events`].
    Events {
        /// Number of the last record that the client has.
        after: u64,
        /// Only records from this time on, in microseconds since 1970.
        since_us: u64,
    },
    /// Reads keys as they were at a past revision. Response: [`Response::Past`].
    ReadAt {
        /// The revision.
        revision: u64,
        /// Whether the node must first have every write that was acknowledged before. A local read
        /// may find that the node has not reached the revision.
        consistency: Consistency,
        /// What to read. `count_only` is ignored.
        query: RangeQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Waits for changes. Response: [`Response::Changes`], as soon as there are some, and without
    /// any when the time is over. The client asks again with the position of the response, on this
    /// node or on another one: nodes remember nothing about a watcher between two requests.
    Watch {
        /// The keys, and the first change that the client does not have.
        query: WatchQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Gives a lease its whole time to live again. Only the leader answers it. Response:
    /// [`Response::LeaseKept`].
    KeepLease {
        /// The lease.
        id: u64,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Lists leases in the order of their ids. Response: [`Response::Leases`].
    Leases {
        /// Only leases with a higher id.
        after: u64,
        /// The most leases in the response; 0 for the limit of the server, which always applies.
        limit: u32,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Adds a client to the deny list of this node, which refuses it from then on and closes its
    /// connections. Response: [`Response::Done`], once the list is stored and in use. The request
    /// may be repeated.
    Deny {
        /// The name of the client, or the serial number of its certificate in hexadecimal digits.
        who: String,
    },
    /// Controls this node. Response: [`Response::Reloaded`] to a reload, otherwise
    /// [`Response::Done`].
    Control(NodeOrder),
    /// Adds an authority to those that this node trusts, or removes one. Response:
    /// [`Response::Done`], once the change is stored and in use. The request may be repeated.
    Trust(TrustChange),
    /// Reads the deny list of this node. Response: [`Response::DenyList`].
    DenyList,
    /// Reads how much history the cluster keeps, linearizably. Response:
    /// [`Response::HistoryLimits`].
    HistoryLimits {
        /// How long the node may wait for a quorum.
        timeout_ms: u32,
    },
    /// Asks whether a client has connected to this node since its start. Response:
    /// [`Response::Seen`].
    HasSeen {
        /// The name of the client, or the serial number of its certificate.
        who: String,
    },
    /// Reads to which line this node belongs: the history that began with the bootstrap of the
    /// cluster, or with a recovery. Response: [`Response::Line`].
    Line,
    /// Reads what this node reports in addition to its status. Response: [`Response::Vitals`].
    Vitals,
    /// Makes this node ask all members for their reports. Response: [`Response::Survey`].
    Survey,
    /// Asks what the next certificate of this node should hold. A node that knows this request takes
    /// a [`Request::RenewCertificate`] with other hosts. Response: [`Response::PreparedRenewal`].
    PrepareRenewal {
        /// The node makes a P-256 key. It keeps the key in memory until a certificate for it
        /// arrives, and answers with the same one until then.
        new_key: bool,
    },
    /// Asks whether this node knows of a start of another member. Response: [`Response::Seen`].
    HasMet {
        /// The id of that member.
        member: u64,
    },
    /// As [`Request::ChangeMembers`] with one change, but a follower passes it on to the leader.
    /// Clients of etcd's API follow no redirection.
    RelayMemberChange {
        /// The change.
        change: MemberRequest,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the table of users, roles and denied clients. Response: [`Response::Rights`].
    Rights {
        /// How recent the answer must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Asks what the caller may do. Response: [`Response::OwnRights`].
    OwnRights {
        /// How recent the answer must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// As [`Request::Watch`]. A response with changes is [`Response::AuthoredChanges`].
    WatchAuthors {
        /// The keys, and the first change that the client does not have.
        query: WatchQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Lets the asked node drop all authorities but one, in one step. Response: [`Response::Done`].
    TrustOnly {
        /// The certificate of an authority that the node trusts, in PEM.
        authority: String,
        /// The signature of that authority.
        signature: Bytes,
    },
    /// Undoes [`Request::Deny`] on the node that is asked. Response: [`Response::Done`].
    Allow {
        /// The name of the client, or the serial number of its certificate in any spelling.
        who: String,
    },
    /// Asks which clients have connected to this node since its start. Response:
    /// [`Response::SeenClients`].
    SeenClients,
    /// Asks what takes the memory of this node. Response: [`Response::Memory`].
    Memory,
    /// Reads the part of the table of rights that [`Request::Rights`] leaves out. Response:
    /// [`Response::Guard`].
    Guard {
        /// How recent the answer must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Asks what only this node knows about callers. Response: [`Response::Callers`].
    Callers {
        /// Include the certificates that it has seen.
        lists_seen: bool,
    },
    /// Reads a key with the author of its value. Response: [`Response::Authored`].
    Authored {
        /// How recent the answer must be.
        consistency: Consistency,
        /// One key. Of a range, the first one is read.
        key: KeyRange,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the records of imports from etcd. Response: [`Response::Imports`].
    Imports {
        /// How recent the answer must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Passes all later requests of this stream on to another member, with the rights of the caller.
    /// No other request may be in flight. Response: [`Response::Done`]. The stream ends with the link
    /// between the two nodes.
    Tunnel {
        /// The id of that member.
        member: u64,
    },
    /// Waits for a state machine, for half of the timeout at most. Response: [`Response::Replied`],
    /// whose reply is empty unless both conditions hold.
    AwaitMachine {
        /// Its name.
        machine: String,
        /// The cluster must take commands of this version.
        version: u32,
        /// Its data must have changed at this log index or later.
        changed_from: u64,
        /// How long the client waits, in milliseconds.
        timeout_ms: u32,
    },
    /// Asks for the setting `limits.leases` of this node. Response: [`Response::LeaseLimit`].
    LeaseLimit,
    /// Reads keys, and from the same state their leases. Response: [`Response::PastWithLeases`] for a
    /// past revision, and otherwise [`Response::RangeWithLeases`].
    ReadWithLeases {
        /// The state that is read.
        source: ReadSource,
        /// How recent the answer must be.
        consistency: Consistency,
        /// What to read.
        query: RangeQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Asks for the listeners and limits of this node. Response: [`Response::Settings`].
    Settings,
    /// Asks for [`RightsTable::holds_users`] in the state of this node. Response:
    /// [`Response::HoldsUsers`].
    HoldsUsers,
    /// Says how long the later writes, renewals and reads of this stream wait at a node that cannot
    /// work on them. The node then refuses them, before their own timeout. Response:
    /// [`Response::Done`].
    Patience {
        /// The time from the arrival of a request.
        wait_ms: u32,
        /// The client knows another node, so a follower that is behind refuses reads too.
        can_move: bool,
    },
    /// Asks which links of this node are carried by TCP. Response: [`Response::TcpLinks`].
    TcpLinks,
    /// Asks how far back the history reaches. Response: [`Response::Reach`].
    Reach {
        /// The time whose revision is wanted, in milliseconds since 1970.
        unix_ms: u64,
        /// How recent the answer must be.
        consistency: Consistency,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads what keys held before some revisions, linearizably. Response: [`Response::Former`].
    Former {
        /// The keys and the revisions.
        query: FormerQuery,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
    /// Reads the last change of each key, linearizably. Response: [`Response::Latest`].
    Latest {
        /// Each key, with the lease that the client would give it.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        keys: Vec<(Bytes, u64)>,
        /// How long the client waits for the response.
        timeout_ms: u32,
    },
}

/// The state that a [`Request::ReadWithLeases`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReadSource {
    /// As for [`Request::Read`].
    Present,
    /// As for [`Request::ReadAt`], with this revision.
    Past(u64),
    /// As for [`Request::Scan`].
    FirstPage,
    /// As for [`Request::ScanOn`]. The consistency and the timeout are ignored.
    NextPage,
}

impl Request {
    /// Whether the request may have changed something if it was sent and never answered.
    pub fn changes_something(&self) -> bool {
        self.row().changes_something
    }
}

/// A requested change of one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberRequest {
    /// Adds a new node. It begins as a learner and becomes a voter when it has caught up.
    Add(MemberAddress),
    /// Removes a member for good.
    Remove {
        /// The name of the member.
        name: String,
    },
    /// Makes a learner a voter now. Refused if that is not possible yet.
    Promote {
        /// The name of the member.
        name: String,
    },
    /// Adds a new node that replaces a member. When it has caught up, it becomes a voter, and the
    /// old member is removed in the same step.
    Replace {
        /// The name of the old member.
        old: String,
        /// The new member.
        new: MemberAddress,
    },
    /// Changes the address of a member.
    Update {
        /// The name of the member.
        name: String,
        /// The new address: host and port.
        address: String,
    },
}

/// A possible address of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPlace {
    /// The name of the member.
    pub name: String,
    /// Host and port.
    pub address: String,
}

/// A member, and whether it votes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// Name, id and address.
    pub address: MemberAddress,
    /// The member is a voter; otherwise it is a learner.
    pub voter: bool,
}

/// A member, as the answering node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberLine {
    /// Name, id and address.
    pub address: MemberAddress,
    /// The state of the member.
    pub state: MemberState,
    /// Name of the member that it replaces when it becomes a voter.
    pub replaces: Option<String>,
    /// The answering node is connected to the member, or is the member.
    pub reachable: bool,
}

/// The size of the quorum, and how many voters are available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Quorum {
    /// The number of voters.
    pub voters: u32,
    /// The number of voters that must agree.
    pub quorum: u32,
    /// The number of voters that can take a write, as far as the answering node knows: it reaches
    /// them, and their disks neither are full nor hang.
    pub reachable: u32,
    /// The number of members that do not vote, or not yet.
    pub learners: u32,
}

impl Quorum {
    /// The number of available voters that may fail before writes stop.
    pub fn spare(&self) -> u32 {
        self.reachable.saturating_sub(self.quorum)
    }
}

/// A sentence for users.
impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&counted(self.voters, "voter"))?;
        if self.learners > 0 {
            write!(f, " and {}", counted(self.learners, "learner"))?;
        }
        if self.reachable < self.voters {
            write!(f, ", {} of them available", self.reachable)?;
        }
        write!(
            f,
            "; quorum is {}, {} more may fail",
            self.quorum,
            self.spare()
        )
    }
}

/// The responses of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Response {
    /// To [`Request::Hello`].
    Hello {
        /// The protocol that both sides use.
        version: u16,
        /// The name of the answering node.
        node: String,
        /// The id of the answering node.
        node_id: u64,
        /// The id of the cluster.
        cluster: u32,
        /// The name of the cluster.
        cluster_name: String,
        /// All members, including the answering node.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        members: Vec<MemberAddress>,
        /// Id of the leader, if the node knows it.
        leader: Option<u64>,
    },
    /// To [`Request::OpenSession`].
    SessionOpened {
        /// The id of the session.
        session: u64,
    },
    /// To [`Request::Write`]: the write is committed and applied.
    Written {
        /// The id of the session; 0 without a session.
        session: u64,
        /// The result of the command.
        result: CommandResult,
    },
    /// To [`Request::Read`].
    Range {
        /// The keys, or their count.
        result: RangeResult,
        /// Index of the last entry that the node had applied.
        applied: u64,
        /// The answer may be stale, because the request asked for [`Consistency::Local`].
        local: bool,
    },
    /// To [`Request::Status`].
    Status(Box<NodeStatus>),
    /// To [`Request::Members`].
    Members {
        /// All members.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        members: Vec<Member>,
        /// Id of the leader, if the node knows it.
        leader: Option<u64>,
    },
    /// To [`Request::Health`].
    Health {
        /// The cluster accepts writes.
        healthy: bool,
        /// Why it does not accept writes, or other warnings; one line each.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        reasons: Vec<String>,
    },
    /// The request succeeded.
    Done,
    /// The request was refused, or its outcome is unknown: see [`Refusal::outcome`].
    Refused(Refusal),
    /// To [`Request::MemberTable`].
    MemberTable {
        /// All members.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        members: Vec<MemberLine>,
        /// Id of the leader, if the node knows it.
        leader: Option<u64>,
        /// The present quorum.
        quorum: Quorum,
    },
    /// To [`Request::ChangeMembers`]: the change is in force and committed; with `dry_run`, it is
    /// possible.
    MembersChanged {
        /// The quorum before the change.
        before: Quorum,
        /// The quorum after the whole change, when new learners have become voters.
        after: Quorum,
    },
    /// To [`Request::Ask`].
    Replied {
        /// The reply, encoded by the state machine.
        reply: Bytes,
        /// Index of the last entry that the node had applied.
        applied: u64,
        /// The answer may be stale, because the request asked for [`Consistency::Local`].
        local: bool,
    },
    /// To [`Request::Scrub`].
    Scrubbed(ScrubReport),
    /// To [`Request::Concerns`].
    Concerns {
        /// The problems.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        concerns: Vec<Concern>,
        /// Notes about healthy members, such as the expiry of a certificate.
        #[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")]
        notes: Vec<Concern>,
    },
    /// To [`Request::Certificate`].
    Certificate {
        /// The certificate: X.509 in DER.
        certificate: Bytes,
    },
    /// To [`Request::Backup`] and [`Request::BackupOn`].
    Backup {
        /// The next bytes of the file.
        piece: Bytes,
        /// More pieces follow.
        more: bool,
    },
    /// To [`Request::Events`].
    Events {
        /// JSON lines.
        lines: Bytes,
        /// More follow.
        more: bool,
        /// Number of the last record that was looked at.
        last: u64,
    },
    /// To [`Request::ReadAt`].
    Past {
        /// The keys, in order.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        items: Vec<KeyValue>,
        /// The next page begins after this key. `None` on the last page.
        after: Option<Bytes>,
    },
    /// To [`Request::Watch`].
    Changes(Changes),
    /// To [`Request::KeepLease`].
    LeaseKept {
        /// The time to live that begins anew.
        ttl_ms: u64,
    },
    /// To [`Request::Leases`].
    Leases {
        /// The leases.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        leases: Vec<LeaseInfo>,
        /// More leases follow.
        more: bool,
    },
    /// To [`NodeOrder::Reload`].
    Reloaded(Reloaded),
    /// To [`Request::DenyList`].
    DenyList {
        /// One name or serial number per line.
        lines: String,
    },
    /// To [`Request::HistoryLimits`].
    HistoryLimits(HistoryLimits),
    /// To [`Request::HasSeen`] and [`Request::HasMet`].
    Seen {
        /// The client has connected, or the member has started.
        seen: bool,
    },
    /// To [`Request::Line`].
    Line {
        /// The name of the line; `None` until the node belongs to a founded cluster.
        name: Option<String>,
    },
    /// To [`Request::Vitals`].
    Vitals(Box<Vitals>),
    /// To [`Request::Survey`].
    Survey(Box<Survey>),
    /// To [`Request::PrepareRenewal`].
    PreparedRenewal(PreparedRenewal),
    /// To [`Request::Rights`]. The password hashes are blank.
    Rights(Box<RightsTable>),
    /// To [`Request::OwnRights`].
    OwnRights(Box<OwnRights>),
    /// To [`Request::WatchAuthors`].
    AuthoredChanges {
        /// The changes.
        changes: Changes,
        /// One for each change; `None` if it was made while a member ran an older release.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        authors: Vec<Option<Authorship>>,
    },
    /// To [`Request::SeenClients`].
    SeenClients {
        /// Those that were seen last come first.
        #[serde(deserialize_with = "vec_at_most::<_, _, SEEN_CLIENTS_MAX>")]
        clients: Vec<SeenClient>,
    },
    /// To [`Request::Memory`].
    Memory(Box<MemoryStatus>),
    /// To [`Request::Guard`].
    Guard(Option<Box<Guard>>),
    /// To [`Request::Callers`].
    Callers(Box<Callers>),
    /// To [`Request::Authored`]. `None` if the key does not exist, or its value has no author.
    Authored(Option<Box<(KeyValue, Authorship)>>),
    /// To [`Request::Imports`], the oldest first. `None` if no release can have made one.
    Imports(Option<Vec<crate::etcd::Import>>),
    /// To [`Request::LeaseLimit`].
    LeaseLimit {
        /// The node grants no lease while the cluster has this many.
        leases: u64,
    },
    /// To [`Request::ReadWithLeases`].
    RangeWithLeases {
        /// The keys, or their count.
        result: RangeResult,
        /// Index of the last entry that the node had applied.
        applied: u64,
        /// The answer may be stale, because the request asked for [`Consistency::Local`].
        local: bool,
        /// The lease of each key; 0 for none.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        leases: Vec<u64>,
    },
    /// To [`Request::ReadWithLeases`] of a past revision.
    PastWithLeases {
        /// The keys, in order.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        items: Vec<KeyValue>,
        /// The next page begins after this key. `None` on the last page.
        after: Option<Bytes>,
        /// The lease that each key had then; 0 for none.
        #[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")]
        leases: Vec<u64>,
    },
    /// To [`Request::Settings`].
    Settings(Box<NodeSettings>),
    /// To [`Request::HoldsUsers`].
    HoldsUsers(bool),
    /// To [`Request::TcpLinks`]: the names of the members at their other ends.
    TcpLinks(#[serde(deserialize_with = "vec_at_most::<_, _, MEMBERS_CEILING>")] Vec<String>),
    /// To [`Request::Reach`].
    Reach(Reach),
    /// To [`Request::Former`].
    Former(FormerPage),
    /// To [`Request::Latest`]: the first keys of the request, as many as fit into one answer.
    Latest(#[serde(deserialize_with = "vec_at_most::<_, _, ANSWER_ITEMS_CEILING>")] Vec<Latest>),
}

/// The alarm about lines of one cluster that run at the same time. Each has a name and nodes.
pub fn two_lines(lines: impl IntoIterator<Item = (String, Vec<String>)>) -> String {
    let line = |(name, mut nodes): (String, Vec<String>)| {
        nodes.sort();
        format!("line {name} ({})", nodes.join(", "))
    };
    let mut lines: Vec<String> = lines.into_iter().map(line).collect();
    lines.sort();
    format!(
        "a recovery has split this cluster into {}, each with its own writes; stop all nodes of \
         the line that you give up, then restart the others (docs/guides/split-cluster.md)",
        lines.join(" and ")
    )
}

/// A problem with a member, or a note about it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Concern {
    /// The name of the member.
    pub member: String,
    /// The problem, and how to solve it.
    pub text: String,
}

/// The result of reading a whole log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The number of entries.
    pub entries: u64,
    /// The size of these entries on disk, in bytes.
    pub bytes: u64,
    /// The number of damaged places: entries, and other parts that have a checksum.
    pub damaged: u64,
    /// The index of the first damaged entry.
    pub first_damaged: Option<u64>,
}

/// Whether a refused request may have had an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// This attempt had no effect and never will.
    Definite,
    /// This attempt may have had an effect, or may still have one.
    Unknown,
}

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The node is not the leader.
    #[error(
        "not the leader{}",
        .leader.as_ref().map_or(String::new(), |leader| format!("; the leader is {}", leader.name))
    )]
    NotLeader {
        /// The leader, if the node knows it.
        leader: Option<MemberAddress>,
    },
    /// The cluster has no leader.
    #[error("no leader: {detail}")]
    NoLeader {
        /// What the node knows about the reason.
        detail: String,
    },
    /// Too few voters are reachable.
    #[error(
        "no quorum: {}{detail}",
        if *.reachable == 0 { String::new() } else { format!("{} of {} needed: ", .reachable, .quorum) }
    )]
    NoQuorum {
        /// Reachable voters, including this node; 0 if they were not counted.
        reachable: u32,
        /// Voters that must agree.
        quorum: u32,
        /// Which voters are not reachable, and why.
        detail: String,
    },
    /// A bounded queue is full, or the memory of a member: see [`Refusal::out_of_memory`].
    #[error("{}", overload(what, *.limit))]
    Overloaded {
        /// The name of the [`Limit`]. [`Refusal::cause`] returns it as a type.
        what: String,
        /// The limit.
        limit: u64,
    },
    /// Something is larger than its limit.
    #[error("{}{}", beyond_the_limit(what, *.bytes, *.limit), setting_of(what))]
    TooLarge {
        /// The name of the [`Limit`]. [`Refusal::cause`] returns it as a type.
        what: String,
        /// The size in bytes; for a transaction, the number of its steps.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// The disk of the leader is full.
    #[error("no space left on the disk of the leader")]
    NoSpace,
    /// The principal does not have the right.
    #[error("not authorised: {why}")]
    NotAuthorised {
        /// The missing right.
        why: String,
    },
    /// The request is malformed or contradictory.
    #[error("bad request: {why}")]
    BadRequest {
        /// What is wrong.
        why: String,
    },
    /// The session is unknown or has expired. This attempt was not executed, but an earlier one may
    /// have been.
    #[error("session expired")]
    SessionExpired,
    /// An earlier sequence number of the session is missing. Send the missing writes, then this one
    /// again.
    #[error("an earlier sequence of the session is missing")]
    SequenceGap,
    /// The sequence number belongs to another command.
    #[error("the sequence was used for another command")]
    SequenceReused,
    /// The command does not match the checksum of the client. It is safe to send it again.
    #[error("the command does not match its checksum")]
    CommandCorrupt,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The node does not know this request.
    #[error("not supported by this node")]
    Unsupported,
    /// The command was proposed, but the node does not know whether it was committed.
    #[error("outcome unknown: {why}")]
    OutcomeUnknown {
        /// What happened.
        why: String,
    },
    /// The result of this sequence number is not kept: the client has given it up, or the cluster
    /// needed its room. An earlier attempt may have been executed.
    #[error("the result of this write is not kept any more")]
    SequenceDone,
    /// The change is not possible with the present members.
    #[error("the members were not changed: {why}")]
    MembersRefused {
        /// The reason.
        why: String,
    },
    /// Another change of the members is in progress. Try again later.
    #[error("the members cannot be changed now: {why}")]
    MembersBusy {
        /// The change in progress.
        why: String,
    },
    /// After the change, too few voters would be reachable.
    #[error(
        "the change would lose the quorum: {reachable} of the {} needed afterwards \
         can take a write: {detail}",
        counted(.quorum, "voter")
    )]
    QuorumAtRisk {
        /// Voters of the new configuration that can take a write.
        reachable: u32,
        /// Voters that would have to agree.
        quorum: u32,
        /// Which voters cannot, and why.
        detail: String,
    },
    /// The node does not have the state machine, or only a lower version of it.
    #[error(
        "state machine {machine} of version {version} is needed, the node has {}",
        .known.map_or("none".into(), |known| format!("version {known}"))
    )]
    NoMachine {
        /// The name of the state machine.
        machine: String,
        /// The required version.
        version: u32,
        /// The version that the node has.
        known: Option<u32>,
    },
    /// The revision was dropped from the history, or does not exist yet.
    #[error(
        "revision {asked} {}: the node has revisions {} to {newest}",
        if .asked > .newest { "does not exist yet" } else { "is not kept" },
        if .asked > .newest { std::cmp::min(.oldest, .newest) } else { .oldest }
    )]
    NoSuchRevision {
        /// The requested revision.
        asked: u64,
        /// The oldest revision that can be read.
        oldest: u64,
        /// The newest revision of the node.
        newest: u64,
    },
    /// There is no such lease: it was revoked, or its time is over.
    #[error("there is no lease {id}")]
    NoSuchLease {
        /// The lease.
        id: u64,
    },
    /// Some members run a release that does not know the request.
    #[error("not available until all members are upgraded: {older}")]
    OlderMembers {
        /// The names of these members, as far as the node knows.
        older: String,
    },
}

impl From<LimitError> for Refusal {
    fn from(error: LimitError) -> Refusal {
        match error {
            LimitError::EmptyKey => Refusal::BadRequest {
                why: error.to_string(),
            },
            LimitError::TooLarge { what, size, limit } => Refusal::TooLarge {
                what: what.into(),
                bytes: size,
                limit,
            },
        }
    }
}

impl Refusal {
    /// The refusal of a new session while the table of sessions is full.
    pub fn sessions_full(limit: u64) -> Refusal {
        Limit::Sessions.overloaded(limit)
    }

    /// Whether this is [`Refusal::sessions_full`].
    pub fn is_sessions_full(&self) -> bool {
        self.cause() == Some(Cause::Overloaded(Limit::Sessions))
    }

    /// The refusal of a write that does not fit into a member's memory budget. Clients of all
    /// releases can read it. Trying again soon does not help.
    pub fn out_of_memory(budget_bytes: u64) -> Refusal {
        Limit::Memory.overloaded(budget_bytes)
    }

    /// Whether this is [`Refusal::out_of_memory`].
    pub fn is_out_of_memory(&self) -> bool {
        self.cause() == Some(Cause::Overloaded(Limit::Memory))
    }

    /// Whether the data has reached the memory budget or the quota. Trying again soon does not help.
    pub fn is_store_full(&self) -> bool {
        matches!(
            self.cause(),
            Some(Cause::Overloaded(Limit::Memory | Limit::Quota))
        )
    }

    /// Whether a command was refused because a member does not know its version.
    pub fn is_for_version(&self) -> bool {
        matches!(self, Refusal::OlderMembers { .. }) || self.cause() == Some(Cause::NewerVersion)
    }

    /// Whether this attempt may have had an effect. An operation has failed only if all of its
    /// attempts were definitely refused.
    pub fn outcome(&self) -> Outcome {
        match self {
            Refusal::SessionExpired | Refusal::SequenceDone | Refusal::OutcomeUnknown { .. } => {
                Outcome::Unknown
            }
            Refusal::NotLeader { .. }
            | Refusal::NoLeader { .. }
            | Refusal::NoQuorum { .. }
            | Refusal::Overloaded { .. }
            | Refusal::TooLarge { .. }
            | Refusal::NoSpace
            | Refusal::NotAuthorised { .. }
            | Refusal::BadRequest { .. }
            | Refusal::SequenceGap
            | Refusal::SequenceReused
            | Refusal::CommandCorrupt
            | Refusal::Stopping
            | Refusal::Unsupported
            | Refusal::MembersRefused { .. }
            | Refusal::MembersBusy { .. }
            | Refusal::NoMachine { .. }
            | Refusal::NoSuchRevision { .. }
            | Refusal::NoSuchLease { .. }
            | Refusal::OlderMembers { .. }
            | Refusal::QuorumAtRisk { .. } => Outcome::Definite,
        }
    }
}
