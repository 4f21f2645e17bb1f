//! Reads both sides before an import writes, and finds what would stop it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use indicatif::HumanBytes;
use kvd_api::command::{Command, KeyRange, KeyValue, Op, RangeQuery, Txn};
use kvd_api::limits::CommandLimits;
use kvd_api::nested;
use kvd_api::protocol::Consistency;
use kvd_client::client::Client;
use kvd_etcd_proto::KeyValue as EtcdItem;

use super::copy::VALUES_PER_READ;
use super::history;
use super::listing::Listing;
use super::newer::{Newer, Records};
use super::report::{Others, undone};
use super::source::{Source, successor};
use crate::cli::EtcdArgs;
use crate::command::{all_leases, shown};
use crate::exit::ExitCode;
use crate::fault::Fault;

/// What an import would do.
pub(super) struct Inspection {
    pub(super) records: Records,
    /// The revision of the cluster before its first key was read.
    pub(super) revision: u64,
    pub(super) keys: u64,
    pub(super) others: Others,
    /// See [`Newer::found`].
    pub(super) newer: Option<(u64, Bytes)>,
}

/// Fails if the import would.
pub(super) async fn inspect(
    source: &Source,
    client: &Client,
    args: &EtcdArgs,
) -> Result<Inspection, Fault> {
    let records = Records {
        imports: client.imports().await?,
        source: source.id(),
        leases: all_leases(client).await?.iter().map(|it| it.id).collect(),
        source_revision: source.revision().await?,
    };
    let query = RangeQuery {
        keys_only: true,
        ..RangeQuery::new(KeyRange::Prefix(source.prefix().clone()))
    };
    let first = client.read(query, Consistency::Linearizable).await?.result;
    if !args.overwrite && records.has_other_source(source.prefix(), !first.items.is_empty()) {
        return Err(Fault::new(
            ExitCode::Refused,
            "these keys were imported from another etcd, or from a later state of this one",
        )
        .with_help("check --from-etcd; --prefix copies other keys; --overwrite replaces them"));
    }
    let (mut newer, revision) = (Newer::new(source, client, &records), first.revision);
    let mut listing = Listing::new(source, client, records.source_revision);
    let (mut others, mut growth, mut allowed) = (Others::new(args.prune), 0, nested::VALUE_BYTES);
    let mut leases = BTreeSet::new();
    // `--prune` makes all keys with the prefix the import's own.
    let mut with_history = if args.drop_history || args.prune {
        BTreeSet::new()
    } else {
        history::changed_keys(client, source.prefix()).await?
    };
    while let Some(page) = listing.next().await? {
        for key in &page.of_etcd {
            with_history.remove(key);
        }
        others.count(&page.others);
        for keys in page.others.chunks(VALUES_PER_READ).filter(|_| args.prune) {
            for ours in read(client, keys).await?.values() {
                newer.prune(ours).await?;
                growth -= memory(&ours.key, &ours.value);
            }
        }
        for keys in page.of_etcd.chunks(VALUES_PER_READ) {
            let items = source.values(keys, listing.revision).await?;
            for theirs in &items {
                check_size(theirs, &mut allowed, client).await?;
            }
            leases.extend(items.iter().map(|it| it.lease).filter(|id| *id != 0));
            let present = read(client, keys).await?;
            for theirs in &items {
                growth += memory(&theirs.key, &theirs.value);
                let Some(ours) = present.get(&theirs.key) else {
                    newer.create(theirs).await?;
                    continue;
                };
                newer.overwrite(ours, theirs).await?;
                growth -= memory(&ours.key, &ours.value);
            }
        }
    }
    let newer = newer.found();
    if let Some(newer) = newer.as_ref().filter(|_| !args.overwrite) {
        return Err(Fault::new(ExitCode::Refused, undone(newer))
            .with_help("--prefix copies other keys; --overwrite undoes these changes for good"));
    }
    check_memory(growth.try_into().unwrap_or(0), client).await?;
    if source.prefix().is_empty() {
        // Such an import also copies the leases that have no keys.
        leases.extend(source.leases().await?.unwrap_or_default());
    }
    check_leases(&leases, &records.leases, client).await?;
    if let Some(key) = with_history.first() {
        return Err(history::refusal(key));
    }
    if !args.drop_history {
        history::check_outside(client, source.prefix()).await?;
    }
    Ok(Inspection {
        records,
        revision,
        keys: listing.total.unwrap_or(0),
        others,
        newer,
    })
}

/// Fails if etcd guards its keys with auth, and the cluster would not.
pub(super) async fn check_auth(source: &Source, client: &Client) -> Result<(), Fault> {
    if !source.has_auth().await? {
        return Ok(());
    }
    if client.rights(Consistency::Linearizable).await?.is_enabled {
        return Ok(());
    }
    let what = "etcd has auth on and the cluster has it off, so more clients could use the keys";
    Err(Fault::new(ExitCode::Refused, what)
        .with_help("add the users and run kvctl auth enable, or accept that with --without-auth"))
}

