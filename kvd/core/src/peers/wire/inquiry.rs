//! What a newcomer asks any node, and the reply. Both travel as a question of `raft-net`.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd_api::protocol::MemberAddress;
use kvd_api::{DecodeError, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Version of the encoding.
const INQUIRY_VERSION: u8 = 1;
/// Version of a reply that is followed by a granted id. No other reply has it.
const GRANT_VERSION: u8 = 2;

/// The question of a newcomer. Without an application it changes nothing.
pub type Inquiry = Option<Application>;

/// Asks the leader for a place among the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Application {
    /// The cluster that is meant.
    pub cluster: u32,
    /// The newcomer.
    pub member: MemberAddress,
    /// The member of that name whose address the newcomer has.
    pub replaces: Option<u64>,
}

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// Its setting `cluster.name`.
    pub cluster_name: String,
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: u64,
    /// How far it has come.
    pub stage: Stage,
}

/// How far a node has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It is a newcomer that may found a cluster.
    Empty {
        /// The names and addresses of the founders, by its settings.
        listed: BTreeMap<String, String>,
        /// Describes the backup that it would start from, or why it cannot read that.
        backup: Option<Result<String, String>>,
        /// The cluster of its draft.
        draft: Option<u32>,
        /// The founding that it offers.
        plan: Option<Plan>,
    },
    /// It is a newcomer that knows of a cluster.
    Waiting,
    /// It runs on a draft for this cluster.
    Starting(u32),
    /// It has data.
    Member(Membership),
}

/// A cluster that is about to be founded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Its id.
    pub cluster: u32,
    /// Its founders.
    pub members: Vec<MemberAddress>,
    /// Describes the backup that it starts from.
    pub backup: Option<String>,
    /// The time of the plan, which is the first revision after a backup.
    pub unix_us: u64,
}

/// A cluster, as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Its id.
    pub cluster: u32,
    /// Its members.
    pub members: Vec<MemberAddress>,
    /// The speaker, and the members to which it has a link.
    pub running: Vec<u64>,
    /// Whether the speaker leads.
    pub is_leader: bool,
    /// Why the leader has not followed the application.
    pub refusal: Option<String>,
    /// The index of the last change of rights, and the clients that are denied.
    pub revoked: (u64, Vec<String>),
}

/// Encodes an [`Inquiry`] or a [`Reply`].
pub fn encode(message: &impl Serialize) -> Bytes {
    codec::encode(INQUIRY_VERSION, message).into()
}

/// Decodes an [`Inquiry`] or a [`Reply`].
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    codec::decode(INQUIRY_VERSION, bytes)
}

/// Encodes a reply. `granted` is the id of a member that the cluster has bound to the asker.
pub fn encode_reply(reply: &Reply, granted: Option<u64>) -> Bytes {
    match granted {
        Some(id) => codec::encode(GRANT_VERSION, &(reply, id)).into(),
        None => encode(reply),
    }
}

/// Decodes what [`encode_reply`] has made.
pub fn decode_reply(bytes: &[u8]) -> Result<(Reply, Option<u64>), DecodeError> {
    if bytes.first() == Some(&INQUIRY_VERSION) {
        return Ok((decode(bytes)?, None));
    }
    let (reply, id) = codec::decode(GRANT_VERSION, bytes)?;
    Ok((reply, Some(id)))
}
