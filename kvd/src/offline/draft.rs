//! Makes the data directory of a newcomer.
//!
//! The directory may get data at any moment: a volume is mounted late, or an operator copies files.
//! So it is checked directly before each change, and changed only through its handle. A draft is
//! written by its path, but into a subdirectory that holds no data on any volume.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, SendError, SyncSender};
use std::thread;

use kvd_api::protocol::MemberAddress;
use kvd_api::rights::Denials;
use kvd_core::peers::newcomer::Draft;
use kvd_core::peers::wire::inquiry::{Membership, Plan};
use kvd_core::storage::content::Content;
use kvd_core::storage::data_dir::{
    ADDRESSES, BUDGETS, IDENTITY, LOCK, LOG, REFUSALS, REVOKED, SNAPSHOTS, UNFINISHED,
};
use kvd_core::storage::identity::{self, IdentityError, NewIdentity};
use kvd_core::storage::revoked::Revoked;
use kvd_core::storage::snapshots::SnapshotDirError;
use kvd_store::SnapshotWriter;
use raft_log::Binding;
use raft_log::fs::OsFs;
use raft_net::ClusterId;

use super::held_dir::HeldDir;
use super::local::in_file;
use super::restore::{self, FirstState, backup};
use super::takeover::Takeover;
use super::{join, lost_quorum};
use crate::config::Config;
use crate::exit::{ExitCode, Failure};

/// Where a draft is written.
pub(crate) const STAGING: &str = "draft.tmp";
/// What a draft consists of.
const PARTS: [&str; 4] = [LOG, SNAPSHOTS, REVOKED, IDENTITY];

/// How much of a first state is encoded ahead of the disk.
const AHEAD_BYTES: usize = 4 << 20;

/// A locked data directory that has no data.
pub(crate) struct EmptyDir {
    config: Config,
    held: HeldDir,
    /// What this process has found or made there.
    content: Content,
    _lock: File,
}

/// Why a step was not taken.
pub(crate) enum Interrupted {
    /// The path leads to another directory, or to other files. They must be opened again.
    Changed,
    Failed(Failure),
}

/// The data with which a cluster is founded.
#[derive(Clone)]
pub(crate) enum Seed {
    Backup(PathBuf),
    Etcd(Arc<Takeover>),
}

/// What a draft is made of.
struct Recipe {
    binding: Binding,
    members: Vec<MemberAddress>,
    /// The index and the entries of [`Revoked`].
    revoked: (u64, Vec<String>),
    state: Option<FirstState>,
}

