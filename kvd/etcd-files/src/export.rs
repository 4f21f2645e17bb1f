//! Writes the present state of a store as a snapshot of etcd.

use std::io::{self, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use kvd_api::span::Span;
use kvd_etcd_proto::KeyValue;
use kvd_store::Store;
use kvd_store::history::{ByRevision, Item};
use prost::Message as _;
use ring::digest::{Context, SHA256};

use crate::bolt::write::{Layout, Row, Writer};
use crate::rights;
use crate::schema::{self, DIGEST_BYTES, Lease, Position};

static ALL: Span = Span::From(Bytes::new());

/// etcd 3.6 would refuse a snapshot that states 3.7. Releases before 3.6 ignore the version.
const STORAGE_VERSION: &str = "3.6.0";

/// A snapshot that can be written without seeking.
pub struct Export<'a> {
    store: &'a Store,
    items: ByRevision<'a>,
    layout: Layout,
}

struct Digesting<'a> {
    out: &'a mut dyn Write,
    digest: Context,
}

impl<'a> Export<'a> {
    /// What to say if [`Export::admits_revoked`] holds.
    pub const REVOKED: &'static str =
        "a revoked certificate may still be valid, and etcd would admit it with the same CA";

    /// The memory that an export takes for each key, beside a few values.
    pub const KEY_BYTES: usize = 16;

    /// Sorts and measures all keys, because the first page states the length. This may take seconds.
    pub fn new(store: &'a Store) -> Export<'a> {
        let items = store.by_revision();
        let layout =
            write_buckets(store, &items, &mut io::sink()).expect("a sink takes everything");
        Export {
            store,
            items,
            layout,
        }
    }

    /// The length of the file.
    pub fn bytes(&self) -> u64 {
        self.layout.bytes() + DIGEST_BYTES as u64
    }

    /// Writes the file. `out` should have a buffer, and is flushed before and after the final checksum.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut both = Digesting {
            out,
            digest: Context::new(&SHA256),
        };
        self.layout.write_meta(&mut both)?;
        write_buckets(self.store, &self.items, &mut both)?;
        both.flush()?;
        both.out.write_all(both.digest.finish().as_ref())?;
        both.out.flush()
    }

    /// Whether etcd would admit a certificate that kvd refuses, if it trusted the same CA.
    pub fn admits_revoked(&self, now: SystemTime) -> bool {
        let now_ms = now
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis();
        self.store.rights().table().has_valid_revoked(now_ms as u64)
    }

    /// What the file lacks beside past revisions, in words.
    pub fn left_out(&self) -> Vec<String> {
        let machines = self
            .store
            .machine_names()
            .map(|name| format!("the state machine {name:?}"));
        machines
            .chain(rights::left_out(self.store.rights().table()))
            .collect()
    }
}

/// An item as etcd's files and its API have it.
#[inline]
pub fn key_value(item: Item<'_>) -> KeyValue {
    KeyValue {
        key: Bytes::copy_from_slice(item.key),
        create_revision: item.create_revision.cast_signed(),
        mod_revision: item.mod_revision.cast_signed(),
        version: item.version.cast_signed(),
        value: item.value().into(),
        lease: item.lease.cast_signed(),
    }
}

fn write_buckets(store: &Store, items: &ByRevision<'_>, out: &mut dyn Write) -> io::Result<Layout> {
    let mut out = Writer::new(out);
    let compacted = Position::first_of(store.revision().max(1)).encode();
    let facts = [
        (schema::COMPACTION_FINISHED.into(), compacted.clone()),
        (schema::COMPACTION_SCHEDULED.into(), compacted),
        (schema::STORAGE_VERSION.into(), STORAGE_VERSION.into()),
    ];
    out.bucket(schema::META, facts)?;
    out.bucket(schema::KEYS, changes(store, items))?;
    out.bucket(schema::LEASES, leases(store))?;
    rights::write(store.rights().table(), &mut out)?;
    for name in schema::CLUSTER_BUCKETS {
        out.bucket(name, [])?;
    }
    out.finish()
}

/// The present values, and the deletions of the newest revision, from which etcd lets a watch begin.
fn changes<'a>(store: &'a Store, items: &'a ByRevision<'_>) -> impl Iterator<Item = Row> {
    let revision = store.revision().max(1);
    let events = store.visit_events(&ALL, revision).into_iter().flatten();
    let mut deleted = events
        .filter_map(|(_, event)| Some(event.filter(|it| it.now.is_none())?.key))
        .peekable();
    // etcdutl takes the revision from the last row. No client can see the empty key.
    let has_row = deleted.peek().is_some()
        || items
            .iter()
            .next_back()
            .is_some_and(|it| it.mod_revision == revision);
    let deleted = deleted.chain((!has_row).then_some(&[][..]));
    let deleted = deleted.map(move |key| {
        (
            revision,
            KeyValue {
                key: Bytes::copy_from_slice(key),
                ..KeyValue::default()
            },
        )
    });
    let written = items.iter().map(|it| (it.mod_revision, key_value(it)));
    let mut at = Position::default();
    written.chain(deleted).map(move |(revision, item)| {
        at = Position {
            is_deletion: item.version == 0,
            ..at.next(revision)
        };
        (at.encode(), item.encode_to_vec())
    })
}

fn leases(store: &Store) -> impl Iterator<Item = Row> {
    store.leases().ids_after(0).filter_map(|id| {
        let (ttl_ms, _) = store.leases().times(id, 0)?;
        let lease = Lease {
            id,
            ttl_s: ttl_ms.div_ceil(1_000),
            left_s: 0,
        };
        Some((schema::number_bytes(id), lease.encode_to_vec()))
    })
}

impl Write for Digesting<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.digest.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
