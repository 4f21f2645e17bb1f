//! Requests for one particular node. Each has a connection of its own, and is not retried.

use kvd_api::control::{NodeOrder, Reloaded};
use kvd_api::protocol::{Refusal, Request, Response};

use super::dial::{Target, ask, is_socket, reach};
use super::error::Reachability;
use super::{Client, Link, NodeReport, cluster_of};

/// Why a node did not carry out a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The node could not be reached, or did not answer in time.
    #[error("{0}")]
    Unreachable(Reachability),
    /// The release of the node does not know the request.
    #[error("it runs an older release of kvd: upgrade it first")]
    Older,
    /// The node could not do it.
    #[error("{why}")]
    NotTaken {
        /// What is wrong with the request, or with a file of the node.
        why: String,
    },
    /// The node refused the request.
    #[error("{0}")]
    Refused(Refusal),
}

impl Client {
    /// Gives a node an order. Returns the changed configuration keys, which only a reload has.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn control(
        &self,
        node: &NodeReport,
        order: NodeOrder,
    ) -> Result<Reloaded, NodeError> {
        let answer = self.ask_node(node, Request::Control(order)).await?;
        if let Response::Reloaded(changes) = answer {
            return Ok(changes);
        }
        done(answer).map(|()| Reloaded::default())
    }

    /// Whether a node knows of a start of the member with this id.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn has_met(&self, node: &NodeReport, member: u64) -> Result<bool, NodeError> {
        let answer = self.ask_node(node, Request::HasMet { member }).await?;
        let Response::Seen { seen } = answer else {
            return Err(refused(answer));
        };
        Ok(seen)
    }

    /// Sends a request, unless the node is too old to know it.
    pub(super) async fn ask_node(
        &self,
        node: &NodeReport,
        request: Request,
    ) -> Result<Response, NodeError> {
        let talk = async {
            let mut link = self.link_to(node).await.map_err(NodeError::Unreachable)?;
            if link.protocol < request.row().protocol {
                link.close().await;
                return Err(NodeError::Older);
            }
            let answer = ask(&mut link, request).await;
            link.close().await;
            answer.map_err(NodeError::Unreachable)
        };
        let answer = tokio::time::timeout(self.options.timeout, talk).await;
        answer.unwrap_or(Err(NodeError::Unreachable(Reachability::TimedOut)))
    }

    /// Connects through the node's admin socket if that is an endpoint, because such a client may
    /// have no certificate. Otherwise it connects to the node's address.
    async fn link_to(&self, node: &NodeReport) -> Result<Link, Reachability> {
        let cluster = cluster_of(&self.options);
        for socket in self.options.endpoints.iter().filter(|it| is_socket(it)) {
            let target = Target {
                address: socket.clone(),
                node: None,
            };
            if let Ok((link, greeting)) = reach(&*self.dial, target, cluster).await {
                if Some(greeting.node_id) == node.id {
                    return Ok(link);
                }
                link.close().await;
            }
        }
        Ok(reach(&*self.dial, node.target(), cluster).await?.0)
    }
}

pub(super) fn done(response: Response) -> Result<(), NodeError> {
    if response == Response::Done {
        Ok(())
    } else {
        Err(refused(response))
    }
}

pub(super) fn refused(response: Response) -> NodeError {
    // Any other response violates the protocol.
    let Response::Refused(refusal) = response else {
        return NodeError::Refused(Refusal::Unsupported);
    };
    let Refusal::BadRequest { why } = refusal else {
        return NodeError::Refused(refusal);
    };
    NodeError::NotTaken { why }
}
