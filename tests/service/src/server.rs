//! The network and the clock: `raft-net` carries the messages of a [`Member`] and its clients.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_core::{Config, Envelope, Message, NodeId, SnapshotOutcome};
use raft_log::{Binding, OsFs};
use raft_net::{ClientStream, Credentials, Endpoint, IncomingSnapshot, Lane, NetEvent, SendError};
use tokio::sync::{mpsc, oneshot};

use crate::member::{Member, Packet};
use crate::names::{Answer, Command};
use crate::store::Store;
use crate::{MEMBERS, Result, addresses};

/// An election begins after 10 to 20 ticks without a leader.
const TICK: Duration = Duration::from_millis(50);
const SNAPSHOT_BYTES_MAX: usize = 16 << 20;
const BATCH_MAX: usize = 256;

/// What the tasks of the network pass to the member.
enum Input {
    Tick,
    Packet(Packet),
    Command(Command, oneshot::Sender<Answer>),
    SnapshotSent(NodeId, SnapshotOutcome),
    Unreachable(NodeId),
}

type Inbox = mpsc::Sender<Input>;

/// Runs the member whose directory is `dir`. It blocks its thread during each sync, so call it from
/// `main` of a multi-threaded runtime: the network then runs on another thread.
pub async fn serve(dir: &Path) -> Result<()> {
    let (credentials, addresses) = (Credentials::load(dir)?, addresses(dir)?);
    let cluster = credentials.identity().cluster().0;
    let node = credentials
        .identity()
        .node_id()
        .ok_or("this is the directory of a client")?;
    let store = Store::open(&OsFs, &dir.join("log"), Binding { cluster, node })?;
    let member = Member::start(Config::new(NodeId(node), rand::random()), store)?;

    let (endpoint, events) = Endpoint::open(addresses[node as usize - 1].parse()?, credentials)?;
    for (id, address) in MEMBERS.into_iter().zip(addresses) {
        endpoint.add_peer(id, address);
    }
    let (inbox, inputs) = mpsc::channel(BATCH_MAX);
    spawn(listen(events, inbox.clone()));
    drive(member, inputs, &Arc::new(endpoint), &inbox).await
}

/// All inputs that wait share one turn, and so one sync.
async fn drive(
    mut member: Member<OsFs>,
    mut inputs: mpsc::Receiver<Input>,
    endpoint: &Arc<Endpoint>,
    inbox: &Inbox,
) -> Result<()> {
    let mut batch = Vec::new();
    while inputs.recv_many(&mut batch, BATCH_MAX).await > 0 {
        for input in batch.drain(..) {
            match input {
                Input::Tick => member.node.tick(),
                Input::Packet(packet) => member.receive(packet),
                Input::Command(command, reply) => member.propose(&command, reply)?,
                Input::SnapshotSent(to, outcome) => member.node.on_snapshot_sent(to, outcome),
                Input::Unreachable(peer) => member.node.on_unreachable(peer),
            }
        }
        member.turn(|packet| send(endpoint, packet, inbox))?;
    }
    Ok(())
}

async fn listen(mut events: mpsc::Receiver<NetEvent>, inbox: Inbox) -> Result<()> {
    let mut clock = tokio::time::interval(TICK);
    clock.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let event = tokio::select! {
            _ = clock.tick() => { inbox.send(Input::Tick).await?; continue }
            event = events.recv() => event.ok_or("the endpoint has closed")?,
        };
        match event {
            NetEvent::Message { from, payload, .. } => match decode(from, &payload) {
                Ok(envelope) => inbox.send(Input::Packet((envelope, None))).await?,
                Err(error) => eprintln!("invalid message of n{from}: {error}"),
            },
            NetEvent::PeerDown { id, .. } => inbox.send(Input::Unreachable(NodeId(id))).await?,
            NetEvent::Snapshot(incoming) => spawn(receive_snapshot(incoming, inbox.clone())),
            NetEvent::Client(client) => spawn(serve_client(client, inbox.clone())),
            NetEvent::PeerUp { .. } => {}
            other => eprintln!("{other:?}"),
        }
    }
}

/// `from` comes from the sender's certificate, so no member can speak for another.
fn decode(from: u64, bytes: &[u8]) -> Result<Envelope> {
    let envelope = postcard::from_bytes(bytes)?;
    Ok(Envelope {
        from: NodeId(from),
        ..envelope
    })
}

fn send(endpoint: &Arc<Endpoint>, (envelope, snapshot): Packet, inbox: &Inbox) -> Result<()> {
    let (to, bytes) = (envelope.to, Bytes::from(postcard::to_allocvec(&envelope)?));
    if let Some(data) = snapshot {
        spawn(send_snapshot(
            endpoint.clone(),
            to,
            bytes,
            data,
            inbox.clone(),
        ));
        return Ok(());
    }
    let lane = match envelope.message {
        Message::Append(_) => Lane::Bulk,
        _ => Lane::Urgent, // Heartbeats and votes do not wait behind entries.
    };
    match endpoint.send(to.0, lane, vec![bytes]) {
        // Raft repeats a lost message.
        Ok(()) | Err(SendError::Down { .. } | SendError::Full { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

async fn send_snapshot(
    endpoint: Arc<Endpoint>,
    to: NodeId,
    header: Bytes,
    data: Bytes,
    inbox: Inbox,
) -> Result<()> {
    let sent = async {
        let mut transfer = endpoint.send_snapshot(to.0, header).await?;
        transfer.write(data).await?;
        transfer.finish().await
    };
    let sent = sent.await;
    let outcome = match sent {
        Ok(()) => SnapshotOutcome::Delivered,
        Err(_) => SnapshotOutcome::Failed,
    };
    inbox.send(Input::SnapshotSent(to, outcome)).await?;
    Ok(sent?)
}

/// Accepting promises nothing to Raft: the member sends its own acknowledgement after the sync.
async fn receive_snapshot(mut incoming: IncomingSnapshot, inbox: Inbox) -> Result<()> {
    let envelope = decode(incoming.from(), incoming.header())?;
    let data = incoming.read_to_end(SNAPSHOT_BYTES_MAX).await?;
    inbox.send(Input::Packet((envelope, Some(data)))).await?;
    Ok(incoming.accept().await?)
}

/// Answers each command with an `Option<Answer>`. `None` sends the client to another member.
async fn serve_client(mut client: ClientStream, inbox: Inbox) -> Result<()> {
    // A client leaves without a word, which ends its stream with an error.
    while let Ok(Some(frame)) = client.receiver.recv().await {
        let command: Command = postcard::from_bytes(&frame)?;
        let (reply, answer) = oneshot::channel();
        let answer = match command.check() {
            Ok(()) => {
                inbox.send(Input::Command(command, reply)).await?;
                answer.await.ok()
            }
            Err(reason) => Some(Err(reason)),
        };
        let frame = postcard::to_allocvec(&answer)?.into();
        client.sender.send_all(&[frame]).await?;
    }
    Ok(())
}

fn spawn(task: impl Future<Output = Result<()>> + Send + 'static) {
    tokio::spawn(async { task.await.inspect_err(|error| eprintln!("{error}")) });
}
