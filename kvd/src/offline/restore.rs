//! Makes a new cluster that starts with the state of an old one.
//!
//! The new cluster has a new id, new keys and new nodes, so no part of the old one can take part in
//! it. All nodes start with the same state, and are founded together like those of any new cluster
//! (`docs/dev/design/012`).
//!
//! A bundle with a state consists of the line `kvd-restored VERSION BUNDLE_BYTES INDEX`, the text
//! of the bundle, and a snapshot that ends with the entry INDEX. `kvd join` puts the snapshot into
//! the data directory before it makes the identity. The first start of the node installs it like a
//! snapshot from a leader. In version 2 the line goes on with the lengths of the longest key and
//! value, from which `kvd join` sets the limits of the node.

#[cfg(feature = "server")]
pub(crate) mod backup;
mod draft;
mod sizes;

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use kvd_api::auth::{Credential, Principal, Role};
use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap::{ADMIN, BootstrapError, NewCluster};
use kvd_client::bundle::{Bundle, BundleError, JoinTerms};
use kvd_store::{SnapshotContext, SnapshotWriter, Store};
use raft_core::{Configuration, EntryId, LogIndex, NodeId, SnapshotMeta, Term};
use raft_log::{Fs, OsFs};
use raft_net::Access;

use crate::config::Config;
use kvd_core::storage::data_dir::snapshot_dir;
use kvd_core::storage::snapshots::Incoming;
use kvd_core::storage::snapshots::{
    CLUSTER_VERSION, RECEIVED_BYTES_MAX, SnapshotDir, SnapshotDirError, SnapshotOptions,
};

pub(crate) use sizes::Longest;

/// First word of a bundle with a state.
const MAGIC: &str = "kvd-restored";
/// Newest version of the first line. A state that the default limits allow is written in version 1.
const VERSION: u32 = 2;
/// Maximum length of the first line.
const LINE_BYTES_MAX: u64 = 80;
/// Maximum length of the bundle's text.
const BUNDLE_BYTES_MAX: u64 = 1 << 20;
/// Term of the last entry in the first state. No leader ever had this term.
const FIRST_TERM: Term = Term(1);
/// The state is copied in pieces of this size.
pub(crate) const PIECE_BYTES: usize = 256 << 10;

/// The state with which a new cluster starts.
///
/// To restore a [`Store`] in a program:
///
/// ```no_run
/// use std::time::SystemTime;
/// use kvd::bootstrap::{NewCluster, bundle_file};
/// use kvd::{join::join_file, restore::FirstState};
///
/// # fn example(old: kvd::kv::Store) -> Result<(), Box<dyn std::error::Error>> {
/// let nodes = [("n1", "10.0.0.1:7400"), ("n2", "10.0.0.2:7400"), ("n3", "10.0.0.3:7400")];
/// let cluster = NewCluster::new("prod", nodes)?;
/// let dir = std::path::Path::new("prod");
/// // As `NewCluster::write`, but each bundle also carries the state.
/// FirstState::of(old, SystemTime::now()).write(&cluster, dir)?;
/// // On each server, once, as `kvd join n1.kvd` does:
/// let (_, joined) = join_file(&bundle_file(dir, "n1"), Some("/srv/n1".as_ref()))?;
/// let node = kvd::node::Node::start(joined.config)?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct FirstState(pub(crate) Store);

impl FirstState {
    /// Keeps the keys, versions, rights and state machines of an old cluster, but neither its sessions nor
    /// its members. The revisions of the new cluster start at `now`, in microseconds since 1970, so
    /// they are higher than all earlier ones.
    #[must_use]
    pub fn of(old: Store, now: SystemTime) -> FirstState {
        let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_us = u64::try_from(since.as_micros()).unwrap_or(u64::MAX);
        let mut first = old.into_first_state(now_us);
        // Otherwise the users would have all keys in local reads, until the cluster has formed.
        first.begin_version_10(true);
        FirstState(first)
    }