impl EmptyDir {
    /// Creates the directory if needed. `None` if it has data.
    pub(crate) fn open(config: &Config) -> Result<Option<EmptyDir>, Failure> {
        let data = &config.node.data;
        lost_quorum::complete_at_start(data)?;
        let content = content_of(config)?;
        match content {
            Content::Data => return Ok(None),
            Content::Empty => join::files::make_private_dir(data, config.access)?,
            Content::Draft(_) => {}
        }
        let held = HeldDir::open(data).map_err(in_file(data))?;
        let lock = held.create(LOCK).map_err(in_file(data))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => {
                return Err(IdentityError::InUse { dir: data.clone() }.into());
            }
            locked => locked.map_err(|error| Failure::storage(data, &error.into()))?,
        }
        Ok(Some(EmptyDir {
            config: config.clone(),
            held,
            content,
            _lock: lock,
        }))
    }

    pub(crate) fn draft(&self) -> Option<Draft> {
        match self.content {
            Content::Draft(draft) => Some(draft),
            _ => None,
        }
    }

    /// Checks that the path leads to this directory, and that nobody else has changed it.
    pub(crate) fn check(&self) -> Result<(), Interrupted> {
        match self.look()? == self.content {
            true => Ok(()),
            false => Err(Interrupted::Changed),
        }
    }

    /// Makes the draft of a founder.
    pub(crate) fn found(
        &mut self,
        id: u64,
        plan: Plan,
        seed: Option<&Seed>,
    ) -> Result<(), Interrupted> {
        let state = seed.map(|it| self.first_state(it, &plan)).transpose()?;
        let mut recipe = Recipe::new(plan.cluster, id, plan.members);
        recipe.state = state;
        self.replace_draft(recipe)
    }

    /// Makes the draft of a later member, which is not in its own first configuration.
    pub(crate) fn join(&mut self, id: u64, mut view: Membership) -> Result<(), Interrupted> {
        view.members.retain(|member| member.id != id);
        let mut recipe = Recipe::new(view.cluster, id, view.members);
        recipe.revoked = view.revoked;
        self.replace_draft(recipe)
    }

    /// Writes a draft, and removes it again. A node that cannot do that must not apply: each of its
    /// starts would add one member and remove another.
    pub(crate) fn prove_writable(&self, cluster: u32, id: u64) -> Result<(), Interrupted> {
        self.stage(Recipe::new(cluster, id, Vec::new()))?;
        let removed = self.held.remove(STAGING);
        Ok(removed.map_err(in_file(&self.config.node.data))?)
    }

    /// The content of the held directory, which only its path can read.
    fn look(&self) -> Result<Content, Interrupted> {
        let data = &self.config.node.data;
        let is_here = || self.held.is_at(data).map_err(in_file(data));
        let (was_here, content) = (is_here()?, content_of(&self.config));
        if !(was_here && is_here()?) {
            return Err(Interrupted::Changed);
        }
        Ok(content?)
    }

    fn replace_draft(&mut self, recipe: Recipe) -> Result<(), Interrupted> {
        // The old one goes first, because the disk may have no room for two.
        let mut old = PARTS.into_iter().chain([ADDRESSES, BUDGETS, REFUSALS]);
        self.change(|dir| old.try_for_each(|name| dir.remove(name)))?;
        self.content = Content::Empty;
        self.stage(recipe)?;
        self.change(|dir| {
            PARTS
                .iter()
                .try_for_each(|name| dir.move_up(STAGING, name))?;
            dir.remove(STAGING)
        })?;
        self.content = match self.look()? {
            made @ Content::Draft(_) => made,
            _ => return Err(Interrupted::Changed),
        };
        Ok(())
    }

    /// Checks the directory and changes it. After a crash in between, it counts as empty.
    fn change(&self, run: impl FnOnce(&HeldDir) -> io::Result<()>) -> Result<(), Interrupted> {
        self.check()?;
        let dir = &self.held;
        let marked = || {
            dir.create(UNFINISHED)?;
            dir.sync()?;
            run(dir)?;
            dir.sync()?;
            dir.remove(UNFINISHED)?;
            dir.sync()
        };
        Ok(marked().map_err(in_file(&self.config.node.data))?)
    }

    fn stage(&self, recipe: Recipe) -> Result<(), Interrupted> {
        let data = &self.config.node.data;
        self.held.remove(STAGING).map_err(in_file(data))?;
        let mut config = self.config.clone();
        config.node.data = data.join(STAGING);
        let written = recipe.write(&config);
        // A volume that came meanwhile explains any failure.
        self.check()?;
        Ok(written?)
    }

    fn first_state(&self, seed: &Seed, plan: &Plan) -> Result<FirstState, Failure> {
        let file = match seed {
            Seed::Etcd(takeover) => {
                return Ok(FirstState(
                    takeover.store()?.into_continued_state(plan.unix_us),
                ));
            }
            Seed::Backup(file) => file,
        };
        let (origin, store) = backup::read(file, backup::room(&self.config).data)?;
        if plan.backup != Some(origin.description) {
            let what = "the backup was replaced during the founding";
            return Err(Failure::new(ExitCode::Configuration, what)
                .in_file(file)
                .with_help("start again"));
        }
        backup::check_limits(&store, &self.config, file)?;
        Ok(FirstState(store.into_first_state(plan.unix_us)))
    }
}

