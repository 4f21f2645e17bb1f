//! How many bytes of requests a client may send ahead with HTTP/2.

use crate::node::Node;

/// The window of one call. A client may use the smaller one before it has heard of another.
const CALL_BYTES_MIN: u32 = 64 << 10;
const CALL_BYTES_MAX: u32 = 512 << 10;

/// The window of a connection, with and without a certificate. The larger one lets a hundred writes
/// wait for memory on a small node.
const KNOWN_CONNECTION_BYTES: u32 = 8 << 20;
const OTHER_CONNECTION_BYTES: u32 = 4 << 20;

/// The part of a connection's window that stays free for the calls that are read.
const FREE_BYTES: u32 = 1 << 20;

/// The windows of one connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Windows {
    pub(crate) call_bytes: u32,
    pub(crate) connection_bytes: u32,
}

impl Windows {
    /// `is_known`: the caller needs no token.
    pub(crate) fn new(node: &dyn Node, is_known: bool) -> Windows {
        let wanted = node.window_bytes_max();
        Windows {
            call_bytes: wanted.clamp(CALL_BYTES_MIN, CALL_BYTES_MAX),
            connection_bytes: if is_known {
                KNOWN_CONNECTION_BYTES
            } else {
                OTHER_CONNECTION_BYTES
            },
        }
    }

    /// The bytes that calls may leave unread without stopping the others.
    pub(super) fn held_up_bytes_max(self) -> usize {
        (self.connection_bytes - FREE_BYTES) as usize
    }
}
