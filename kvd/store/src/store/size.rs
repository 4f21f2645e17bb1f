//! Estimates the size of a snapshot without writing it.

use super::Store;
use crate::data::Data;

/// What a snapshot needs for a key beside its name and value, or for a lease, rounded up.
const RECORD_BYTES: u64 = 40;
/// What a snapshot needs for a session beside its results, rounded up.
const SESSION_BYTES: u64 = 96;
/// Keys of a state machine from which the size of all its keys is derived.
const SAMPLES: usize = 32;

impl Store {
    /// The approximate size of a snapshot of this state, past revisions included. It errs on the
    /// large side, and takes the same time for any number of keys.
    pub fn snapshot_bytes(&self) -> u64 {
        let records = (self.data.len() + self.leases.len()) as u64 * RECORD_BYTES;
        let sessions = self.sessions.len() as u64 * SESSION_BYTES + self.sessions.kept_bytes();
        let history = self.history.as_ref().map_or(0, |it| it.kept_bytes());
        let machines = self.machines.iter();
        let machines: u64 = machines.map(|(_, it)| sampled_bytes(&it.data)).sum();
        let principals = self.leases.owners.len() + self.authors.by_number.len();
        let rights = self.rights.encoded_bytes() + principals as u64 * SESSION_BYTES;
        self.data_bytes + records + sessions + history + machines + rights
    }
}

/// The size of a map whose bytes are not counted, from keys at even distances.
fn sampled_bytes(data: &Data) -> u64 {
    let step = data.len().div_ceil(SAMPLES).max(1);
    let positions = (0..data.len()).step_by(step);
    let samples = positions.filter_map(|position| data.iter_at(position).next());
    let bytes = samples.map(|(_, record)| record.bytes() as u64 + RECORD_BYTES);
    bytes.sum::<u64>() * step as u64
}
