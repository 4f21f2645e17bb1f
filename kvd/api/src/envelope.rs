//! The command envelope: the payload of a log entry that carries a command.
//!
//! Layout: a version byte, the head in postcard, then the command. The command is stored as the
//! client encoded it, up to the end of the payload, and every replica checks the CRC that the
//! client computed.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::auth::PrincipalRef;
use super::codec::{self, DecodeError};

#[cfg(test)]
mod tests;

/// Version of the encoding of a [`CommandEnvelope`].
pub const ENVELOPE_VERSION: u8 = 1;

/// The session in which a command is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SessionRef {
    /// The session with this id: the index of the log entry that registered it. An unknown session
    /// has expired.
    Id(u64),
    /// The session with this name, which the client chose. The session is registered if it does not
    /// exist. The first write therefore also registers the session, and repeating it is safe.
    Named(u128),
    /// No session. The command is applied each time it appears in the log. For maintenance by the
    /// cluster itself.
    None,
}

/// A command with the context in which replicas apply it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommandEnvelope<'a> {
    /// The principal on whose behalf the command runs. Replicas check its rights when they apply
    /// the entry.
    pub principal: PrincipalRef<'a>,
    /// The session of the command.
    pub session: SessionRef,
    /// Position of the command in its session, beginning with 1. It is 0 without a session and for
    /// a keep-alive.
    pub sequence: u64,
    /// The client needs no results below this sequence number any more: it has received them or
    /// given them up.
    pub done_below: u64,
    /// Log time in milliseconds, set by the leader. It never decreases during one leadership.
    pub log_time_ms: u64,
    /// The checksum of `command` that the client computed.
    pub command_crc: u32,
    /// The command as the client encoded it.
    pub command: &'a [u8],
}

/// The envelope without the command. It is encoded separately so that the command can follow
/// without a length.
#[derive(Serialize, Deserialize)]
struct Head<'a> {
    #[serde(borrow)]
    principal: PrincipalRef<'a>,
    session: SessionRef,
    sequence: u64,
    done_below: u64,
    log_time_ms: u64,
    command_crc: u32,
}

/// The size of the head without the name: the role, the session reference (up to 20 bytes), three
/// 64-bit numbers and a 32-bit number.
const HEAD_BYTES_TYPICAL: usize = 64;

impl<'a> CommandEnvelope<'a> {
    /// Encodes the payload of the log entry.
    pub fn encode(&self) -> Bytes {
        let mut payload = Vec::with_capacity(self.typical_bytes());
        self.encode_into(&mut payload);
        payload.into()
    }

    /// The size of the payload, or a little more. It suits as the capacity of a buffer.
    pub fn typical_bytes(&self) -> usize {
        HEAD_BYTES_TYPICAL + self.principal.name.len() + self.command.len()
    }

    /// Appends the payload of the log entry to a buffer.
    pub fn encode_into(&self, buffer: &mut Vec<u8>) {
        let head = Head {
            principal: self.principal,
            session: self.session,
            sequence: self.sequence,
            done_below: self.done_below,
            log_time_ms: self.log_time_ms,
            command_crc: self.command_crc,
        };
        buffer.push(ENVELOPE_VERSION);
        codec::append(buffer, &head);
        buffer.extend_from_slice(self.command);
    }

    /// Decodes the output of [`CommandEnvelope::encode`] without copying. The command itself is not
    /// checked.
    ///
    /// # Errors
    /// The bytes are not an envelope that this program knows.
    pub fn decode(payload: &'a [u8]) -> Result<CommandEnvelope<'a>, DecodeError> {
        let (head, command) = codec::decode_prefix::<Head<'a>>(ENVELOPE_VERSION, payload)?;
        Ok(CommandEnvelope {
            principal: head.principal,
            session: head.session,
            sequence: head.sequence,
            done_below: head.done_below,
            log_time_ms: head.log_time_ms,
            command_crc: head.command_crc,
            command,
        })
    }
}