/// Those of some sorted keys that the cluster has.
async fn read(client: &Client, keys: &[Bytes]) -> Result<BTreeMap<Bytes, KeyValue>, Fault> {
    let mut query = RangeQuery::new(around(&keys[0], &keys[keys.len() - 1]));
    let mut found = BTreeMap::new();
    loop {
        let page = client
            .read(query.clone(), Consistency::Linearizable)
            .await?
            .result;
        query.after = page.items.last().map(|it| it.key.clone());
        let wanted = page
            .items
            .into_iter()
            .filter(|it| keys.binary_search(&it.key).is_ok());
        found.extend(wanted.map(|it| (it.key.clone(), it)));
        if !page.more {
            return Ok(found);
        }
    }
}

/// A range with both keys. Its bounds are short, because `limits.key_bytes` applies to them.
fn around(first: &Bytes, last: &Bytes) -> KeyRange {
    const BOUND_BYTES_MAX: usize = 255;
    let start = first.slice(..first.len().min(BOUND_BYTES_MAX));
    if last.len() <= BOUND_BYTES_MAX {
        return KeyRange::Between {
            start,
            end: successor(last),
        };
    }
    match KeyRange::Prefix(last.slice(..BOUND_BYTES_MAX)).bounds() {
        (_, std::ops::Bound::Excluded(end)) => KeyRange::Between { start, end },
        _ => KeyRange::All,
    }
}

/// `allowed`: the longest value that the cluster is known to take.
async fn check_size(item: &EtcdItem, allowed: &mut usize, client: &Client) -> Result<(), Fault> {
    let key = || shown(&item.key[..item.key.len().min(200)]);
    if item.key.len() > CommandLimits::CEILING.key_bytes {
        return Err(Fault::new(
            ExitCode::Refused,
            format!("the key {} is longer than 64 KiB", key()),
        ));
    }
    if item.value.len() > *allowed {
        // This branch never runs, but the leader checks its limits.
        let put = Op::Put {
            key: "k".into(),
            value: item.value.clone(),
            want_previous: false,
        };
        let probe = Command::Txn(Txn {
            otherwise: vec![put],
            ..Txn::default()
        });
        client.write(probe).await.map_err(|error| {
            Fault::from(error).with_known(format!("that is the value of {}", key()))
        })?;
        *allowed = item.value.len();
    }
    Ok(())
}

async fn check_memory(growth: u64, client: &Client) -> Result<(), Fault> {
    let nodes = client.cluster_health().await.memory;
    let rooms = nodes
        .values()
        .map(|it| it.data_limit_bytes.saturating_sub(it.data_bytes()));
    match rooms.min() {
        Some(room) if room < growth => Err(Fault::new(
            ExitCode::Refused,
            format!(
                "the keys need about {} of memory, and the cluster has room for {}",
                HumanBytes(growth),
                HumanBytes(room)
            ),
        )
        .with_help("raise limits.memory_bytes, or give the nodes more memory")),
        _ => Ok(()),
    }
}

/// Fails unless the cluster can grant the lease with which an import recognises it. Otherwise that
/// grant would be repeated until its timeout.
pub(super) async fn check_free_lease(client: &Client) -> Result<(), Fault> {
    let limit = client.lease_limit().await?;
    check_lease_count(all_leases(client).await?.len() + 1, limit)
        .map_err(|fault| fault.with_known("an import needs one lease for itself"))
}

async fn check_leases(
    of_etcd: &BTreeSet<i64>,
    present: &BTreeSet<u64>,
    client: &Client,
) -> Result<(), Fault> {
    let is_new = |id: &&i64| !present.contains(&id.cast_unsigned());
    let needed = present.len() + of_etcd.iter().filter(is_new).count();
    check_lease_count(needed, client.lease_limit().await?)
}

fn check_lease_count(needed: usize, limit: u64) -> Result<(), Fault> {
    if needed as u64 <= limit {
        return Ok(());
    }
    let what = format!("the cluster would have {needed} leases, and limits.leases is {limit}");
    Err(Fault::new(ExitCode::Refused, what).with_help("raise limits.leases on all nodes"))
}

/// About what a key takes of a node's budget: a block of the allocator, and its place in the tree.
fn memory(key: &[u8], value: &[u8]) -> i64 {
    let block =
        |bytes: usize| bytes.next_multiple_of((bytes.next_power_of_two() / 8).clamp(16, 4096));
    let bytes = match key.len() + value.len() {
        own @ ..=1024 => block(own + 40),
        _ => block(key.len() + 20) + block(value.len()) + 112,
    };
    bytes as i64 + 88
}
