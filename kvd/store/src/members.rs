//! The replicated table of members, and the rules for changing it.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvd_api::members::{
    MemberEdit, MemberRecord, MemberRefusal, MemberState, MemberUpdate, TEXT_BYTES_MAX,
};
use kvd_api::protocol::{MEMBERS_CEILING, MemberAddress};

use crate::hash::Hasher;

/// The table of members. A clone costs one reference count.
#[derive(Debug, Clone, Default)]
pub struct MemberTable {
    records: Arc<BTreeMap<u64, MemberRecord>>,
    /// The sum of the hashes of all records.
    digest: u64,
    /// Index of the entry that last changed the table, or of the snapshot that contained it.
    changed_at: u64,
}

impl MemberTable {
    /// Whether the members have never changed. They are then the founding members, which the table
    /// does not contain.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// All present and former members, by id.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &MemberRecord)> {
        self.records.iter().map(|(id, record)| (*id, record))
    }

    /// The present members.
    pub fn present(&self) -> impl Iterator<Item = (u64, &MemberRecord)> {
        self.iter()
            .filter(|(_, record)| record.state != MemberState::Removed)
    }

    /// The record of a present or former member.
    pub fn get(&self, id: u64) -> Option<&MemberRecord> {
        self.records.get(&id)
    }

    /// The present member with this name.
    pub fn named(&self, name: &str) -> Option<(u64, &MemberRecord)> {
        self.present().find(|(_, record)| record.name == name)
    }

    /// The present member whose id a [`MemberEdit::Bind`] has given to this newcomer.
    pub fn bound_to(&self, newcomer: u64) -> Option<u64> {
        let (id, _) = self
            .present()
            .find(|(_, record)| record.replaces == Some(newcomer))?;
        self.get(newcomer).is_none().then_some(id)
    }

    /// Whether this is the id of a present member.
    pub fn is_present(&self, id: u64) -> bool {
        self.get(id)
            .is_some_and(|record| record.state != MemberState::Removed)
    }

    /// Whether this is the id of a former member.
    pub fn is_removed(&self, id: u64) -> bool {
        self.get(id)
            .is_some_and(|record| record.state == MemberState::Removed)
    }

    /// Index of the entry that last changed the table. It grows with each change.
    pub fn changed_at(&self) -> u64 {
        self.changed_at
    }

    /// The hash of the table. It is part of the state hash.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Computes [`MemberTable::digest`] again from the records.
    pub(crate) fn recount(&self) -> u64 {
        let hashes = self.iter().map(|(id, record)| record_hash(id, record));
        hashes.fold(0, u64::wrapping_add)
    }

    /// The present members with their addresses.
    pub fn addresses(&self) -> Vec<MemberAddress> {
        let address = |(id, record): (u64, &MemberRecord)| MemberAddress {
            name: record.name.clone(),
            id,
            address: record.address.clone(),
        };
        self.present().map(address).collect()
    }

    /// Returns the table after this update.
    ///
    /// # Errors
    /// Why the update is refused.
    pub fn updated(&self, update: &MemberUpdate) -> Result<MemberTable, MemberRefusal> {
        let mut next = self.clone();
        if next.is_empty() {
            for member in &update.founding {
                next.add_founder(member)?;
            }
        }
        for edit in &update.edits {
            next.edit(edit)?;
        }
        Ok(next)
    }

    /// Applies the update of the entry at `index`.
    pub(crate) fn apply(&mut self, index: u64, update: &MemberUpdate) -> Result<(), MemberRefusal> {
        let next = self.updated(update)?;
        *self = MemberTable {
            changed_at: index,
            ..next
        };
        Ok(())
    }

    /// Adds a record from a snapshot at `index`. Returns false if the record cannot follow the
    /// previous ones.
    pub(crate) fn restore(&mut self, id: u64, record: MemberRecord, index: u64) -> bool {
        if id == 0
            || self
                .records
                .last_key_value()
                .is_some_and(|(last, _)| *last >= id)
        {
            return false;
        }
        self.put(id, record);
        self.changed_at = index;
        true
    }

    /// The records with a higher id.
    pub(crate) fn iter_after(&self, id: u64) -> impl Iterator<Item = (u64, &MemberRecord)> {
        use std::ops::Bound::{Excluded, Unbounded};
        let after = self.records.range((Excluded(id), Unbounded));
        after.map(|(id, record)| (*id, record))
    }

    fn edit(&mut self, edit: &MemberEdit) -> Result<(), MemberRefusal> {
        match edit {
            MemberEdit::Join { member, replaces } => {
                if let Some(old) = replaces
                    && !self.is_present(*old)
                {
                    return Err(MemberRefusal::Unknown { id: *old });
                }
                self.join(member, *replaces)
            }
            MemberEdit::Address { id, address } => self.change_address(*id, address),
            MemberEdit::State { id, state } => {
                let mut record = self.known(*id)?.clone();
                record.state = record.state.max(*state);
                self.put(*id, record);
                Ok(())
            }
            MemberEdit::Bind { id, name, newcomer } => self.bind(*id, name, *newcomer),
            _ => Err(MemberRefusal::Malformed),
        }
    }

    fn bind(&mut self, id: u64, name: &str, newcomer: u64) -> Result<(), MemberRefusal> {
        check_text(name)?;
        let (mut record, name) = (self.known(id)?.clone(), name.to_owned());
        if !record.awaits_node() {
            let name = record.name;
            return Err(MemberRefusal::IsMember { id, name });
        }
        if self.named(&name).is_some_and(|(other, _)| other != id) {
            return Err(MemberRefusal::NameInUse { name });
        }
        // A promotion would remove that member.
        if newcomer == 0 || self.get(newcomer).is_some() {
            return Err(MemberRefusal::Malformed);
        }
        (record.name, record.replaces) = (name, Some(newcomer));
        self.put(id, record);
        Ok(())
    }

    /// Adds a founding member without checks, because its name and address were settled when the
    /// cluster was created.
    fn add_founder(&mut self, member: &MemberAddress) -> Result<(), MemberRefusal> {
        if member.id == 0 {
            return Err(MemberRefusal::Malformed);
        }
        let record = MemberRecord {
            name: member.name.clone(),
            address: member.address.clone(),
            state: MemberState::Voter,
            replaces: None,
        };
        self.put(member.id, record);
        Ok(())
    }

    fn join(&mut self, member: &MemberAddress, replaces: Option<u64>) -> Result<(), MemberRefusal> {
        let MemberAddress { name, id, address } = member;
        check_text(name)?;
        if *id == 0 {
            return Err(MemberRefusal::Malformed);
        }
        if let Some(record) = self.get(*id) {
            let (id, name) = (*id, record.name.clone());
            return Err(match record.state {
                MemberState::Removed => MemberRefusal::WasRemoved { id, name },
                MemberState::Joining | MemberState::Learner | MemberState::Voter => {
                    MemberRefusal::IsMember { id, name }
                }
            });
        }
        if self.named(name).is_some() {
            return Err(MemberRefusal::NameInUse { name: name.clone() });
        }
        self.check_address(*id, address)?;
        if self.present().count() >= MEMBERS_CEILING {
            return Err(MemberRefusal::TooMany);
        }
        let record = MemberRecord {
            name: name.clone(),
            address: address.clone(),
            state: MemberState::Joining,
            replaces,
        };
        self.put(*id, record);
        Ok(())
    }

    fn change_address(&mut self, id: u64, address: &str) -> Result<(), MemberRefusal> {
        if !self.is_present(id) {
            return Err(MemberRefusal::Unknown { id });
        }
        self.check_address(id, address)?;
        let mut record = self.known(id)?.clone();
        address.clone_into(&mut record.address);
        self.put(id, record);
        Ok(())
    }

    fn check_address(&self, id: u64, address: &str) -> Result<(), MemberRefusal> {
        check_text(address)?;
        let other = self
            .present()
            .find(|(other, record)| *other != id && record.address == address);
        other.map_or(Ok(()), |(_, record)| {
            Err(MemberRefusal::AddressInUse {
                address: address.to_owned(),
                name: record.name.clone(),
            })
        })
    }

    fn known(&self, id: u64) -> Result<&MemberRecord, MemberRefusal> {
        self.get(id).ok_or(MemberRefusal::Unknown { id })
    }

    fn put(&mut self, id: u64, record: MemberRecord) {
        let added = record_hash(id, &record);
        let before = Arc::make_mut(&mut self.records).insert(id, record);
        let removed = before.map_or(0, |record| record_hash(id, &record));
        self.digest = self.digest.wrapping_sub(removed).wrapping_add(added);
    }
}

fn check_text(text: &str) -> Result<(), MemberRefusal> {
    if text.is_empty() || text.len() > TEXT_BYTES_MAX {
        return Err(MemberRefusal::Malformed);
    }
    Ok(())
}

fn record_hash(id: u64, record: &MemberRecord) -> u64 {
    let mut hasher = Hasher::new(id);
    hasher.bytes(record.name.as_bytes());
    hasher.bytes(record.address.as_bytes());
    hasher.word(record.state as u64);
    hasher.word(record.replaces.unwrap_or(0));
    hasher.finish()
}

#[cfg(test)]
mod tests;
