//! Reads a snapshot from bytes that arrive in pieces, and builds a store from it.

use std::num::NonZeroU64;
use std::sync::Arc;

use kvd_api::auth::Principal;
use kvd_api::limits::StoreLimits;
use kvd_api::members::MemberRecord;

use super::blocks::{Block, Blocks};
use super::{
    BlockKind, ChangeElement, End, HistoryHead, LeasedItem, MachineElement, PastItem,
    SnapshotError, SnapshotHeader, StoredItem,
};
use crate::custom::MachineState;
use crate::data::Data;
use crate::hash::HASH_ALGORITHM;
use crate::history::{
    CHANGE_BYTES, Change, Dated, Deletions, Effect, History, Signature, Touched, past_separator,
};
use crate::key::Key;
use crate::lease::Lease;
use crate::machine::NAME_BYTES_MAX;
use crate::mark::Mark;
use crate::record::{Numbers, Record};
use crate::rights::Rights;
use crate::session::Session;
use crate::store::memory::PAST_EXCESS_BYTES;
use crate::store::{Store, Version10};

/// Builds a store from the bytes of a snapshot.
///
/// Push the bytes in pieces of any size, then call [`finish`](SnapshotReader::finish). Besides the
/// store, the reader holds one block in memory. After an error it must not be used any more.
#[derive(Debug)]
pub struct SnapshotReader {
    blocks: Blocks,
    builder: Builder,
}

/// The store as far as it was built.
#[derive(Debug)]
struct Builder {
    limits: StoreLimits,
    built: Option<(SnapshotHeader, Store)>,
    /// The state machine to which the next keys belong.
    machine: Option<String>,
    /// The revision to which the next changed keys belong.
    change: Option<UnfinishedChange>,
    history_size: HistorySize,
    /// The number of revisions is divided by this.
    history_divisor: NonZeroU64,
}

/// The bytes of the history that has arrived. The store itself knows them only at the end.
#[derive(Debug, Default)]
struct HistorySize {
    values: u64,
    /// The keys of past records. They arrive a second time, among the changed keys.
    past_keys: u64,
    changed_keys: u64,
}

/// A revision whose changed keys are still arriving.
#[derive(Debug)]
struct UnfinishedChange {
    revision: u64,
    dated: Dated,
    keys: Vec<Key>,
    /// Its only key has the record that it held before.
    is_overwrite: bool,
    signature: Option<Arc<Signature>>,
}

impl SnapshotHeader {
    /// Creates a store at the position of the snapshot, without data and sessions.
    fn store(&self, limits: StoreLimits) -> Store {
        let mut store = Store::new(limits);
        store.applied = self.index;
        store.revision = self.revision;
        store.log_time_ms = self.log_time_ms;
        store.hash = self.hash;
        store
    }
}

impl SnapshotReader {
    /// Creates a reader. `limits` become the limits of the store.
    pub fn new(limits: StoreLimits) -> SnapshotReader {
        let builder = Builder {
            limits,
            built: None,
            machine: None,
            change: None,
            history_size: HistorySize::default(),
            history_divisor: NonZeroU64::MIN,
        };
        SnapshotReader {
            blocks: Blocks::new(),
            builder,
        }
    }

    /// Keeps only the newest part of the revisions; see [`Store::has_shed_history`].
    #[doc(hidden)]
    #[must_use]
    pub fn dividing_history(mut self, divisor: NonZeroU64) -> SnapshotReader {
        self.builder.history_divisor = divisor;
        self
    }

    /// Reads a complete snapshot.
    ///
    /// # Errors
    /// As for [`SnapshotReader::push`] and [`SnapshotReader::finish`].
    pub fn read(
        limits: StoreLimits,
        bytes: &[u8],
    ) -> Result<(SnapshotHeader, Store), SnapshotError> {
        let mut reader = SnapshotReader::new(limits);
        reader.push(bytes)?;
        reader.finish()
    }

    /// The header, once the first block has arrived.
    pub fn header(&self) -> Option<&SnapshotHeader> {
        self.builder.built.as_ref().map(|(header, _)| header)
    }

    /// The store as far as it was read.
    pub fn store(&self) -> Option<&Store> {
        self.builder.built.as_ref().map(|(_, store)| store)
    }

    /// [`Store::needed_bytes`] of what was read so far.
    pub fn needed_bytes(&self) -> u64 {
        let Some(store) = self.store() else { return 0 };
        let size = &self.builder.history_size;
        let past = store.history.as_ref().map_or(0, |it| it.past.len() as u64);
        let keys = size.past_keys.max(size.changed_keys) - past * PAST_EXCESS_BYTES;
        store.needed_data_bytes() + keys + size.values
    }

