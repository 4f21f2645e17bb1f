//! The client of a node in the same process. It reaches other members through that node.

use std::sync::Arc;
use std::time::Duration;

use super::detour::tunnel;
use super::dial::{EMBEDDED, reach};
use super::{Client, ClientOptions, Dial, Link, Pending, Reachability, Seeds, Target};

/// A transport to all members, over one that leads to a single node.
struct Through(Arc<dyn Dial>);

impl Client {
    /// A client that stays with the one node to which `node` connects. See `kvd::Node::client`.
    #[doc(hidden)]
    #[must_use]
    pub fn embedded(node: Arc<dyn Dial>, timeout: Duration) -> Client {
        let options = ClientOptions {
            endpoints: vec![EMBEDDED.to_owned()],
            timeout,
            pinned: true,
            retry_overloaded: true,
            ..ClientOptions::default()
        };
        Client::over(Arc::new(Through(node)), options, Seeds::default())
    }

    /// The client for a request that no node forwards to the leader. An embedded client must not go
    /// there itself, because its local reads are meant for its own node.
    pub(super) fn for_leader(&self) -> Client {
        if !self.options.is_embedded() || self.engine.is_closed() {
            return self.clone();
        }
        let options = ClientOptions {
            pinned: false,
            ..(*self.options).clone()
        };
        Client::over(self.dial.clone(), options, Seeds::default())
    }
}

impl ClientOptions {
    pub(super) fn is_embedded(&self) -> bool {
        self.endpoints == [EMBEDDED]
    }
}

impl Dial for Through {
    fn dial(&self, target: Target) -> Pending<Result<Link, Reachability>> {
        if target.address == EMBEDDED {
            return self.0.dial(target);
        }
        let node = self.0.clone();
        Box::pin(async move {
            let (link, greeting) = reach(&*node, target.clone(), None).await?;
            let member = greeting.members.iter().find(|it| {
                it.address == target.address
                    && target.node.as_ref().is_none_or(|name| *name == it.name)
            });
            let member = member.ok_or(Reachability::NotAsked)?.id;
            tunnel(link, greeting, member).await
        })
    }

    fn refused(&self, target: Target) -> Pending<()> {
        self.0.refused(target)
    }
}
