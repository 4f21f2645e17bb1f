//! Reads keys together with their leases.
//!
//! Each read returns a list with the lease of each key, which is 0 for a key without one. Nodes up to
//! release 0.1.4 do not tell leases. They are asked for the keys alone, and the list is `None`.

use bytes::Bytes;
use kvd_api::command::{KeyValue, RangeQuery};
use kvd_api::protocol::{Consistency, ReadSource, Response};

use super::requests::Call;
use super::{Client, ClientError, ReadAnswer, read_answer, unexpected};

impl Client {
    /// As [`Client::read`], with the leases of the keys.
    #[doc(hidden)]
    pub async fn read_with_leases(
        &self,
        query: RangeQuery,
        consistency: Consistency,
    ) -> Result<(ReadAnswer, Option<Vec<u64>>), ClientError> {
        match self
            .ask_with_leases(ReadSource::Present, &query, consistency)
            .await?
        {
            Some(response) => page_of(response),
            None => Ok((self.read(query, consistency).await?, None)),
        }
    }

    /// As [`Client::read_at`], with the leases that the keys had then.
    #[doc(hidden)]
    pub async fn read_at_with_leases(
        &self,
        revision: u64,
        query: RangeQuery,
        consistency: Consistency,
    ) -> Result<((Vec<KeyValue>, Option<Bytes>), Option<Vec<u64>>), ClientError> {
        match self
            .ask_with_leases(ReadSource::Past(revision), &query, consistency)
            .await?
        {
            Some(Response::PastWithLeases {
                items,
                after,
                leases,
            }) => Ok(((items, after), Some(leases))),
            Some(_) => Err(unexpected()),
            None => Ok((self.read_at(revision, query, consistency).await?, None)),
        }
    }

    /// `None` if the node does not know the request.
    async fn ask_with_leases(
        &self,
        source: ReadSource,
        query: &RangeQuery,
        consistency: Consistency,
    ) -> Result<Option<Response>, ClientError> {
        let query = query.clone();
        match self
            .request(Call::ReadWithLeases {
                source,
                consistency,
                query,
            })
            .await
        {
            Err(ClientError::Refused(refusal)) if refusal.is_for_version() => Ok(None),
            answer => answer.map(Some),
        }
    }
}

/// The keys in the answer to a read of the present state, and their leases if it has them.
pub(super) fn page_of(response: Response) -> Result<(ReadAnswer, Option<Vec<u64>>), ClientError> {
    match response {
        Response::RangeWithLeases {
            result,
            applied,
            local,
            leases,
        } => Ok((
            ReadAnswer {
                result,
                applied,
                local,
            },
            Some(leases),
        )),
        _ => Ok((read_answer(response)?, None)),
    }
}
