//! Answers the requests of clients for the files of the flight recorder.

use std::path::PathBuf;

use kvd_api::auth::Principal;
use kvd_api::protocol::{Request, RequestFrame, Response};
use kvd_client::events::{DIR, read};

use crate::driver::refuse_rights;
use crate::node::clients::Reply;

/// Bytes of lines in one answer.
const PAGE_BYTES: usize = 512 << 10;

/// Whether a request is about event files. The driver does not know them.
pub(crate) fn is_asked(frame: &RequestFrame) -> bool {
    matches!(frame.body, Request::Events { .. })
}

/// Answers a request for events on a thread that may wait for the disk.
pub(crate) fn answer(data: PathBuf, principal: &Principal, frame: &RequestFrame, reply: Reply) {
    let Request::Events { after, since_us } = frame.body else {
        return;
    };
    if let Some(refusal) = refuse_rights(principal, &frame.body) {
        return reply.send(Response::Refused(refusal));
    }
    tokio::task::spawn_blocking(move || {
        reply.send_result(match read(&data.join(DIR), after, since_us, PAGE_BYTES) {
            Ok(page) => Ok(Response::Events {
                lines: page.lines.into(),
                more: page.more,
                last: page.last,
            }),
            Err(error) => Err(format!("the event files cannot be read: {error}")),
        });
    });
}
