//! Counts the keys whose newer state in the cluster an import would undo. See `docs/dev/design/029`.

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use kvd_api::command::KeyValue;
use kvd_api::etcd::{IMPORT_SUFFIX, Import};
use kvd_api::protocol::Refusal;
use kvd_client::client::{Client, ClientError};
use kvd_etcd_proto::KeyValue as EtcdItem;

use super::source::Source;
use crate::fault::Fault;

/// The earlier imports, and the etcd of this one.
pub(super) struct Records {
    /// The oldest comes first. `None` if no release can have imported.
    pub(super) imports: Option<Vec<Import>>,
    pub(super) source: u64,
    pub(super) source_revision: u64,
    /// The leases of the cluster.
    pub(super) leases: BTreeSet<u64>,
}

pub(super) struct Newer<'a> {
    client: &'a Client,
    records: &'a Records,
    source: &'a Source,
    changed: Keys,
    /// Keys that only one side has, where no import of this etcd is recorded.
    one_sided: Keys,
    /// Both sides have a key there, so an older release may have imported it.
    has_unrecorded: bool,
}

#[derive(Default)]
struct Keys {
    count: u64,
    first: Option<Bytes>,
}

impl Records {
    /// Whether an import has copied this key since etcd created it.
    pub(super) fn has_copied(&self, item: &EtcdItem) -> bool {
        self.copy(&item.key).is_some_and(|it| {
            it.source == self.source && item.create_revision.cast_unsigned() <= it.source_revision
        })
    }

    pub(super) fn lacks_lease(&self, item: &EtcdItem) -> bool {
        item.lease != 0 && !self.leases.contains(&item.lease.cast_unsigned())
    }

    /// Whether another etcd, or a later state of this one, has filled a part of a prefix. A new
    /// record would hide that. `has_keys`: the cluster has keys there.
    pub(super) fn has_other_source(&self, prefix: &[u8], has_keys: bool) -> bool {
        let mut inner = self
            .imports
            .iter()
            .flatten()
            .filter(|it| it.prefix.starts_with(prefix));
        inner.any(|it| !self.continues(&it.prefix))
            || has_keys && self.last(prefix).is_some() && !self.continues(prefix)
    }

    /// The last import that was to copy a key.
    fn last(&self, key: &[u8]) -> Option<&Import> {
        self.imports
            .iter()
            .flatten()
            .rfind(|it| key.starts_with(&it.prefix))
    }

    /// The last one that is known to have passed it.
    fn copy(&self, key: &[u8]) -> Option<&Import> {
        self.imports.iter().flatten().rfind(|it| it.covers(key))
    }

    /// Whether this etcd is that of the key's last import, and no older copy of it.
    fn continues(&self, key: &[u8]) -> bool {
        self.last(key).is_some_and(|it| {
            it.source == self.source && it.source_revision <= self.source_revision
        })
    }
}

impl<'a> Newer<'a> {
    pub(super) fn new(source: &'a Source, client: &'a Client, records: &'a Records) -> Newer<'a> {
        Newer {
            client,
            records,
            source,
            changed: Keys::default(),
            one_sided: Keys::default(),
            has_unrecorded: false,
        }
    }

    /// Judges a key that both sides have.
    pub(super) async fn overwrite(
        &mut self,
        ours: &KeyValue,
        theirs: &EtcdItem,
    ) -> Result<(), Fault> {
        let (key, records) = (&ours.key, self.records);
        let is_newer = if ours.value == theirs.value {
            // Its lease may differ.
            records
                .copy(key)
                .is_some_and(|it| it.revision < ours.mod_revision)
                && !self.is_imported(key).await?
        } else {
            let is_update = records
                .copy(key)
                .is_none_or(|it| it.source_revision < theirs.mod_revision.cast_unsigned());
            !(is_update && records.continues(key) && self.is_imported(key).await?)
        };
        self.has_unrecorded |= !records.continues(key) && records.imports.is_some();
        if is_newer {
            self.changed.add(key);
        }
        Ok(())
    }

    /// Judges a key that only etcd has.
    pub(super) async fn create(&mut self, theirs: &EtcdItem) -> Result<(), Fault> {
        if self.records.has_copied(theirs) && !self.has_expired(theirs).await? {
            self.changed.add(&theirs.key);
        } else if !self.records.continues(&theirs.key) {
            self.one_sided.add(&theirs.key);
        }
        Ok(())
    }

    /// Whether the copy of a key's lease has had the time to expire. Its owner renews it in etcd then.
    async fn has_expired(&self, item: &EtcdItem) -> Result<bool, Fault> {
        let Some(copy) = self
            .records
            .copy(&item.key)
            .filter(|_| self.records.lacks_lease(item))
        else {
            return Ok(false);
        };
        let ttl_s = self
            .source
            .lease(item.lease, false)
            .await?
            .map_or(0, |it| it.granted_ttl.cast_unsigned());
        // An interrupted import may have renewed it some time before its record.
        Ok(copy.unix_s.saturating_add(ttl_s / 2) <= unix_s())
    }

    /// Judges a key that `--prune` deletes. The flag is for those from before the first import.
    pub(super) async fn prune(&mut self, ours: &KeyValue) -> Result<(), Fault> {
        let key = &ours.key;
        match self.records.last(key) {
            None if self
                .records
                .imports
                .iter()
                .flatten()
                .any(|it| it.first_revision < ours.mod_revision) =>
            {
                self.changed.add(key)
            }
            None => self.one_sided.add(key),
            Some(last) if ours.mod_revision <= last.first_revision => {}
            Some(_) if self.records.continues(key) && self.is_imported(key).await? => {}
            Some(_) => self.changed.add(key),
        }
        Ok(())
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

    async fn is_imported(&self, key: &Bytes) -> Result<bool, Fault> {
        match self.client.authored(key.clone()).await {
            // No request can name a key beyond `limits.key_bytes`.
            Err(ClientError::Refused(Refusal::TooLarge { .. })) => Ok(false),
            found => Ok(found?.is_some_and(|(_, it)| it.author.name.ends_with(IMPORT_SUFFIX))),
        }
    }
}

impl Keys {
    fn add(&mut self, key: &Bytes) {
        self.count += 1;
        self.first.get_or_insert_with(|| key.clone());
    }
}

pub(super) fn unix_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
