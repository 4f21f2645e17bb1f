//! Compares a configuration with the files around it, for `kvd run` and `kvd config`.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::config::{Config, Trust};
use crate::exit::{ExitCode, Failure};
use crate::offline::issuer::MOUNTED;
use kvd_client::node_dir::{self, NodeDirError};
use raft_net::{CREDENTIAL_FILES, CredentialError, Credentials, Foreign, pem};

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

/// One warning for each CA in the node's files that admits no client. Files that are missing or
/// malformed pass, as in [`check_key_mode`].
pub(crate) fn unfit_authorities(config: &Config) -> Vec<String> {
    let own = own_files(config).map(|[ca, _]| (ca, true));
    let of_etcd = config.etcd.as_ref().and_then(|etcd| etcd.client_ca.clone());
    let mut warnings = Vec::new();
    for (file, is_own) in own.into_iter().chain(of_etcd.map(|file| (file, false))) {
        let found = match std::fs::read(&file) {
            Ok(text) => {
                raft_net::unfit_authorities(&pem::certificates(&text).unwrap_or_default(), is_own)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => vec![format!("its CAs were not checked: {error}")],
        };
        warnings.extend(
            found
                .iter()
                .map(|what| format!("{}: {what}", file.display())),
        );
    }
    warnings
}

/// Refuses a node's certificate from a CA that does not count, as a start does.
pub(crate) fn check_issuers(config: &Config) -> Result<(), Failure> {
    let find = || {
        let [ca, certificate] = own_files(config)?;
        let trusted = pem::certificates(&std::fs::read(ca).ok()?).ok()?;
        let chain = pem::chain(&std::fs::read(&certificate).ok()?).ok()?;
        let what = raft_net::unfit_issuer(&chain, &trusted)?;
        Some(Failure::new(ExitCode::Configuration, what).in_file(certificate))
    };
    let help = "the node would not start; have that CA signed again, or use another one";
    find().map_or(Ok(()), |failure| Err(failure.with_help(help)))
}

/// The cluster's own CA file and the node's certificate, if the node has such files.
fn own_files(config: &Config) -> Option<[PathBuf; 2]> {
    let (dir, names) = match config.self_start.as_ref().map(|start| &start.trust) {
        None => (&config.tls.dir, &CREDENTIAL_FILES[..]),
        Some(Trust::Mounted(dir)) => (dir, &MOUNTED[..]),
        Some(Trust::Secret(_) | Trust::Hosts(_) | Trust::Anybody) => return None,
    };
    Some([dir.join(names[0]), dir.join(names[1])])
}

/// Adds the owner of a file that the node may not use. A bind mount often belongs to root.
pub(crate) fn name_owner(failure: Failure) -> Failure {
    let cause = failure
        .source
        .map(|source| std::io::Error::from(source).kind());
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
