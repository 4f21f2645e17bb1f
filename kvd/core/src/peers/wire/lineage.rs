//! Messages about the starts of nodes, sent before and beside consensus. See
//! [`lineage`](crate::peers::lineage).

use serde::{Deserialize, Serialize};

use crate::peers::lineage::{Incarnation, Known, Lacks, Starts};

/// A message about starts. It is sent on both lanes of a link, ahead of all later messages; the
/// number identifies the second copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineageMessage {
    /// Increases with each message of the sending process. Both copies of a message have the same
    /// number.
    pub number: u64,
    /// The content.
    pub body: LineageBody,
}

/// The content of a [`LineageMessage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LineageBody {
    /// The first message on a link. Sent again when the sender has learned something before the
    /// cluster is founded.
    Statement(Statement),
    /// What the sender has learned since its statement.
    News(Known),
    /// The sender has stored the present incarnation of the receiver, and is ready for other
    /// messages.
    Open,
    /// The data directory of the sender may not take part. The sender ends, and gives the reason
    /// for `status` and `health`.
    Refused(Lacks),
    /// A statement with the last index of the sender's log. Version 5, where it replaces
    /// [`LineageBody::Statement`].
    StatementWithLog {
        /// The statement.
        statement: Statement,
        /// The last index of the sender's log.
        last: u64,
    },
    /// Asks a member for its present start. A peer of the caller passes it on. Version 5.
    Call(Call),
    /// The answer to a call, which returns the same way. Version 5.
    Here {
        /// The call.
        call: Call,
        /// The present start of the member that was called.
        start: Incarnation,
    },
}

/// A request for the present start of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Call {
    /// The node that wants to know.
    pub caller: u64,
    /// The member that is called.
    pub member: u64,
    /// Drawn for this call, so that an earlier answer does not count.
    pub nonce: u64,
}

/// The starts of the sender, and what it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// Whether the cluster is founded, as far as the sender knows.
    pub founded: bool,
    /// The starts of the sender.
    pub starts: Starts,
    /// What the sender knows of all members, including the receiver.
    pub known: Known,
}
