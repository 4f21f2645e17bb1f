//! Makes the data directory of a newcomer.
//!
//! The file `unfinished` exists while a draft is made, and no node runs beside it. Files are removed
//! only under that mark, so a directory that has merely lost its identity keeps its data.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use kvd_api::protocol::MemberAddress;
use kvd_api::rights::Denials;
use kvd_client::durable_file;
use kvd_core::peers::newcomer::Draft;
use kvd_core::peers::wire::inquiry::{Membership, Plan};
use kvd_core::storage::data_dir::{ADDRESSES, IDENTITY, LOCK, LOG, REFUSALS, SNAPSHOTS};
use kvd_core::storage::identity::{self, IdentityError, NewIdentity};
use kvd_core::storage::revoked::Revoked;
use kvd_core::storage::snapshots::SnapshotDirError;
use raft_log::Binding;
use raft_log::fs::OsFs;
use raft_net::ClusterId;

use super::local::{ignore_absence, in_file, sync};
use super::restore::{self, FirstState, Longest, backup};
use super::{join, lost_quorum};
use crate::config::Config;
use crate::exit::{ExitCode, Failure};

const UNFINISHED: &str = "unfinished";

/// A locked data directory that has no data.
pub(crate) struct EmptyDir<'a> {
    config: &'a Config,
    pub(crate) draft: Option<Draft>,
    _lock: File,
}

impl EmptyDir<'_> {
    /// Creates the directory if needed. `None` if it has data.
    pub(crate) fn open(config: &Config) -> Result<Option<EmptyDir<'_>>, Failure> {
        let data = &config.node.data;
        lost_quorum::complete_at_start(data)?;
        let has = |name| data.join(name).try_exists().map_err(in_file(data));
        if !has(IDENTITY)? {
            join::files::make_private_dir(data)?;
        }
        let lock = File::create(data.join(LOCK)).map_err(in_file(data))?;
        match lock.try_lock() {
            Err(fs::TryLockError::WouldBlock) => {
                return Err(IdentityError::InUse { dir: data.clone() }.into());
            }
            locked => locked.map_err(|error| Failure::storage(data, &error.into()))?,
        }
        let is_finished = !has(UNFINISHED)?;
        let (draft, has_data) = if has(IDENTITY)? {
            let draft = identity::look(&OsFs, data)?.draft();
            (draft.filter(|_| is_finished), draft.is_none())
        } else {
            (None, is_finished && (has(LOG)? || has(SNAPSHOTS)?))
        };
        Ok((!has_data).then_some(EmptyDir {
            config,
            draft,
            _lock: lock,
        }))
    }

    /// Makes the draft of a founder.
    pub(crate) fn found(
        &self,
        id: u64,
        plan: Plan,
        from_backup: Option<&Path>,
    ) -> Result<(), Failure> {
        let state = from_backup
            .map(|file| self.first_state(file, &plan))
            .transpose()?;
        self.begin(plan.cluster, id, Default::default())?;
        if let Some(state) = state {
            self.install(state, &plan)
                .map_err(|error| Failure::from(&error))?;
        }
        self.finish(plan.cluster, id, plan.members)
    }

    /// Makes the draft of a later member, which is not in its own first configuration.
    pub(crate) fn join(&self, id: u64, mut view: Membership) -> Result<(), Failure> {
        self.begin(view.cluster, id, view.revoked)?;
        view.members.retain(|member| member.id != id);
        self.finish(view.cluster, id, view.members)
    }

    fn first_state(&self, file: &Path, plan: &Plan) -> Result<FirstState, Failure> {
        let refuse = |what: &str| Failure::new(ExitCode::Configuration, what).in_file(file);
        let (header, store) = backup::read(file)?;
        if plan.backup != Some(backup::describe(&header)) {
            return Err(
                refuse("the backup was replaced during the founding").with_help("start again")
            );
        }
        let limits = &self.config.limits;
        if let Some((key, bytes)) = Longest::of(&store)
            .beyond(limits.key_bytes, limits.value_bytes)
            .first()
        {
            let help = format!("set limits.{key} to {bytes} on all nodes");
            return Err(refuse("the backup exceeds a limit of this node").with_help(help));
        }
        Ok(FirstState::of(
            store,
            UNIX_EPOCH + Duration::from_micros(plan.unix_us),
        ))
    }

    fn install(&self, state: FirstState, plan: &Plan) -> Result<(), SnapshotDirError> {
        let index = state.store().applied_index();
        let mut snapshot =
            restore::receive(&OsFs, self.config, plan.cluster, &plan.members, index)?;
        for block in state.blocks(plan.cluster, &plan.members) {
            snapshot.write(&block)?;
        }
        // The check at the end loads the state once more.
        drop(state);
        snapshot.finish().map(drop)
    }

    fn begin(
        &self,
        cluster: u32,
        node: u64,
        (index, denied): (u64, Vec<String>),
    ) -> Result<(), Failure> {
        let data = &self.config.node.data;
        durable_file::replace(&data.join(UNFINISHED), b"", 0o600).map_err(in_file(data))?;
        for file in [IDENTITY, ADDRESSES, REFUSALS].map(|name| data.join(name)) {
            ignore_absence(fs::remove_file(&file)).map_err(in_file(&file))?;
        }
        for dir in [LOG, SNAPSHOTS].map(|name| data.join(name)) {
            ignore_absence(fs::remove_dir_all(&dir)).map_err(in_file(&dir))?;
        }
        join::make_data(&OsFs, data, Binding { cluster, node }, self.config)?;
        // Plain HTTP is closed unless the table of rights has opened it.
        let entries = denied
            .into_iter()
            .chain([Denials::HTTP_CLOSED.to_owned()])
            .collect();
        Revoked {
            cluster,
            index,
            entries,
        }
        .write(data)
        .map_err(in_file(data))
    }

    fn finish(&self, cluster: u32, node: u64, members: Vec<MemberAddress>) -> Result<(), Failure> {
        let data = &self.config.node.data;
        let new = NewIdentity {
            cluster: ClusterId(cluster),
            cluster_name: self.config.cluster.name.clone(),
            node,
            name: self.config.node.name.clone(),
            members,
        };
        identity::create(&OsFs, data, &new)?;
        fs::remove_file(data.join(UNFINISHED)).map_err(in_file(data))?;
        sync(data)
    }
}
