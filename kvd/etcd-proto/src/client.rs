//! A gRPC client for any server of the API. It repeats nothing.

use futures_core::Stream;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::Method;

/// The library of the channels, statuses and streams.
pub use tonic;

/// Makes calls over one channel. Clones share it.
#[derive(Debug, Clone)]
pub struct Client {
    grpc: Grpc<Channel>,
    metadata: Vec<(&'static str, AsciiMetadataValue)>,
}

impl Client {
    /// A client that takes answers of any size.
    pub fn new(channel: Channel) -> Client {
        Client {
            grpc: Grpc::new(channel).max_decoding_message_size(usize::MAX),
            metadata: Vec::new(),
        }
    }

    /// Adds metadata to every call, such as `token` or `hasleader`.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: AsciiMetadataValue) -> Client {
        self.metadata.push((name, value));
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
        let (mut grpc, request, path) = self.prepare(method, request).await?;
        let answer = grpc.unary(request, path, ProstCodec::default()).await?;
        Ok(answer.into_inner())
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
        let (mut grpc, request, path) = self.prepare(method, requests).await?;
        let answers = grpc.streaming(request, path, ProstCodec::default()).await?;
        Ok(answers.into_inner())
    }

    async fn prepare<T>(
        &self,
        method: Method,
        body: T,
    ) -> Result<(Grpc<Channel>, Request<T>, PathAndQuery), Status> {
        let mut grpc = self.grpc.clone();
        let ready = grpc.ready().await;
        ready.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(body);
        for (name, value) in &self.metadata {
            request.metadata_mut().insert(*name, value.clone());
        }
        Ok((grpc, request, PathAndQuery::from_static(method.path())))
    }
}
