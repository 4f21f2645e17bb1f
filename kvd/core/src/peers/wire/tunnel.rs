//! The stream of a client, on the link between the node that it has reached and the one that it wants.

use bytes::Bytes;
use kvd_api::auth::Principal;
use serde::{Deserialize, Serialize};

/// What happens in one tunnel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TunnelStep {
    /// Opens it for a client, as the sender has authenticated it.
    Open(Principal),
    /// The client may not come in, for this reason.
    Denied(String),
    /// The answer to `Open` and to each `Piece`: the next piece may come.
    Ready,
    /// The next bytes of the stream.
    Piece(Bytes),
    /// Ends both directions.
    End,
}