impl Recipe {
    fn new(cluster: u32, node: u64, members: Vec<MemberAddress>) -> Recipe {
        Recipe {
            binding: Binding { cluster, node },
            members,
            revoked: Default::default(),
            state: None,
        }
    }

    fn write(self, config: &Config) -> Result<(), Failure> {
        let (data, cluster) = (&config.node.data, self.binding.cluster);
        join::make_data(&OsFs, data, self.binding, config)?;
        let (index, denied) = self.revoked;
        // Plain HTTP is closed unless the table of rights has opened it.
        let entries = denied.into_iter().chain([Denials::HTTP_CLOSED.to_owned()]);
        let revoked = Revoked {
            cluster,
            index,
            entries: entries.collect(),
        };
        revoked.write(data).map_err(in_file(data))?;
        if let Some(state) = self.state {
            install(state, cluster, &self.members, config)
                .map_err(|error| Failure::from(&error))?;
        }
        let new = NewIdentity {
            cluster: ClusterId(cluster),
            cluster_name: config.cluster.name.clone(),
            node: self.binding.node,
            name: config.node.name.clone(),
            members: self.members,
        };
        Ok(identity::create(&OsFs, data, &new)?)
    }
}

impl From<Failure> for Interrupted {
    fn from(failure: Failure) -> Interrupted {
        Interrupted::Failed(failure)
    }
}

fn install(
    state: FirstState,
    cluster: u32,
    members: &[MemberAddress],
    config: &Config,
) -> Result<(), SnapshotDirError> {
    let index = state.store().applied_index();
    let mut snapshot = restore::receive(&OsFs, config, cluster, members, index)?.without_state();
    let (sender, pieces) = mpsc::sync_channel(0);
    thread::scope(|scope| {
        // Encodes while the disk syncs, and frees the state while the file is read back.
        scope.spawn(move || send_pieces(state.blocks(cluster, members), sender));
        pieces
            .into_iter()
            .try_for_each(|piece: Vec<u8>| snapshot.write(&piece))?;
        snapshot.store().map(drop)
    })
}

fn send_pieces(
    blocks: SnapshotWriter,
    sender: SyncSender<Vec<u8>>,
) -> Result<(), SendError<Vec<u8>>> {
    let mut piece = Vec::new();
    for block in blocks {
        if piece.len() + block.len() > AHEAD_BYTES {
            sender.send(std::mem::replace(
                &mut piece,
                Vec::with_capacity(AHEAD_BYTES),
            ))?;
        }
        piece.extend_from_slice(&block);
    }
    sender.send(piece)
}

/// What a data directory holds. Fails if it has no data, but etcd has some there.
fn content_of(config: &Config) -> Result<Content, Failure> {
    let data = &config.node.data;
    let takes_over = config.as_etcd.as_ref().is_some_and(|it| it.takes_over);
    match (
        Content::of(&OsFs, data)?,
        etcd_near(data).filter(|_| !takes_over),
    ) {
        (Content::Empty | Content::Draft(_), Some(member)) => Err(belongs_to_etcd(&member)),
        (content, _) => Ok(content),
    }
}

/// etcd keeps `member` at the root of its volume, which is the directory above that of a node's
/// data, or there in `default.etcd`. Bitnami's image keeps it in `data`.
pub(crate) fn etcd_near(data: &Path) -> Option<PathBuf> {
    let below = |dir: &Path| ["member", "default.etcd/member"].map(|name| dir.join(name));
    let mut members = data.ancestors().take(2).flat_map(below);
    members.find(|member| {
        !member.join("snap").is_file() && member.join("wal").is_dir()
            || member.join("snap").is_dir()
    })
}

pub(crate) fn belongs_to_etcd(member: &Path) -> Failure {
    let what = "the directory has data of etcd, which this node does not take over";
    Failure::new(ExitCode::Configuration, what)
        .in_file(member)
        .with_help(
            "run `kvd etcd --data-dir` with the directory above `member`, or use an empty directory (docs/guides/migrate-from-etcd.md)",
        )
}
