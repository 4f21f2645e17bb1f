//! Tracks the log of each node, as it was submitted and as it is durable. All watchers share this
//! data.

use std::collections::{BTreeMap, VecDeque};

use raft_core::{Entry, EntryId, HardState, LogIndex, NodeId, Persist, PersistId, Term};

use super::NodeEvent;

/// A log: a floor, and the entries after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    floor: EntryId,
    entries: VecDeque<Entry>,
}

impl Log {
    /// A log with these entries after `floor`.
    pub fn new(floor: EntryId, entries: &[Entry]) -> Log {
        Log {
            floor,
            entries: entries.iter().cloned().collect(),
        }
    }

    /// The entry before the first one; everything up to it is in a snapshot.
    pub fn floor(&self) -> EntryId {
        self.floor
    }

    /// The last index, or that of the floor if there are no entries.
    pub fn last(&self) -> LogIndex {
        LogIndex(self.floor.index.0 + self.entries.len() as u64)
    }

    /// The entry at an index.
    pub fn entry(&self, index: LogIndex) -> Option<&Entry> {
        let place = index.0.checked_sub(self.floor.index.0 + 1)?;
        self.entries.get(usize::try_from(place).ok()?)
    }

    /// Term of the entry at an index, the floor included.
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        if index == self.floor.index {
            return Some(self.floor.term);
        }
        self.entry(index).map(|entry| entry.term)
    }

    /// Whether the log has the entry, or a snapshot that includes its index.
    pub fn holds(&self, id: EntryId) -> bool {
        id.index < self.floor.index || self.term(id.index) == Some(id.term)
    }

    /// Applies a write.
    fn take(&mut self, part: &Part) {
        match part.snapshot {
            Some((id, false)) => *self = Log::new(id, &[]),
            Some((id, true)) => self.purge(id),
            None => {}
        }
        let Some(first) = part.entries.first() else {
            return;
        };
        let kept = first.index.0.saturating_sub(self.floor.index.0 + 1);
        self.entries.truncate(kept as usize);
        assert_eq!(self.last().next(), first.index, "a gap in a log");
        self.entries.extend(part.entries.iter().cloned());
    }

    fn purge(&mut self, through: EntryId) {
        while self.floor.index < through.index && !self.entries.is_empty() {
            let first = self.entries.pop_front().expect("it is not empty");
            self.floor = EntryId {
                index: first.index,
                term: first.term,
            };
        }
        if self.floor.index < through.index {
            self.floor = through;
        }
    }
}

/// The changes that a [`Persist`] makes to a log.
#[derive(Clone, Debug)]
struct Part {
    id: PersistId,
    hard_state: Option<HardState>,
    /// The last entry of the snapshot, and whether the log keeps the entries after it.
    snapshot: Option<(EntryId, bool)>,
    entries: Vec<Entry>,
}

impl Part {
    fn of(persist: &Persist) -> Part {
        let snapshot = persist.snapshot.as_ref();
        Part {
            id: persist.id,
            hard_state: persist.hard_state,
            snapshot: snapshot.map(|meta| (meta.id, persist.snapshot_keeps_log)),
            entries: persist.entries.clone(),
        }
    }

    /// The first index whose entry may change.
    fn replaces_from(&self) -> Option<LogIndex> {
        match self.snapshot {
            Some((_, false)) => Some(LogIndex(0)),
            Some((_, true)) | None => self.entries.first().map(|entry| entry.index),
        }
    }
}

/// One node's log and its disk.
#[derive(Clone, Debug, Default)]
struct Node {
    submitted: Log,
    durable: Log,
    hard_state: HardState,
    on_the_way: VecDeque<Part>,
}

/// The content of a copy of a node's disk; by default, of an empty disk.
#[derive(Clone, Debug, Default)]
pub struct Copied(Option<Node>);

/// The logs of all nodes, and the committed entries.
#[derive(Clone, Debug, Default)]
pub struct Logs {
    nodes: BTreeMap<NodeId, Node>,
    /// New disks of nodes that have not started since the replacement.
    replaced: BTreeMap<NodeId, Copied>,
    /// The content of the disks that were replaced.
    forgotten: BTreeMap<NodeId, Vec<(Log, HardState)>>,
    /// Whether the node that is starting has a new disk.
    starts_replaced: bool,
    /// Committed entries; the entry with index i is at i - 1.
    committed: Vec<Entry>,
}