    /// Takes the next bytes.
    ///
    /// # Errors
    /// The bytes up to here are not a valid snapshot.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let SnapshotReader { blocks, builder } = self;
        blocks.push(bytes, |block| builder.take(block))
    }

    /// Returns the header and the store.
    ///
    /// # Errors
    /// The snapshot is incomplete.
    pub fn finish(self) -> Result<(SnapshotHeader, Store), SnapshotError> {
        self.blocks.check_complete()?;
        let built = self.builder.built;
        Ok(built.expect("a complete snapshot has a header"))
    }
}

impl Builder {
    fn take(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        match block.kind {
            BlockKind::Header => self.take_header(block),
            BlockKind::Members => self.take_members(block),
            BlockKind::Sessions => self.take_sessions(block),
            BlockKind::Machines => self.take_machines(block),
            BlockKind::Leases => self.take_leases(block),
            BlockKind::History => self.take_history(block),
            BlockKind::Past => self.take_past(block),
            BlockKind::Changes => self.take_changes(block),
            BlockKind::Etcd => self.take_etcd(block),
            BlockKind::Clock => self.take_clock(block),
            BlockKind::Rights => self.take_rights(block),
            BlockKind::LeaseOwners => self.take_lease_owners(block),
            BlockKind::Data => self.take_data(block),
            BlockKind::LeasedData => self.take_leased_data(block),
            BlockKind::Notes => self.take_notes(block),
            BlockKind::Guard => self.take_guard(block),
            BlockKind::Version8 => self.take_version_8(block),
            BlockKind::Roster => self.take_roster(block),
            BlockKind::Version9 => self.take_version_9(block),
            BlockKind::Deletions => self.take_deletions(block),
            BlockKind::Version10 => self.take_version_10(block),
            BlockKind::Authors => self.take_authors(block),
            BlockKind::MarkedData => self.take_marked_data(block),
            BlockKind::End => self.take_end(block),
        }
    }

    fn take_header(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let header: SnapshotHeader = block.only()?;
        if header.hash_algorithm != HASH_ALGORITHM {
            return Err(SnapshotError::UnknownHash {
                found: header.hash_algorithm,
                known: HASH_ALGORITHM,
            });
        }
        let store = header.store(self.limits);
        self.built = Some((header, store));
        Ok(())
    }

