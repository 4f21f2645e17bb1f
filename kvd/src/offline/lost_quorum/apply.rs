//! Makes the recovered state beside the old one, from the newest directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_api::protocol::MemberAddress;
use kvd_store::store::Store;
use raft_core::{Configuration, EntryId, LogIndex, NodeId, SnapshotMeta, Term};
use raft_log::fs::{Fs as _, OsFs};
use raft_log::{Binding, Options, Wal};

use super::examine::Examined;
use super::switch;
use crate::exit::{ExitCode, Failure};
use kvd_core::storage::data_dir::{log_dir, snapshot_dir};
use kvd_core::storage::identity;
use kvd_core::storage::snapshots::{SnapshotDir, SnapshotOptions};

/// Writes the recovered state and puts it into effect. `term` must be higher than any term that a
/// survivor has seen. Returns the path where the old state is kept.
pub(super) fn apply(examined: Examined, term: Term) -> Result<PathBuf, Failure> {
    let Examined {
        survivor,
        owner,
        state,
        lock,
        ..
    } = examined;
    let data = &survivor.dir;
    let refused = |what: String| Failure::new(ExitCode::DataDamaged, what).in_file(data);
    let store = state.map_err(|(index, refusal)| Failure {
        index: Some(index.0),
        ..refused(refusal.to_string())
            .with_help("call kvd::lost_quorum::recover in the program that has the state machine")
    })?;
    let now_us = kvd_timeline::micros(SystemTime::now()).cast_unsigned();
    let store = store.into_recovered(owner.node, owner.founders.clone(), now_us);
    let store = store.map_err(|refusal| refused(refusal.to_string()))?;
    let own = store.members().get(owner.node).map(|record| MemberAddress {
        name: record.name.clone(),
        id: owner.node,
        address: record.address.clone(),
    });
    let own = own.ok_or_else(|| refused(format!("{} is not a member", owner.name)))?;
    let mut others: BTreeSet<u64> = store.members().iter().map(|(id, _)| id).collect();
    others.extend(owner.founders.iter().map(|member| member.id));
    others.remove(&owner.node);

    let draft = switch::begin(data)?;
    write_log(&draft, &owner)?;
    write_snapshot(&draft, &owner, &own, &store, term)?;
    identity::create_recovered(&OsFs, &draft, &owner, own, &others)?;
    let given = switch::give_to_owner(&draft, data).and_then(|()| OsFs.sync_dir(&draft));
    given.map_err(|error| Failure::storage(&draft, &error))?;
    switch::commit(data)?;
    // The lock is held until all files are in place, so that no other process uses the directory
    // before.
    let kept = switch::move_up(data)?;
    drop(lock);
    Ok(kept.expect("it was just put into force"))
}

/// Makes an empty log. At the first start of the node it continues after the snapshot.
fn write_log(draft: &Path, owner: &identity::Owner) -> Result<(), Failure> {
    let binding = Binding {
        cluster: owner.cluster.0,
        node: owner.node,
    };
    Ok(Wal::create(
        &OsFs,
        &log_dir(draft),
        binding,
        &Options::default(),
    )?)
}

fn write_snapshot(
    draft: &Path,
    owner: &identity::Owner,
    own: &MemberAddress,
    store: &Store,
    term: Term,
) -> Result<(), Failure> {
    let options = SnapshotOptions {
        cluster: owner.cluster.0,
        members: vec![own.clone()],
        keep: 1,
        reserve_bytes: Options::default().reserve_bytes,
        received_bytes_max: 0,
    };
    let index = LogIndex(store.applied_index());
    let meta = SnapshotMeta {
        id: EntryId { index, term },
        configuration: Configuration::new([NodeId(owner.node)]),
        configuration_index: index,
    };
    let written = SnapshotDir::open(&OsFs, &snapshot_dir(draft), options)
        .and_then(|snapshots| snapshots.write(store, &meta));
    written.map(drop).map_err(|error| Failure::from(&error))
}
