//! The driver: it carries out what the node of `raft-core` asks for, in the right order.

use std::collections::HashMap;

use bytes::Bytes;
use raft_core::{
    Config, Entry, EntryId, EntryKind, Envelope, Event, Node, Persist, Proposal, Role, Storage,
};
use raft_log::Fs;
use tokio::sync::oneshot;

use crate::Result;
use crate::names::{Answer, Command, Names};
use crate::store::Store;

/// A snapshot is taken after this many entries. The number is small, so that you see it happen.
pub const SNAPSHOT_EVERY: u64 = 50;

/// A message, with the data of its snapshot if it announces one.
pub type Packet = (Envelope, Option<Bytes>);

/// One member of the cluster, without its network and its clock.
pub struct Member<F: Fs> {
    /// The consensus algorithm, which owns the disk.
    pub node: Node<Store<F>>,
    /// The state after the applied entries.
    pub names: Names,
    /// Clients that wait. An entry of another leader at the same index has another id.
    waiting: HashMap<EntryId, oneshot::Sender<Answer>>,
    /// Snapshots that arrived since the last turn.
    received: HashMap<EntryId, Bytes>,
}

impl<F: Fs> Member<F> {
    /// Starts with the state of the newest snapshot.
    pub fn start(config: Config, store: Store<F>) -> Result<Member<F>> {
        let names = match &store.snapshot {
            Some((_, data)) => postcard::from_bytes(data)?,
            None => Names::default(),
        };
        Ok(Member {
            node: Node::new(config, store)?,
            names,
            waiting: HashMap::new(),
            received: HashMap::new(),
        })
    }

    /// Proposes a command. `reply` is dropped without an answer if the client must try again.
    pub fn propose(&mut self, command: &Command, reply: oneshot::Sender<Answer>) -> Result<()> {
        let payload = postcard::to_allocvec(command)?;
        if let Ok(id) = self.node.propose([Proposal::new(payload)]) {
            self.waiting.insert(id, reply);
        }
        Ok(())
    }

    /// Handles a message of another member.
    pub fn receive(&mut self, (envelope, data): Packet) {
        if let (Some(meta), Some(data)) = (envelope.message.snapshot(), data) {
            self.received.insert(meta.id, data);
        }
        if let Err(rejected) = self.node.step(envelope)
            && !rejected.is_expected()
        {
            eprintln!("rejected a message: {rejected}");
        }
    }

    /// Does all pending work. After an error the process must end: the disk is in an unknown state.
    pub fn turn(&mut self, mut send: impl FnMut(Packet) -> Result<()>) -> Result<()> {
        while self.node.has_ready() {
            let ready = self.node.ready();
            self.send_all(ready.messages, &mut send)?;
            if let Some(persist) = &ready.persist {
                self.persist(persist)?;
            }
            // Votes and acknowledgements promise that the disk holds something.
            self.send_all(ready.messages_after_sync, &mut send)?;
            for entry in &ready.committed {
                self.apply(entry)?;
            }
            for event in ready.events {
                if let Event::RoleChanged { .. } | Event::SnapshotInstalled { .. } = event {
                    eprintln!("{}: {event}", self.node.id());
                }
            }
        }
        self.received.clear();
        if self.node.role() != Role::Leader {
            self.waiting.clear();
        }
        self.take_snapshot_if_due()
    }

    fn send_all(
        &self,
        messages: Vec<Envelope>,
        send: &mut impl FnMut(Packet) -> Result<()>,
    ) -> Result<()> {
        for envelope in messages {
            match (envelope.message.snapshot(), &self.node.storage().snapshot) {
                (None, _) => send((envelope, None))?,
                (Some(meta), Some((id, data))) if meta.id == *id => {
                    send((envelope, Some(data.clone())))?;
                }
                (Some(_), _) => {} // A newer leader has replaced that snapshot.
            }
        }
        Ok(())
    }

    fn persist(&mut self, persist: &Persist) -> Result<()> {
        let snapshot = persist.snapshot.as_ref();
        let received = snapshot.and_then(|meta| self.received.remove(&meta.id));
        if let Some(data) = &received {
            self.names = postcard::from_bytes(data)?;
        }
        self.node.storage_mut().persist(persist, received)?;
        self.node.on_persisted(persist.id);
        Ok(())
    }

    fn apply(&mut self, entry: &Entry) -> Result<()> {
        if entry.kind == EntryKind::Command {
            let answer = self.names.apply(postcard::from_bytes(&entry.payload)?);
            if let Some(reply) = self.waiting.remove(&entry.id()) {
                let _ = reply.send(answer); // The client may have left.
            }
        }
        self.node.on_applied(entry.index);
        Ok(())
    }

    fn take_snapshot_if_due(&mut self) -> Result<()> {
        let index = self.node.applied_index();
        let store = self.node.storage_mut();
        if index.next().distance_from(store.first_index()) < SNAPSHOT_EVERY {
            return Ok(());
        }
        let term = store.term(index)?;
        let data = postcard::to_allocvec(&self.names)?;
        store.save_snapshot(EntryId { index, term }, data.into())
    }
}