    /// The state.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.0
    }

    /// The name in the new administrator's certificate: `admin`, or `admin-2` and so on if the state
    /// has revoked that. The revocation stays, because a password or a certificate of another
    /// authority may have that name too.
    #[must_use]
    pub fn admin_name(&self) -> String {
        let numbered = (2..).map(|number| format!("{ADMIN}-{number}"));
        let mut names = [ADMIN.to_owned()].into_iter().chain(numbered);
        // The state cannot tell the new certificate from an earlier one.
        let unknown = |name: &String| {
            Principal::new(Role::Admin, name).with_credential(Credential::Certificate(0))
        };
        let free = names.find(|name| self.0.admit(unknown(name).borrowed()).is_ok());
        free.expect("there are more names than revocations")
    }

    /// As [`NewCluster::write`], with the state in each bundle. `dir` must be new or empty, or
    /// hold what an interrupted call has left.
    ///
    /// # Errors
    /// As for [`NewCluster::write`]. Nothing is left in the directory, unless it had files before.
    pub fn write(&self, cluster: &NewCluster, dir: &Path) -> Result<Vec<Bundle>, BootstrapError> {
        let longest = Longest::of(&self.0);
        let write_bundle = |bundle: &Bundle, file: &Path| {
            let terms = cluster
                .extras()
                .terms_of(&bundle.node, JoinTerms::default());
            self.write_bundle(bundle, &terms, longest, file)
                .map_err(|source| BootstrapError::Io {
                    file: file.to_owned(),
                    source,
                })
        };
        let admin = self.admin_name();
        draft::fill(dir, |draft| cluster.write_for(&admin, draft, write_bundle))
    }

    fn write_bundle(
        &self,
        bundle: &Bundle,
        terms: &JoinTerms,
        longest: Longest,
        file: &Path,
    ) -> io::Result<()> {
        let text = bundle.encode_with(terms).map_err(io::Error::other)?;
        let handle = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(file)?;
        let mut out = BufWriter::new(handle);
        let (bytes, index) = (text.len(), self.0.applied_index());
        let Longest {
            key_bytes,
            value_bytes,
        } = longest;
        if longest.beyond_defaults().is_empty() {
            writeln!(out, "{MAGIC} 1 {bytes} {index}")?
        } else {
            writeln!(out, "{MAGIC} 2 {bytes} {index} {key_bytes} {value_bytes}")?
        }
        out.write_all(text.as_bytes())?;
        for block in self.blocks(bundle.cluster.0, &bundle.members) {
            out.write_all(&block)?;
        }
        let handle = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        handle.sync_all()
    }

    /// The state as a snapshot of the new cluster.
    pub(crate) fn blocks(&self, cluster: u32, members: &[MemberAddress]) -> SnapshotWriter {
        let meta = meta_of(members, self.0.applied_index());
        let context = SnapshotContext {
            term: meta.id.term.0,
            configuration: meta.configuration.encode().into(),
            configuration_index: meta.configuration_index.0,
            members: members.to_vec(),
            cluster,
            cluster_version: CLUSTER_VERSION,
        };
        SnapshotWriter::new(self.0.clone(), context)
    }
}

/// What the consensus core needs to know of the first state: all founders vote.
fn meta_of(members: &[MemberAddress], index: u64) -> SnapshotMeta {
    let voters = members.iter().map(|member| NodeId(member.id));
    SnapshotMeta {
        id: EntryId {
            index: LogIndex(index),
            term: FIRST_TERM,
        },
        configuration: Configuration::new(voters),
        configuration_index: LogIndex(0),
    }
}

/// Begins to store the first state in a data directory.
pub(crate) fn receive<F: Fs>(
    fs: &F,
    config: &Config,
    cluster: u32,
    members: &[MemberAddress],
    index: u64,
) -> Result<Incoming<F>, SnapshotDirError> {
    let options = SnapshotOptions {
        cluster,
        members: members.to_vec(),
        keep: config.snapshot.keep,
        reserve_bytes: config.log.reserve_bytes,
        received_bytes_max: RECEIVED_BYTES_MAX,
    };
    SnapshotDir::open(fs, &snapshot_dir(&config.node.data), options)?
        .begin_receive(&meta_of(members, index))
}

