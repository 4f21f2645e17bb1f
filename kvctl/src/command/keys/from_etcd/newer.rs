//! Counts the keys whose newer state in the cluster an import would undo. See `docs/dev/design/029`.

use std::collections::BTreeSet;

use bytes::Bytes;
use kvd_api::command::KeyValue;
use kvd_api::etcd::Import;
use kvd_client::client::Client;
use kvd_etcd_proto::KeyValue as EtcdItem;

use crate::command::all_leases;
use crate::fault::Fault;

pub(super) struct Newer {
    /// The records of imports from this etcd, the newest first. `None` if there never was an import.
    imports: Option<Vec<Import>>,
    leases: BTreeSet<u64>,
    changed: Keys,
    /// Keys that only one side has, where no import is recorded.
    one_sided: Keys,
    /// Both sides have a key there, so an older release may have imported it.
    has_unrecorded: bool,
}

#[derive(Default)]
struct Keys {
    count: u64,
    first: Option<Bytes>,
}

impl Newer {
    /// `source`: the id of etcd's cluster.
    pub(super) async fn new(client: &Client, source: u64) -> Result<Newer, Fault> {
        let own = |all: Vec<Import>| {
            all.into_iter()
                .rev()
                .filter(|it| it.source == source)
                .collect()
        };
        Ok(Newer {
            imports: client.imports().await?.map(own),
            leases: all_leases(client).await?.iter().map(|it| it.id).collect(),
            changed: Keys::default(),
            one_sided: Keys::default(),
            has_unrecorded: false,
        })
    }

    /// Judges a key that both sides have.
    pub(super) fn overwrite(&mut self, ours: &KeyValue, theirs: &EtcdItem) {
        let differs = ours.value != theirs.value;
        let (last, copy) = self.imports_of(&ours.key);
        let is_newer = match copy {
            // An unfinished import may have written after its last record.
            Some(copy) if ours.mod_revision > copy.revision => {
                differs || last.is_some_and(|it| it.is_finished)
            }
            Some(copy) => differs && theirs.mod_revision.cast_unsigned() <= copy.source_revision,
            None => differs,
        };
        self.has_unrecorded |= last.is_none() && self.imports.is_some();
        if is_newer {
            self.changed.add(&ours.key);
        }
    }

    /// Judges a key that only etcd has.
    pub(super) fn create(&mut self, theirs: &EtcdItem) {
        // Copied leases expire while no import runs.
        if theirs.lease != 0 && !self.leases.contains(&theirs.lease.cast_unsigned()) {
            return;
        }
        match self.imports_of(&theirs.key) {
            (None, _) => self.one_sided.add(&theirs.key),
            (_, Some(copy)) if theirs.create_revision.cast_unsigned() <= copy.source_revision => {
                self.changed.add(&theirs.key)
            }
            _ => {}
        }
    }

    /// Judges a key that `--prune` deletes.
    pub(super) fn prune(&mut self, ours: &KeyValue) {
        match self.imports_of(&ours.key) {
            (None, _) => self.one_sided.add(&ours.key),
            (Some(last), copy) if ours.mod_revision > copy.unwrap_or(last).revision => {
                self.changed.add(&ours.key)
            }
            _ => {}
        }
    }

    /// The number of such keys, and one of them.
    pub(super) fn found(self) -> Option<(u64, Bytes)> {
        let one_sided = if self.has_unrecorded {
            self.one_sided
        } else {
            Keys::default()
        };
        Some((
            self.changed.count + one_sided.count,
            self.changed.first.or(one_sided.first)?,
        ))
    }

    /// The last import that was to copy a key, and the last one that has.
    fn imports_of(&self, key: &[u8]) -> (Option<&Import>, Option<&Import>) {
        let all = || self.imports.iter().flatten();
        (
            all().find(|it| key.starts_with(&it.prefix)),
            all().find(|it| it.covers(key)),
        )
    }
}

impl Keys {
    fn add(&mut self, key: &Bytes) {
        self.count += 1;
        self.first.get_or_insert_with(|| key.clone());
    }
}
