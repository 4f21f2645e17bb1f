//! Finds the data and the configuration of a node from the directory that the operator gives.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kvd_client::node_dir;
use raft_log::fs::ReadOnlyFs;

use super::switch;
use crate::config::Places;
use crate::exit::{ExitCode, Failure};
use crate::identity::{self, IdentityError};

/// Where the files of a surviving node are.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    /// The data directory, as an absolute path without links.
    pub(super) data: PathBuf,
    /// The directory that has the configuration and the key, unless they are those of the service.
    pub(super) home: PathBuf,
}

impl Directory {
    /// `dir` is a data directory or a node's directory.
    pub(super) fn find(dir: &Path) -> Result<Directory, Failure> {
        let data = node_dir::data_dir(dir)?;
        check_complete(&data)?;
        let absolute = |path: &Path| {
            let resolved = path.canonicalize();
            resolved.map_err(|error| Failure::storage(path, &error))
        };
        let (dir, data) = (absolute(dir)?, absolute(&data)?);
        let home = match data.parent() {
            Some(parent) if dir == data => parent.to_owned(),
            Some(_) | None => dir,
        };
        Ok(Directory { data, home })
    }

    /// The command that starts the node, for messages.
    pub(super) fn start_command(&self) -> String {
        let config = Places::below(&self.home).config;
        match config.is_file() && config != Places::system().config {
            true => format!("kvd run --config {}", config.display()),
            false => "systemctl start kvd".to_owned(),
        }
    }
}

fn check_complete(data: &Path) -> Result<(), Failure> {
    if switch::is_interrupted(data) {
        let what = "a recovery was interrupted here after it had taken effect";
        return Err(Failure::new(ExitCode::NoIdentity, what)
            .in_file(data)
            .with_help("start the node: it completes that first"));
    }
    if identity::exists(&ReadOnlyFs, data)? {
        return Ok(());
    }
    std::fs::read_dir(data).map_err(|error| match error.kind() == ErrorKind::NotFound {
        true => Failure::new(ExitCode::Usage, &error).in_file(data),
        false => Failure::storage(data, &error),
    })?;
    let dir = data.to_owned();
    Err(Failure::from(IdentityError::Missing { dir })
        .with_help("give a node's directory, or its data directory: node.data in kvd.toml"))
}