/// The state in a bundle file, not yet read.
#[derive(Debug)]
pub(crate) struct Carried {
    file: PathBuf,
    index: u64,
    /// Zero if the default limits allow the state.
    pub(crate) longest: Longest,
    snapshot: BufReader<File>,
}

impl Carried {
    /// Puts the state into a data directory without an identity. It must belong to the cluster of
    /// the bundle, and have its members.
    pub(crate) fn install(
        mut self,
        fs: &OsFs,
        bundle: &Bundle,
        config: &Config,
    ) -> Result<(), SnapshotDirError> {
        let mut incoming = receive(fs, config, bundle.cluster.0, &bundle.members, self.index)?;
        loop {
            let piece = self.snapshot.fill_buf();
            let piece = piece.map_err(|source| SnapshotDirError::read(&self.file, source))?;
            if piece.is_empty() {
                return incoming.finish().map(drop);
            }
            incoming.write(piece)?;
            let bytes = piece.len();
            self.snapshot.consume(bytes);
        }
    }
}

/// Opens a bundle file, with its state if it has one.
pub(crate) fn open_bundle(
    file: &Path,
    access: Access,
) -> Result<(Bundle, JoinTerms, Option<Carried>), BundleError> {
    let io_error = |source| BundleError::Io {
        file: file.to_owned(),
        source,
    };
    let handle = File::open(file).map_err(io_error)?;
    let mode = handle.metadata().map_err(io_error)?.mode() & 0o7777;
    let mut reader = BufReader::with_capacity(PIECE_BYTES, handle);
    let mut line = Vec::new();
    let mut first = reader.by_ref().take(LINE_BYTES_MAX);
    first.read_until(b'\n', &mut line).map_err(io_error)?;
    let line = String::from_utf8_lossy(&line);
    let Some(numbers) = line.strip_prefix(MAGIC) else {
        let (bundle, terms) = Bundle::read_file_with_access(file, access)?;
        return Ok((bundle, terms, None));
    };
    if !access.allows(mode) {
        let file = file.to_owned();
        return Err(BundleError::Permissions { file, mode });
    }
    let (bytes, index, longest) = parse_numbers(numbers)?;
    let mut text = Vec::new();
    let mut body = reader.by_ref().take(bytes);
    body.read_to_end(&mut text).map_err(io_error)?;
    let (bundle, terms) = Bundle::decode_with_terms(&String::from_utf8_lossy(&text))?;
    let state = Carried {
        file: file.to_owned(),
        index,
        longest,
        snapshot: reader,
    };
    Ok((bundle, terms, Some(state)))
}

/// Length of the bundle's text, and index and longest items of the state, from the first line.
fn parse_numbers(text: &str) -> Result<(u64, u64, Longest), BundleError> {
    let damaged = || BundleError::Damaged {
        why: "its first line is invalid".to_owned(),
    };
    let numbers = text.split_whitespace().map(str::parse::<u64>);
    let numbers = numbers.collect::<Result<Vec<_>, _>>();
    let numbers = numbers.map_err(|_| damaged())?;
    let (bytes, index, longest) = match numbers[..] {
        [version, ..] if version > u64::from(VERSION) => {
            let found = u32::try_from(version).unwrap_or(u32::MAX);
            return Err(BundleError::Newer { found });
        }
        [1, bytes, index] => (bytes, index, Longest::default()),
        [2, bytes, index, key_bytes, value_bytes] => (
            bytes,
            index,
            Longest {
                key_bytes,
                value_bytes,
            },
        ),
        _ => return Err(damaged()),
    };
    if bytes <= BUNDLE_BYTES_MAX && index > 0 {
        Ok((bytes, index, longest))
    } else {
        Err(damaged())
    }
}
