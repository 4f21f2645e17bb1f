//! The request and the answer of a call that has one of each.
//!
//! tonic treats such a call as two streams. It takes two buffers of 8 KiB, and ends the request
//! with a frame of its own, which often costs both sides a system call.

use bytes::{BufMut, Bytes};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderValue, Request, Response, Uri, Version};
use http_body_util::{BodyExt, Full};
use prost::Message;
use tonic::body::Body;
use tonic::codec::BufferSettings;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstDecoder;

use crate::Method;

/// A flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// The first size of the buffer for an answer. It grows with the answer.
const ANSWER_BYTES: usize = 512;

pub(super) fn request(method: Method, message: &impl Message) -> Result<Request<Body>, Status> {
    // The mapping hides the length, for which gRPC has no header.
    let body = Full::new(framed(message)?).map_frame(|frame| frame);
    let mut request = Request::new(Body::new(body));
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = Version::HTTP_2;
    *request.uri_mut() = Uri::from_static(method.path());
    let headers = request.headers_mut();
    headers.insert(TE, HeaderValue::from_static("trailers"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(request)
}

fn framed(message: &impl Message) -> Result<Bytes, Status> {
    let bytes = message.encoded_len();
    let too_large = |_| Status::resource_exhausted("the request has more than 4 GiB");
    let length = u32::try_from(bytes).map_err(too_large)?;
    let mut framed = Vec::with_capacity(PREFIX_BYTES + bytes);
    framed.put_u8(0);
    framed.put_u32(length);
    message.encode(&mut framed).expect("a vector grows");
    Ok(framed.into())
}

/// Reads the answer, and the status after it.
pub(super) async fn answer<A>(response: Response<Body>) -> Result<A, Status>
where
    A: Message + Default + 'static,
{
    // A refusal has only headers.
    let early = Status::from_header_map(response.headers());
    if let Some(status) = early.filter(|status| status.code() != Code::Ok) {
        return Err(status);
    }
    let decoder = ProstDecoder::new(BufferSettings::new(ANSWER_BYTES, ANSWER_BYTES));
    let (code, body) = (response.status(), response.into_body());
    let mut answers = Streaming::new_response(decoder, body, code, None, Some(usize::MAX));
    let answer = answers.message().await?;
    answers.trailers().await?;
    answer.ok_or_else(|| Status::internal("the answer is missing"))
}
