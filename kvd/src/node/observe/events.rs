//! Answers the requests of clients for the files of the flight recorder.

use std::path::PathBuf;

use kvd_api::protocol::{Request, Response};
use kvd_client::events::{DIR, read};

use crate::node::clients::Reply;

/// Bytes of lines in one answer.
const PAGE_BYTES: usize = 512 << 10;

/// Answers a request for events on a thread that may wait for the disk.
pub(crate) fn answer(data: PathBuf, request: &Request, reply: Reply) {
    let Request::Events { after, since_us } = *request else {
        return;
    };
    tokio::spawn(async move {
        let Some(room) = reply.reserve(2 * PAGE_BYTES).await else {
            return;
        };
        tokio::task::spawn_blocking(move || {
            reply.send_result(match read(&data.join(DIR), after, since_us, PAGE_BYTES) {
                Ok(page) => Ok(Response::Events {
                    lines: page.lines.into(),
                    more: page.more,
                    last: page.last,
                }),
                Err(error) => Err(format!("the event files cannot be read: {error}")),
            });
            drop(room);
        });
    });
}
