//! Events that the transport reports to the application.

use std::net::SocketAddr;

use bytes::Bytes;

use crate::client::ClientStream;
use crate::handshake::{Hello, Refusal};
use crate::identity::Identity;
use crate::question::Question;
use crate::snapshot_stream::IncomingSnapshot;

/// The class of a message to a peer. Each lane is one ordered stream, and lanes do not wait for
/// each other.
///
/// ```
/// # use raft_net::{Endpoint, Lane, SendError};
/// # fn replicate(endpoint: &Endpoint) -> Result<(), SendError> {
/// endpoint.send(2, Lane::Bulk, vec![vec![0; 1 << 20].into()])?;
/// endpoint.send(2, Lane::Urgent, vec!["heartbeat".into()])?; // It may arrive first.
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Lane {
    /// Heartbeats, votes, and everything else that must not wait behind data.
    Urgent = 1,
    /// Replication.
    Bulk = 2,
}

impl Lane {
    pub(crate) const ALL: [Lane; 2] = [Lane::Urgent, Lane::Bulk];

    /// The first byte of a stream of this lane.
    pub(crate) fn tag(self) -> u8 {
        self as u8
    }

    pub(crate) fn from_tag(tag: u8) -> Option<Lane> {
        Lane::ALL.into_iter().find(|lane| lane.tag() == tag)
    }

    pub(crate) fn position(self) -> usize {
        match self {
            Lane::Urgent => 0,
            Lane::Bulk => 1,
        }
    }

    /// A lane with a larger number is sent first.
    pub(crate) fn priority(self) -> i32 {
        match self {
            Lane::Urgent => 1,
            Lane::Bulk => 0,
        }
    }
}

/// An event of the transport. Events arrive in the order in which they happened.
///
/// Every message of a link comes between its `PeerUp` and the matching `PeerDown`. After the
/// `PeerUp` of a newer link to the same peer, no message of an older one arrives.
///
/// ```
/// use raft_net::NetEvent;
///
/// async fn listen(mut events: tokio::sync::mpsc::Receiver<NetEvent>) {
///     while let Some(event) = events.recv().await {
///         match event {
///             NetEvent::PeerUp { id, .. } => println!("linked to {id}"),
///             NetEvent::Message { from, payload, .. } => println!("{from}: {payload:?}"),
///             other => println!("{other:?}"),
///         }
///     }
/// }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub enum NetEvent {
    /// There is a link to a peer, and messages can be sent.
    PeerUp {
        /// The peer.
        id: u64,
        /// The peer's hello.
        hello: Hello,
    },
    /// A peer cannot be dialled, because its name does not resolve or there is no route. Only changes
    /// are reported.
    AddressProblem {
        /// The peer.
        id: u64,
        /// The address and what is wrong with it; `None` when the problem is over.
        problem: Option<String>,
    },
    /// The link ended. Queued messages are lost.
    PeerDown {
        /// The peer.
        id: u64,
        /// The reason.
        reason: String,
    },
    /// A message from a peer.
    Message {
        /// The peer, by its certificate.
        from: u64,
        /// The boot counter of its hello.
        boot_counter: u64,
        /// The lane on which it arrived.
        lane: Lane,
        /// The message. It shares memory with others that arrived together: copy it if you keep it
        /// for long.
        payload: Bytes,
    },
    /// A peer began to send a snapshot.
    Snapshot(IncomingSnapshot),
    /// A client opened its stream.
    Client(ClientStream),
    /// A node of the cluster asks something. It need not be a peer.
    Question(Question),
    /// A peer refused us.
    RefusedBy {
        /// The peer.
        id: u64,
        /// The reason.
        refusal: Refusal,
    },
    /// A node of another cluster has a certificate of the same CA, and was refused. Only an endpoint
    /// [`with_newcomers`](crate::Credentials::with_newcomers) reports that.
    OtherCluster {
        /// The address of that node.
        remote: SocketAddr,
        /// The node, by its certificate.
        node: Identity,
    },
    /// A node of a release before 0.1.4 has asked a question, and was refused. It need not be a peer.
    TooOld {
        /// The address of that node.
        remote: SocketAddr,
        /// The node, by its certificate.
        node: Identity,
    },
    /// This node refused another side, or the handshake with it failed. For logs.
    Refused {
        /// The address of the other side.
        remote: SocketAddr,
        /// What this node has told the other side, if the handshake came so far.
        refusal: Option<Refusal>,
        /// The reason.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lane_tags_stay_what_they_are_on_the_wire() {
        assert_eq!(Lane::ALL.map(Lane::tag), [1, 2]);
        for tag in 0..=255 {
            assert_eq!(
                Lane::from_tag(tag).map(Lane::tag),
                (1..=2).contains(&tag).then_some(tag)
            );
        }
    }

    /// Events are passed through a channel by value, so a large variant would slow down every
    /// message.
    #[test]
    fn an_event_is_small() {
        assert!(
            size_of::<NetEvent>() <= 256,
            "{} bytes",
            size_of::<NetEvent>()
        );
    }
}
