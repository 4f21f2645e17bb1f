//! `kvd secret`: makes the shared secret, once.

use std::io::ErrorKind;
use std::path::Path;

use kvd_client::durable_file;
use raft_net::pki::SharedSecret;
use raft_net::{Access, ClusterId};

use crate::exit::Failure;

pub(super) fn run(file: &Path) -> Result<String, Failure> {
    let outcome = match durable_file::create(file, SharedSecret::generate().as_bytes(), 0o600) {
        Ok(()) => "has a new secret",
        Err(error) if error.kind() == ErrorKind::AlreadyExists => "keeps its secret",
        Err(error) => return Err(Failure::storage(file, &error)),
    };
    SharedSecret::load(file, Access::Group, ClusterId::NONE)?;
    Ok(format!("{} {outcome}\n", file.display()))
}
