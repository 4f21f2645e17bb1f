//! Speaks the client protocol on the admin socket of a node, and reads only when it is told to.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

use kvd::kv::command::{Command, KeyRange, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd::kv::history::{Position, WatchQuery};
use kvd_api::protocol::{Request, RequestFrame, Response, ResponseFrame};

use crate::{NodeProcess, PATIENCE};

/// How long the node may keep a request.
const TIMEOUT_MS: u32 = 120_000;

/// One connection. It repeats no request. Each method panics if the connection fails.
#[derive(Debug)]
pub struct RawClient {
    stream: UnixStream,
    last: u64,
}

#[allow(
    clippy::missing_panics_doc,
    reason = "the type says it for all methods"
)]
impl RawClient {
    /// Connects to a node that runs.
    #[must_use]
    pub fn connect(node: &NodeProcess) -> RawClient {
        let stream = UnixStream::connect(node.dir.join("kvd.sock")).expect("the node listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("not zero");
        RawClient { stream, last: 0 }
    }

    /// Sends a request and returns its id.
    pub fn send(&mut self, body: Request) -> u64 {
        self.last += 1;
        let id = self.last;
        let frame = RequestFrame { id, body }.encode();
        let length = u32::try_from(frame.len()).expect("a frame").to_le_bytes();
        let sent = self.stream.write_all(&[&length, &frame[..]].concat());
        sent.expect("the node reads");
        id
    }

    /// Sends a write without a session.
    pub fn write(&mut self, command: impl Into<Command>) -> u64 {
        let command = command.into().encode();
        self.send(Request::Write {
            session: SessionRef::None,
            sequence: 0,
            done_below: 0,
            crc: command_crc(&command),
            command,
            timeout_ms: TIMEOUT_MS,
        })
    }

    /// Sends a request for the changes from a revision on.
    pub fn watch(&mut self, range: KeyRange, from: u64) -> u64 {
        self.send(Request::Watch {
            query: WatchQuery::new(range, Position::at(from)),
            timeout_ms: TIMEOUT_MS,
        })
    }

    /// Reads the next answer.
    pub fn receive(&mut self) -> ResponseFrame {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).expect("an answer");
        let mut frame = vec![0; u32::from_le_bytes(length) as usize];
        self.stream.read_exact(&mut frame).expect("all of it");
        ResponseFrame::decode(&frame).expect("a valid answer")
    }

    /// Waits until the node has taken all requests, and checks that it has answered none.
    pub fn assert_all_wait(&mut self) {
        let id = self.send(Request::Members);
        let answer = self.receive();
        assert_eq!(answer.id, id, "{:?}", answer.body);
    }

    /// Reads the next answer, and returns its text if it is a refusal.
    pub fn refusal(&mut self) -> Option<String> {
        let Response::Refused(refusal) = self.receive().body else {
            return None;
        };
        Some(refusal.to_string())
    }
}
