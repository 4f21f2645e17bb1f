//! Takes the small messages of a stream from the HTTP/2 library as soon as they arrive.
//!
//! The library closes a connection that has some thousand short frames unread, long before they
//! fill a window. A client sends that many when it renews all its leases, or cancels all its
//! watchers. So a task moves them into one buffer, also while the call waits.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use http_body::{Body as _, Frame};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kvd_account::{Holder, Kind};
use tokio::sync::mpsc;

/// The most bytes that are read ahead: half a million renewals.
const AHEAD_BYTES_MAX: usize = 8 << 20;

/// The call takes this many bytes at a time.
const PORTION_BYTES: usize = 16 << 10;

/// The memory of the task and its channel.
const TASK_BYTES: usize = 2 << 10;

/// The body of a request.
pub(super) enum Source {
    Direct(Incoming),
    /// Boxed, because even an idle channel has room for 32.
    Ahead(mpsc::Receiver<hyper::Result<Box<Bytes>>>),
}

impl Source {
    /// Starts the task. It ends with the body, or when the result is dropped.
    pub(super) fn ahead(self, holder: Arc<Holder>) -> Source {
        let Source::Direct(body) = self else {
            return self;
        };
        let (portions, taken) = mpsc::channel(1);
        tokio::spawn(async move {
            let _charge = holder.charge(Kind::Watcher, TASK_BYTES);
            if let Err(error) = read(body, &portions, &holder).await {
                // The send fails if the call has ended.
                let _ = portions.send(Err(error)).await;
            }
        });
        Source::Ahead(taken)
    }

    pub(super) async fn frame(&mut self) -> Option<hyper::Result<Frame<Bytes>>> {
        match self {
            Source::Direct(body) => body.frame().await,
            Source::Ahead(portions) => {
                Some(portions.recv().await?.map(|bytes| Frame::data(*bytes)))
            }
        }
    }

    /// The bytes that are still to come, if the client has announced them.
    pub(super) fn left_bytes(&self) -> Option<u64> {
        match self {
            Source::Direct(body) => body.size_hint().exact(),
            Source::Ahead(_) => None,
        }
    }
}

async fn read(
    mut body: Incoming,
    portions: &mpsc::Sender<hyper::Result<Box<Bytes>>>,
    holder: &Arc<Holder>,
) -> hyper::Result<()> {
    let (mut buffer, mut has_more) = (VecDeque::<u8>::new(), true);
    let mut charge = holder.charge(Kind::Request, 0);
    while has_more || !buffer.is_empty() {
        let has_room = buffer.len() < AHEAD_BYTES_MAX && holder.may_take(Kind::Request, 0);
        tokio::select! {
            biased;
            frame = body.frame(), if has_more && (has_room || buffer.is_empty()) => match frame {
                Some(frame) => buffer.extend(frame?.data_ref().map_or(&[][..], |data| data)),
                None => has_more = false,
            },
            Ok(place) = portions.reserve(), if !buffer.is_empty() => {
                let portion: Vec<_> = buffer.drain(..buffer.len().min(PORTION_BYTES)).collect();
                let portion = holder.charge(Kind::Request, portion.len()).attach(portion);
                place.send(Ok(Box::new(portion)));
                if buffer.is_empty() {
                    buffer = VecDeque::new();
                }
            }
            () = portions.closed() => break,
        }
        charge.resize(buffer.capacity());
    }
    Ok(())
}