    fn take_members(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(u64, MemberRecord)>() {
            let (id, record) = element?;
            let valid = self
                .built
                .as_mut()
                .is_some_and(|(header, store)| store.members.restore(id, record, header.index));
            if !valid {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn take_sessions(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(u64, Session)>() {
            let (id, session) = element?;
            let valid = self.built.as_mut().is_some_and(|(_, store)| {
                id != 0
                    && session.used_at_index <= store.applied
                    && store.sessions.restore(id, session)
            });
            if !valid {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn take_machines(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<MachineElement>() {
            let valid = match element? {
                MachineElement::Machine { name, version } => self.begin_machine(name, version),
                MachineElement::Key(item) => {
                    let numbers = Numbers {
                        create_revision: item.create_revision,
                        mod_revision: item.mod_revision,
                        version: item.version,
                        ..Numbers::default()
                    };
                    let record = Record::sharing(&item.key, item.value, numbers);
                    let state = self.state_of_machine();
                    state.is_some_and(|state| state.data.push_last(record.into()))
                }
            };
            if !valid {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn state_of_machine(&mut self) -> Option<&mut MachineState> {
        let (_, store) = self.built.as_mut()?;
        store.machines.get_mut(&self.machine.as_ref()?[..])
    }

    /// Adds the next state machine. Returns whether its name and version are valid.
    fn begin_machine(&mut self, name: String, version: u32) -> bool {
        let valid = (1..=NAME_BYTES_MAX).contains(&name.len())
            && version > 0
            && self.machine.as_ref().is_none_or(|last| *last < name);
        let Some((_, store)) = self.built.as_mut().filter(|_| valid) else {
            return false;
        };
        let data = Data::new();
        store.machines.insert(
            name.clone(),
            MachineState {
                version,
                data,
                changed_at: store.applied,
            },
        );
        self.machine = Some(name);
        true
    }

    fn take_leases(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(u64, Lease)>() {
            let (id, lease) = element?;
            let store = self.store(block)?;
            if id == 0 || store.leases.contains(id) {
                return Err(block.malformed());
            }
            store.leases.set(id, lease);
        }
        Ok(())
    }

    fn take_history(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let head: HistoryHead = block.only()?;
        let divisor = self.history_divisor;
        let store = self.store(block)?;
        if store.history.is_some() || !(1..=store.revision + 1).contains(&head.first) {
            return Err(block.malformed());
        }
        let mut history = History::after(store.revision, head.limits);
        history.first -= (history.first - head.first) / divisor;
        (history.agreed_first, history.added_bytes) = (head.first, head.added_bytes);
        history.deletions = Deletions::new(history.first);
        store.history = Some(history);
        Ok(())
    }

    fn take_past(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<PastItem<'_>>() {
            let PastItem { ended, held } = element?;
            if self.is_shed(ended) {
                continue;
            }
            self.history_size.past_keys += CHANGE_BYTES + held.item.key.len() as u64;
            self.history_size.values += held.item.value.len() as u64;
            let history = self.history(block)?;
            let place = (Key::from(held.record(Mark::default())), ended);
            let is_valid = held.item.mod_revision < ended && ended >= history.first;
            if !is_valid || !history.past.push_last_with(place, (), past_separator) {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn take_changes(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<ChangeElement<'_>>() {
            match element? {
                ChangeElement::Revision(revision, dated) => {
                    self.end_change(block)?;
                    self.change = Some(UnfinishedChange {
                        revision,
                        dated,
                        keys: Vec::new(),
                        is_overwrite: false,
                        signature: self.history(block)?.signer.present.clone(),
                    });
                }
                ChangeElement::Signature(signature) => {
                    let signer = &mut self.history(block)?.signer;
                    match signature {
                        Some(it) => signer.choose(it.author.borrowed(), it.clock_offset_ms),
                        None => signer.present = None,
                    }
                }
                ChangeElement::Key(_) | ChangeElement::Overwritten(_)
                    if self
                        .change
                        .as_ref()
                        .is_some_and(|it| self.is_shed(it.revision)) => {}
                ChangeElement::Key(key) => {
                    let change = self.change.as_mut().ok_or(block.malformed())?;
                    let history = self
                        .built
                        .as_ref()
                        .and_then(|(_, store)| store.history.as_ref());
                    // A key counts once, so it is shared with its past record.
                    let past = history.and_then(|it| it.past_key(key, change.revision));
                    change
                        .keys
                        .push(past.map_or_else(|| Key::bare(key), Key::clone));
                    self.history_size.changed_keys += CHANGE_BYTES + key.len() as u64;
                }
                ChangeElement::Overwritten(held) => {
                    let change = self.change.as_mut().ok_or(block.malformed())?;
                    if held.item.mod_revision >= change.revision {
                        return Err(block.malformed());
                    }
                    change.keys.push(held.record(Mark::default()).into());
                    change.is_overwrite = true;
                    self.history_size.changed_keys += CHANGE_BYTES + held.item.key.len() as u64;
                    self.history_size.values += held.item.value.len() as u64;
                }
            }
        }
        Ok(())
    }

    fn is_shed(&self, revision: u64) -> bool {
        let history = self
            .built
            .as_ref()
            .and_then(|(_, store)| store.history.as_ref());
        history.is_some_and(|it| (it.agreed_first..it.first).contains(&revision))
    }

    /// Adds the revision whose keys have all arrived. Revisions follow each other without a gap.
    fn end_change(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let Some(mut change) = self.change.take().filter(|it| !self.is_shed(it.revision)) else {
            return Ok(());
        };
        // A key is bare if it has no past record. Other effects depend on the data, which comes later.
        let is_new = |key: &Key| key.record().mod_revision() == 0;
        let effect = if change.keys.iter().all(is_new) {
            Effect::Created
        } else {
            Effect::Unknown
        };
        let history = self.history(block)?;
        let next = history.first + history.changes.len() as u64;
        let keys = match (change.keys.len(), change.is_overwrite) {
            (1, true) => Touched::Overwritten(change.keys.remove(0)),
            (1, false) => Touched::One(change.keys.remove(0), effect),
            (_, false) => Touched::many(change.keys.into_iter(), effect),
            (_, true) => return Err(block.malformed()),
        };
        let (revision, dated, signature) = (change.revision, change.dated, change.signature);
        let is_valid = revision == next;
        if !is_valid
            || !history.changes.push_last(
                revision,
                Change {
                    dated,
                    keys,
                    signature,
                },
            )
        {
            return Err(block.malformed());
        }
        Ok(())
    }

    fn take_etcd(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let table = block.only()?;
        let store = self.store(block)?;
        if store.etcd.is_some() || store.history.is_none() || store.revision == 0 {
            return Err(block.malformed());
        }
        store.etcd = Some(Arc::new(table));
        Ok(())
    }

    fn take_clock(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        match self.store(block)?.clock_offset_ms.replace(block.only()?) {
            None => Ok(()),
            Some(_) => Err(block.malformed()),
        }
    }

    fn take_rights(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let (changed_at, table) = block.only()?;
        let store = self.store(block)?;
        if store.rights.changed_at() > 0 || !(1..=store.applied).contains(&changed_at) {
            return Err(block.malformed());
        }
        store.rights = Arc::new(Rights::new(table, changed_at));
        Ok(())
    }

    fn take_lease_owners(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(u64, Principal)>() {
            let (id, owner) = element?;
            let leases = &mut self.store(block)?.leases;
            if !leases.contains(id) || !leases.owners.push_last(id, owner) {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn take_notes(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let earlier = self.store(block)?.notes.replace(Arc::new(block.only()?));
        earlier.map_or(Ok(()), |_| Err(block.malformed()))
    }

    fn take_guard(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let store = self.store(block)?;
        let mut table = store.rights.table().clone();
        if table.guard.replace(block.only()?).is_some() {
            return Err(block.malformed());
        }
        store.rights = Arc::new(Rights::new(table, store.rights.changed_at()));
        Ok(())
    }

    fn take_version_8(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let earlier = self.store(block)?.version_8_since.replace(block.only()?);
        earlier.map_or(Ok(()), |_| Err(block.malformed()))
    }

    fn take_roster(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let earlier = self.store(block)?.roster.replace(Arc::new(block.only()?));
        earlier.map_or(Ok(()), |_| Err(block.malformed()))
    }

    fn take_version_9(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let earlier = self.store(block)?.version_9.replace(block.only()?);
        earlier.map_or(Ok(()), |_| Err(block.malformed()))
    }

    fn take_version_10(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let (version, dropped): (Version10, _) = block.only()?;
        let store = self.store(block)?;
        if let Some(history) = &mut store.history {
            history.times.dropped = dropped;
        }
        let mut table = store.rights.table().clone();
        table.holds_users = version.holds_users;
        store.rights = Arc::new(Rights::new(table, store.rights.changed_at()));
        let earlier = store.version_10.replace(version);
        earlier.map_or(Ok(()), |_| Err(block.malformed()))
    }

    fn take_deletions(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let (floor, runs) = block.only()?;
        let history = self.history(block)?;
        let deletions = Deletions::from_runs(floor, runs).filter(|_| floor > 0);
        let deletions = deletions.ok_or(block.malformed())?;
        // It lacks the deletions of the revisions that this reader has shed.
        if history.agreed_first == history.first {
            history.deletions = deletions;
        }
        Ok(())
    }

    fn take_authors(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(u64, Principal)>() {
            let (number, author) = element?;
            if self.store(block)?.authors.add(author.borrowed()) != Some(number) {
                return Err(block.malformed());
            }
        }
        Ok(())
    }

    fn take_data(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<StoredItem<'_>>() {
            let item = element?;
            self.add_key(block, &LeasedItem { item, lease: 0 }, Mark::default())?;
        }
        Ok(())
    }

    fn take_leased_data(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<LeasedItem<'_>>() {
            self.add_key(block, &element?, Mark::default())?;
        }
        Ok(())
    }

    fn take_marked_data(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        for element in block.elements::<(LeasedItem<'_>, Mark)>() {
            let (item, mark) = element?;
            self.add_key(block, &item, mark)?;
        }
        Ok(())
    }

    fn add_key(
        &mut self,
        block: Block<'_>,
        item: &LeasedItem<'_>,
        mark: Mark,
    ) -> Result<(), SnapshotError> {
        let store = self.store(block)?;
        let key = Key::from(item.record(mark));
        if item.lease != 0 {
            if !store.leases.contains(item.lease) {
                return Err(block.malformed());
            }
            store.leases.attach(&key);
        }
        store.data_bytes += key.record().bytes() as u64;
        // The keys ascend, so each one is appended without a search.
        if store.data.push_last(key) {
            Ok(())
        } else {
            Err(block.malformed())
        }
    }

    fn store(&mut self, block: Block<'_>) -> Result<&mut Store, SnapshotError> {
        let built = self.built.as_mut().map(|(_, store)| store);
        built.ok_or(block.malformed())
    }

    fn history(&mut self, block: Block<'_>) -> Result<&mut History, SnapshotError> {
        let history = self.store(block)?.history.as_mut();
        history.ok_or(block.malformed())
    }

    fn take_end(&mut self, block: Block<'_>) -> Result<(), SnapshotError> {
        let end = End::read(block)?;
        self.end_change(block)?;
        let is_whole = self.built.as_ref().is_some_and(|(_, store)| {
            (end.keys, end.sessions) == (store.data.len() as u64, store.sessions.len() as u64)
                && store.history.as_ref().is_none_or(|history| {
                    history.first + history.changes.len() as u64 == store.revision + 1
                })
        });
        if !is_whole {
            return Err(block.malformed());
        }
        if let Some(history) = &mut self.store(block)?.history {
            history.finish_reading();
        }
        Ok(())
    }
}
