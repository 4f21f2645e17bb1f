//! Compares a configuration with the files around it, for `kvd run` and `kvd config`.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::config::Config;
use crate::exit::{ExitCode, Failure};
use kvd_api::cause::SystemError;
use kvd_client::node_dir::{self, NodeDirError};
use raft_net::{CredentialError, Credentials, Foreign};

/// Refuses a data directory that was given in place of a configuration.
pub(crate) fn refuse_data_dir(given: &Path) -> Result<(), Failure> {
    if !node_dir::is_data_dir(given) || node_dir::config_file(given).exists() {
        return Ok(());
    }
    let what = format!(
        "{} is a data directory, and has no configuration",
        given.display()
    );
    Err(Failure::new(ExitCode::Configuration, what)
        .with_help("give the configuration file, or the node's directory that has kvd.toml"))
}

/// Refuses a node's directory that leads to two data directories, as the commands that read data
/// do. A configuration file is not ambiguous, and neither is a flag that overrides `node.data`.
pub(crate) fn refuse_two_data_dirs(given: &Path, config: &Config) -> Result<(), Failure> {
    let Err(error) = node_dir::data_dir(given) else {
        return Ok(());
    };
    match &error {
        NodeDirError::Ambiguous { configured, .. } if *configured == config.node.data => {
            let file = node_dir::config_file(given);
            let file = file.display();
            Err(Failure::from(error).with_help(format!(
                "correct the paths in {file}, or give that file to use node.data as it is"
            )))
        }
        _ => Ok(()),
    }
}

/// Refuses a key that others can read, as a start does. Other faults of the certificates pass,
/// because a configuration may be checked on another machine, or by another user.
pub(crate) fn check_key_mode(config: &Config) -> Result<(), Failure> {
    let of_node = Credentials::load_with(&config.tls.dir, config.access).err();
    let of_etcd = config.etcd.as_ref().and_then(|etcd| {
        let own = etcd.certificate.as_ref()?;
        let read = Foreign::default().with_certificate(&own.cert, &own.key, config.access);
        read.err()
    });
    let mut errors = of_node.into_iter().chain(of_etcd);
    let wide = errors.find(|error| matches!(error, CredentialError::WidePermissions { .. }));
    wide.map_or(Ok(()), |error| Err(error.into()))
}

/// Adds the owner of a file that the node may not use. A bind mount often belongs to root.
pub(crate) fn name_owner(failure: Failure) -> Failure {
    let cause = SystemError::at_end_of(&failure.what).map(|it| it.kind);
    let is_denied = failure.help.is_none() && cause == Some(ErrorKind::PermissionDenied);
    let file = failure.file.as_ref();
    let file = file.and_then(|it| std::path::absolute(it).ok());
    let mut above = file.iter().flat_map(|file| file.ancestors());
    match above.find_map(|path| Some((path, path.metadata().ok()?))) {
        Some((path, found)) if is_denied => {
            let help = format!(
                "{} belongs to user {} and has mode {:04o}, and kvd runs as user {}; change its \
                 owner with chown, or run kvd as that owner",
                path.display(),
                found.uid(),
                found.mode() & 0o7777,
                rustix::process::geteuid().as_raw()
            );
            failure.with_help(help)
        }
        _ => failure,
    }
}
