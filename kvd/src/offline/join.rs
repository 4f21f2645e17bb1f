//! Makes the files of a node from its secret bundle, once.
//!
//! The identity is written last, after everything else is synced. So a directory with an identity
//! is complete, and an interrupted join can be repeated. If the identity exists, a second join is
//! refused: the node must never start again with an empty log, because it would have forgotten its
//! votes.

mod failure;
pub(crate) mod files;
mod settings;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_client::bundle::{Bundle, BundleError, JoinTerms};
use raft_log::{Binding, CreateError, OpenError, OsFs, Wal};
use raft_net::{Access, CredentialError, Credentials};

use self::settings::Settings;
use crate::config::{Config, ConfigError, Places};
use crate::exit::Failure;
use crate::offline::lost_quorum;
use crate::offline::restore;
use crate::offline::restore::Carried;
use kvd_core::storage::data_dir::{log_dir, snapshot_dir};
use kvd_core::storage::identity;
use kvd_core::storage::identity::{IdentityError, NewIdentity};
use kvd_core::storage::snapshots::SnapshotDirError;

/// The system user that runs the service.
const USER: &str = "kvd";

/// Why a node could not join.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The bundle cannot be used.
    #[error(transparent)]
    Bundle(#[from] BundleError),
    /// The certificate in the bundle cannot be used.
    #[error("the certificate in the bundle cannot be used: {0}")]
    Credentials(#[from] CredentialError),
    /// The certificate in the bundle belongs to another node than the bundle.
    #[error("the bundle is for {expected}, its certificate for {found}")]
    OtherNode {
        /// The node in the bundle.
        expected: String,
        /// The node in the certificate.
        found: String,
    },
    /// The identity exists already, or could not be made.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log could not be made.
    #[error(transparent)]
    Create(#[from] CreateError),
    /// The log of an interrupted join belongs to another node, or is not empty.
    #[error("{} holds the log of another node or of an earlier start: join needs an empty \
             directory", .dir.display())]
    ForeignLog {
        /// The directory of the log.
        dir: PathBuf,
    },
    /// A log of an interrupted join could not be opened.
    #[error(transparent)]
    Open(OpenError),
    /// The state in the bundle is damaged, or cannot be stored.
    #[error("the state in the bundle: {0}")]
    State(#[from] SnapshotDirError),
    /// The bundle leads to an invalid configuration.
    #[error("the configuration made from the bundle is refused: {0}")]
    Config(#[from] ConfigError),
    /// A file could not be written.
    #[error("{}: {source}", .file.display())]
    Io {
        /// The file or directory.
        file: PathBuf,
        /// The error of the system.
        source: std::io::Error,
    },
}

/// The result of a join.
#[derive(Debug)]
pub struct Joined {
    /// The paths of the files.
    pub places: Places,
    /// The configuration as `kvd run` will read it.
    pub config: Config,
    /// The name under which an older configuration file was kept.
    pub kept: Option<PathBuf>,
}

/// The result of a join, with what only its report tells.
pub(crate) struct Outcome {
    pub(crate) joined: Joined,
    /// The copy of the former key and certificates.
    pub(crate) kept_tls: Option<PathBuf>,
    pub(crate) notes: Vec<String>,
}

/// Where the files of a node are made.
#[derive(Clone, Copy)]
pub(crate) enum Home<'a> {
    /// In the usual places of the machine, for the user of the service.
    System,
    /// Below a directory. The configuration has absolute paths, so it may be kept elsewhere.
    Fixed(&'a Path),
    /// Below a directory. The configuration has relative paths, so the directory may be moved.
    Movable(&'a Path),
}

impl<'a> From<Option<&'a Path>> for Home<'a> {
    fn from(dir: Option<&'a Path>) -> Home<'a> {
        dir.map_or(Home::System, Home::Fixed)
    }
}

/// Makes this machine the node of the bundle in a file. The file may also carry a state: see
/// [`FirstState`](restore::FirstState).
///
/// # Errors
/// As for [`join`].
pub fn join_file(file: &Path, dir: Option<&Path>) -> Result<(Bundle, Joined), Failure> {
    join_with_file(file, dir.into(), Access::Owner)
        .map(|(bundle, outcome)| (bundle, outcome.joined))
}

pub(crate) fn join_with_file(
    file: &Path,
    home: Home<'_>,
    access: Access,
) -> Result<(Bundle, Outcome), Failure> {
    let in_bundle = |error: JoinError| {
        let is_state = matches!(error, JoinError::State(SnapshotDirError::Refused { .. }));
        if is_state {
            let help = "copy the bundle again, and repeat the join";
            return Failure::from(error).in_file(file).with_help(help);
        }
        if matches!(
            error,
            JoinError::Bundle(_) | JoinError::Credentials(_) | JoinError::OtherNode { .. }
        ) {
            Failure::from(error).in_file(file)
        } else {
            error.into()
        }
    };
    let (bundle, terms, state) =
        restore::open_bundle(file, access).map_err(|error| in_bundle(error.into()))?;
    let outcome = join_with(&bundle, &terms, home, state, access).map_err(in_bundle)?;
    Ok((bundle, outcome))
}

/// Makes this machine the node of a bundle. With `dir`, all files are below that directory.
/// The node starts with an empty deny list; [`join_file`] takes the one in the file.
///
/// # Errors
/// Any [`JoinError`]. The join can be repeated unless the identity was made.
pub fn join(bundle: &Bundle, dir: Option<&Path>) -> Result<Joined, JoinError> {
    join_with(
        bundle,
        &JoinTerms::default(),
        dir.into(),
        None,
        Access::Owner,
    )
    .map(|outcome| outcome.joined)
}

pub(crate) fn join_with(
    bundle: &Bundle,
    terms: &JoinTerms,
    home: Home<'_>,
    state: Option<Carried>,
    access: Access,
) -> Result<Outcome, JoinError> {
    terms.check_time(SystemTime::now())?;
    check_certificate(bundle)?;
    let places = places(home)?;
    let fs = OsFs;
    if identity::exists(&fs, &places.data)? || lost_quorum::is_interrupted(&places.data) {
        return Err(IdentityError::Exists { dir: places.data }.into());
    }
    let former = files::read_former(&places.config)?;
    let former = former.as_deref().map(String::from_utf8_lossy);
    let longest = state.as_ref().map(|it| it.longest).unwrap_or_default();
    // Checked before the first file is written, so that a refusal leaves nothing behind.
    let Settings {
        text,
        config,
        notes,
    } = Settings::new(
        bundle,
        terms,
        home,
        &places,
        former.as_deref(),
        longest,
        access,
    )?;
    let kept_tls = files::keep_former_key(&places.tls, bundle, config.access)?;
    files::write_certificates(&places.tls, bundle, &terms.denied, config.access)?;
    let kept = files::write_config(&places.config, &text)?;
    let binding = Binding {
        cluster: bundle.cluster.0,
        node: bundle.node_id,
    };
    make_data(&fs, &places.data, binding, &config)?;
    files::write_revoked(&places.data, bundle, terms)?;
    if let Some(state) = state {
        state.install(&fs, bundle, &config)?;
    }
    if matches!(home, Home::System) {
        files::give_to(USER, &[&places.tls, &places.data])?;
    }
    make_identity(&fs, &places.data, bundle)?;
    if matches!(home, Home::System) {
        files::give_to(USER, &[&places.data])?;
    }
    let joined = Joined {
        places,
        config,
        kept,
    };
    Ok(Outcome {
        joined,
        kept_tls,
        notes,
    })
}

/// Whether a finished join has made this very node there. The join itself reports what cannot be read.
pub(crate) fn has_joined(bundle: &Bundle, dir: Option<&Path>) -> bool {
    let data = dir.map_or_else(Places::system, Places::below).data;
    let is_it =
        |owner: identity::Owner| (owner.cluster, owner.node) == (bundle.cluster, bundle.node_id);
    identity::look(&OsFs, &data).is_ok_and(is_it) && !lost_quorum::is_interrupted(&data)
}

/// Checks that the bundle and its certificate name the same node: only the certificate counts
/// later.
fn check_certificate(bundle: &Bundle) -> Result<(), JoinError> {
    let credentials = Credentials::from_pem(
        bundle.ca_pem.as_bytes(),
        bundle.cert_pem.as_bytes(),
        bundle.key_pem.as_bytes(),
    )?;
    let expected = raft_net::Identity::Node {
        cluster: bundle.cluster,
        name: bundle.node.clone(),
        id: bundle.node_id,
    };
    if *credentials.identity() == expected {
        return Ok(());
    }
    Err(JoinError::OtherNode {
        expected: expected.to_string(),
        found: credentials.identity().to_string(),
    })
}

fn places(home: Home<'_>) -> Result<Places, JoinError> {
    let (Home::Fixed(dir) | Home::Movable(dir)) = home else {
        return Ok(Places::system());
    };
    let io_error = |source| JoinError::Io {
        file: dir.to_owned(),
        source,
    };
    std::fs::create_dir_all(dir).map_err(io_error)?;
    Ok(Places::below(&dir.canonicalize().map_err(io_error)?))
}

/// Makes the data directory with an empty log.
fn make_data(fs: &OsFs, data: &Path, binding: Binding, config: &Config) -> Result<(), JoinError> {
    let log = log_dir(data);
    for dir in [data, &snapshot_dir(data), &log] {
        files::make_private_dir(dir, config.access)?;
    }

    let options = config.log.options();
    match Wal::create(fs, &log, binding, &options) {
        Ok(()) => Ok(()),
        Err(CreateError::Exists { .. }) => check_empty(fs, &log, binding, options),
        Err(error) => Err(error.into()),
    }
}

/// An interrupted join leaves a complete log without an identity. It must belong to this node and
/// be empty.
fn check_empty(
    fs: &OsFs,
    log: &Path,
    binding: Binding,
    options: raft_log::Options,
) -> Result<(), JoinError> {
    let foreign = || JoinError::ForeignLog {
        dir: log.to_owned(),
    };
    match Wal::open(fs, log, binding, options) {
        Ok((_, opened)) if opened.last_index == 0 && opened.term == 0 => Ok(()),
        Ok(_) | Err(OpenError::WrongBinding { .. }) => Err(foreign()),
        Err(error) => Err(JoinError::Open(error)),
    }
}

fn make_identity(fs: &OsFs, data: &Path, bundle: &Bundle) -> Result<(), JoinError> {
    // A node that is not a member of its own first configuration never campaigns before the log
    // makes it a voter.
    let members = bundle
        .members
        .iter()
        .filter(|member| !bundle.later || member.id != bundle.node_id)
        .cloned()
        .collect();
    let new = NewIdentity {
        cluster: bundle.cluster,
        cluster_name: bundle.cluster_name.clone(),
        node: bundle.node_id,
        name: bundle.node.clone(),
        members,
    };
    Ok(identity::create(fs, data, &new)?)
}
