//! `--force-new-cluster`: the recovery of `kvd recover apply`, tried once.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use kvd_client::durable_file;
use kvd_core::storage::data_dir::LOCK;
use kvd_core::storage::identity::IdentityError;
use kvd_store::machine::Machines;

use super::directory::Directory;
use super::given::Given;
use crate::config::Config;
use crate::exit::Failure;
use crate::offline::lost_quorum::{plan_for, recover};

/// The flag, and the file that says that the last start had it.
const NAME: &str = "force-new-cluster";

/// A refused start counts too. A service would otherwise repeat it until the others are away for a moment.
pub(super) fn follow(given: &Given, dir: &Directory, config: &Config) -> Result<(), Failure> {
    let (mark, data) = (dir.path.join(NAME), &dir.places.data);
    let failed = |error| Failure::storage(&mark, &error);
    let (is_given, was_given) = (given.is_on(NAME)?, mark.try_exists().map_err(failed)?);
    if is_given == was_given {
        if is_given {
            tracing::warn!(
                "--{NAME} does nothing, because the last start had it too; to let it act, remove {mark:?}"
            );
        }
        return Ok(());
    }
    if File::open(data.join(LOCK))
        .is_ok_and(|it| matches!(it.try_lock(), Err(TryLockError::WouldBlock)))
    {
        return Err(IdentityError::InUse { dir: data.clone() }.into());
    }
    set_mark(&mark, is_given).map_err(failed)?;
    match is_given && dir.has_data {
        true => go_on_alone(data, config, &mark),
        false => Ok(()),
    }
}

fn set_mark(file: &Path, is_set: bool) -> io::Result<()> {
    match is_set {
        true => durable_file::create(file, b"", 0o600),
        false => fs::remove_file(file),
    }
}

fn go_on_alone(data: &Path, config: &Config, mark: &Path) -> Result<(), Failure> {
    let survivors = plan_for(&[data.to_owned()], &Machines::new(), Some(config))?;
    if survivors.plan().has_quorum {
        tracing::info!("--{NAME} does nothing, because this node is the only voter");
        return Ok(());
    }
    survivors.check_members().map_err(|failure| {
        failure.with_help(format!(
            "the next start is an ordinary one. To try again, stop the other members, and remove {mark:?}. \
             Members that cannot be asked need `kvd recover apply {data:?} --abandon NAMES`"
        ))
    })?;
    let excluded = survivors.plan().others().join(", ");
    let before = recover(survivors)?;
    tracing::warn!(
        excluded,
        ?before,
        "this node goes on alone; add the others with etcdctl member add, and start them empty"
    );
    Ok(())
}
