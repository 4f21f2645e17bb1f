//! Clients in the same process as the node. They use the ordinary client over a pipe in memory.

use std::sync::Arc;
use std::time::Duration;

use kvd_api::auth::{Principal, Role};
use kvd_client::client::{Client, ClientOptions, Dial, Link, Pending, Reachability, Seeds, Target};
use raft_net::{FrameReceiver, FrameSender};
use tokio::io::{DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc;

use super::NewClient;
use crate::node::Control;

/// The node's end of the pipe, with the principal of the client.
pub(crate) type EmbeddedClient = NewClient<ReadHalf<DuplexStream>, WriteHalf<DuplexStream>>;

/// The address that stands for the node itself.
const OWN: &str = "embedded";

/// Bytes in flight in one direction; the writer waits beyond that.
const PIPE_BYTES: usize = 256 << 10;

/// Makes a client that talks to this node only. The node forwards requests to the leader.
pub(crate) fn client(controls: mpsc::WeakSender<Control>, timeout: Duration) -> Client {
    let frame_bytes_max = raft_net::ClientOptions::default().frame_bytes_max;
    let pipe = Pipe {
        controls,
        frame_bytes_max,
    };
    let options = ClientOptions {
        endpoints: vec![OWN.to_owned()],
        timeout,
        pinned: true,
        retry_overloaded: true,
        ..ClientOptions::default()
    };
    Client::over(Arc::new(pipe), options, Seeds::default())
}

struct Pipe {
    /// Weak, so that a client does not keep a dropped node alive.
    controls: mpsc::WeakSender<Control>,
    frame_bytes_max: usize,
}

impl Dial for Pipe {
    fn dial(&self, target: Target) -> Pending<Result<Link, Reachability>> {
        let controls = self.controls.clone();
        let frame_bytes_max = self.frame_bytes_max;
        Box::pin(async move {
            if target.address != OWN {
                return Err(Reachability::NotAsked);
            }
            let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
            let (read, write) = tokio::io::split(theirs);
            // No rights are withheld: the program that runs the node can read its data anyway.
            let client = NewClient {
                principal: Principal::new(Role::Admin, OWN),
                receiver: FrameReceiver::new(read, frame_bytes_max),
                sender: FrameSender::new(write, frame_bytes_max),
                place: None,
            };
            let controls = controls.upgrade().ok_or(Reachability::Ended)?;
            controls
                .send(Control::Connect(Box::new(client)))
                .await
                .map_err(|_| Reachability::Ended)?;
            let (read, write) = tokio::io::split(ours);
            let receiver = FrameReceiver::new(read, frame_bytes_max);
            let sender = FrameSender::new(write, frame_bytes_max);
            Ok(Link::over(receiver, sender, None))
        })
    }

    /// A dial fails at once when the node has ended, and the pipe ends with the node, so there is
    /// nothing to probe.
    fn refused(&self, _: Target) -> Pending<()> {
        Box::pin(std::future::pending())
    }
}