impl Logs {
    pub(super) fn observe(&mut self, id: NodeId, event: &NodeEvent<'_>) {
        let node = self.nodes.entry(id).or_default();
        match *event {
            NodeEvent::Started {
                hard_state,
                floor,
                entries,
            } => {
                self.starts_replaced = self.replaced.remove(&id).is_some();
                let log = Log::new(floor, entries);
                *node = Node {
                    submitted: log.clone(),
                    durable: log,
                    hard_state,
                    on_the_way: VecDeque::new(),
                };
            }
            NodeEvent::Submitted(persist) => {
                let part = Part::of(persist);
                node.submitted.take(&part);
                node.on_the_way.push_back(part);
            }
            NodeEvent::Durable(through) => node.settle(through),
            NodeEvent::Sends(_)
            | NodeEvent::CoreEvent(_)
            | NodeEvent::TurnEnded(_)
            | NodeEvent::LogBytes(..) => {}
        }
    }

    pub(super) fn note_commit(&mut self, id: NodeId, event: &NodeEvent<'_>) {
        let NodeEvent::TurnEnded(state) = event else {
            return;
        };
        let log = &self.nodes[&id].submitted;
        while self.committed_index() < state.commit
            && let Some(entry) = log.entry(self.committed_index().next())
        {
            self.committed.push(entry.clone());
        }
    }

    fn on_disk(&self, node: NodeId) -> Option<&Node> {
        match self.replaced.get(&node) {
            Some(copied) => copied.0.as_ref(),
            None => self.nodes.get(&node),
        }
    }

    pub(super) fn copy(&self, node: NodeId) -> Copied {
        Copied(self.on_disk(node).cloned())
    }

    pub(super) fn replace_disk(&mut self, node: NodeId, copied: Copied) {
        if let Some(before) = self.on_disk(node) {
            let before = (before.durable.clone(), before.hard_state);
            self.forgotten.entry(node).or_default().push(before);
        }
        self.replaced.insert(node, copied);
    }

    /// Whether the node that is starting has another disk than before.
    pub(super) fn starts_replaced(&self) -> bool {
        self.starts_replaced
    }

    /// What was durable on the replaced disks of a node.
    pub fn forgotten(&self, node: NodeId) -> impl Iterator<Item = &(Log, HardState)> {
        self.forgotten.get(&node).into_iter().flatten()
    }

    /// What a node must find when it starts: its durable log, term and vote, and the lowest index
    /// that an unfinished write may have changed. `None` before its first start, and for an empty
    /// disk.
    pub(super) fn must_find(&self, node: NodeId) -> Option<(&Log, HardState, Option<LogIndex>)> {
        let node = self.on_disk(node)?;
        let unsettled = node.on_the_way.iter().filter_map(Part::replaces_from).min();
        Some((&node.durable, node.hard_state, unsettled))
    }

    /// The highest commit index of any node.
    pub fn committed_index(&self) -> LogIndex {
        LogIndex(self.committed.len() as u64)
    }

    /// All committed entries, from index 1 on.
    pub fn committed(&self) -> &[Entry] {
        &self.committed
    }

    /// The committed entry at an index.
    pub fn committed_entry(&self, index: LogIndex) -> Option<&Entry> {
        let place = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.committed.get(place)
    }

    /// The log of a node including writes that are not durable yet.
    ///
    /// # Panics
    /// If the node never started.
    pub fn submitted(&self, node: NodeId) -> &Log {
        &self.nodes[&node].submitted
    }

    /// The durable log of a node.
    pub fn durable(&self, node: NodeId) -> Option<&Log> {
        self.nodes.get(&node).map(|node| &node.durable)
    }

    /// The durable term and vote of a node.
    ///
    /// # Panics
    /// If the node never started.
    pub fn hard_state(&self, node: NodeId) -> HardState {
        self.nodes[&node].hard_state
    }
}

impl Node {
    fn settle(&mut self, through: PersistId) {
        while self
            .on_the_way
            .front()
            .is_some_and(|part| part.id <= through)
        {
            let part = self.on_the_way.pop_front().expect("there is a first one");
            self.durable.take(&part);
            self.hard_state = part.hard_state.unwrap_or(self.hard_state);
        }
    }
}
