//! Reading the event files of nodes.

use kvd_api::protocol::{Request, Response};

use super::direct::{NodeError, refused};
use super::{Client, NodeReport};
use crate::events::EventsPage;

impl Client {
    /// Reads what a node did: records after number `after` that are not older than `since_us`, in
    /// microseconds since 1970.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn events(
        &self,
        node: &NodeReport,
        after: u64,
        since_us: u64,
    ) -> Result<EventsPage, NodeError> {
        let request = Request::Events { after, since_us };
        let answer = self.ask_node(node, request).await?;
        let Response::Events { lines, more, last } = answer else {
            return Err(refused(answer));
        };
        let lines = lines.into();
        Ok(EventsPage { lines, more, last })
    }
}
