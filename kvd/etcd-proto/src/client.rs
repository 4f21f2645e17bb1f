//! A gRPC client for any server of the API. It repeats nothing.

mod unary;

use std::future::poll_fn;

use futures_core::Stream;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::{Grpc, GrpcService};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::Method;

/// The library of the channels, statuses and streams.
pub use tonic;

/// Makes calls over one channel. Clones share it.
#[derive(Debug, Clone)]
pub struct Client {
    channel: Channel,
    metadata: MetadataMap,
}

impl Client {
    /// A client that takes answers of any size.
    pub fn new(channel: Channel) -> Client {
        Client {
            channel,
            metadata: MetadataMap::new(),
        }
    }

    /// Adds metadata to every call, such as `token` or `hasleader`.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: AsciiMetadataValue) -> Client {
        self.metadata.insert(name, value);
        self
    }

    /// Makes a call with one request and one answer.
    ///
    /// # Errors
    /// The status with which the call ended.
    pub async fn call<A>(
        &self,
        method: Method,
        request: impl Message + 'static,
    ) -> Result<A, Status>
    where
        A: Message + Default + 'static,
    {
        let mut request = unary::request(method, &request)?;
        request
            .headers_mut()
            .extend(self.metadata.clone().into_headers());
        let response = self.ready().await?.call(request);
        let response = response
            .await
            .map_err(|error| Status::from_error(error.into()))?;
        unary::answer(response).await
    }

    /// Makes a call with a stream of requests and a stream of answers. Either may have one element.
    ///
    /// # Errors
    /// The status with which the call ended before its first answer.
    pub async fn stream<A>(
        &self,
        method: Method,
        requests: impl Stream<Item: Message + 'static> + Send + 'static,
    ) -> Result<Streaming<A>, Status>
    where
        A: Message + Default + 'static,
    {
        let mut request = Request::new(requests);
        *request.metadata_mut() = self.metadata.clone();
        let mut grpc = Grpc::new(self.ready().await?).max_decoding_message_size(usize::MAX);
        let path = PathAndQuery::from_static(method.path());
        let answers = grpc.streaming(request, path, ProstCodec::default()).await?;
        Ok(answers.into_inner())
    }

    /// The channel, with room for one call.
    async fn ready(&self) -> Result<Channel, Status> {
        let mut channel = self.channel.clone();
        let ready = poll_fn(|context| channel.poll_ready(context)).await;
        ready.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(channel)
    }
}
