//! Asks how far back the history reaches, and what an undo needs to know.

use bytes::Bytes;
use kvd_api::command::ANSWER_ITEMS_CEILING;
use kvd_api::past::{FormerPage, FormerQuery, LATEST_KEY_BYTES_MAX, Latest, Reach};
use kvd_api::protocol::{Consistency, Request, Response};

use super::requests::Call;
use super::{Client, ClientError, unexpected};

#[doc(hidden)]
impl Client {
    /// How far back the history reaches, with the revision of a time in milliseconds since 1970.
    pub async fn reach(
        &self,
        unix_ms: u64,
        consistency: Consistency,
    ) -> Result<Reach, ClientError> {
        let request = Request::Reach {
            unix_ms,
            consistency,
            timeout_ms: self.node_timeout_ms(),
        };
        let Response::Reach(reach) = self.request(Call::Other(request)).await? else {
            return Err(unexpected());
        };
        Ok(reach)
    }

    /// One page of the changes of some revisions.
    pub async fn former(&self, query: FormerQuery) -> Result<FormerPage, ClientError> {
        let timeout_ms = self.node_timeout_ms();
        let request = Request::Former { query, timeout_ms };
        let Response::Former(page) = self.request(Call::Other(request)).await? else {
            return Err(unexpected());
        };
        Ok(page)
    }

    /// The last change of each key. A key comes with the lease that the caller would give it. The answers
    /// may be from different states.
    pub async fn latest(&self, keys: &[(Bytes, u64)]) -> Result<Vec<Latest>, ClientError> {
        let mut all = Vec::with_capacity(keys.len());
        while all.len() < keys.len() {
            let mut bytes = 0;
            let next = keys[all.len()..].iter().take(ANSWER_ITEMS_CEILING);
            let fitting = next.take_while(|(key, _)| {
                bytes += key.len();
                bytes <= LATEST_KEY_BYTES_MAX
            });
            let request = Request::Latest {
                keys: fitting.cloned().collect(),
                timeout_ms: self.node_timeout_ms(),
            };
            match self.request(Call::Other(request)).await? {
                Response::Latest(page) if !page.is_empty() => all.extend(page),
                _ => return Err(unexpected()),
            }
        }
        Ok(all)
    }
}
