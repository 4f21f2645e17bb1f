//! Decides whether the database of a stopped etcd has all that its cluster has acknowledged.

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use kvd_api::wording::counted;
use kvd_etcd_files::{Database, Error, Founders, Log};

use crate::exit::{ExitCode, Failure};
use crate::offline::local::in_file;
use crate::offline::restore::PIECE_BYTES;
use crate::offline::restore::backup::etcd_failure;

const BY_SNAPSHOT: &str = "while etcd runs, stop its clients and run `etcdctl snapshot save FILE`; then run \
    `etcdutl snapshot restore FILE --data-dir NEW`, and start kvd on NEW without --wal-dir";
const FOR_CLUSTER: &str = "Stop all members first, and restore the same file on each, with its --name, \
    --initial-cluster and --initial-advertise-peer-urls";
const BY_CLEAN_STOP: &str = "start etcd here once more, and stop it with SIGTERM while no client writes; \
    the last request to etcd 3.4 must be a put";

/// Returns the founders if the directory was restored for several.
pub(super) fn require_whole(
    file: &File,
    path: &Path,
    wal: &Path,
) -> Result<Option<Founders>, Failure> {
    let refuse = |what: String, help: String| {
        Err(Failure::new(ExitCode::Configuration, what)
            .in_file(path)
            .with_help(help))
    };
    let database = Database::open(file).map_err(etcd_failure(path))?;
    let log = read_log(&path.with_file_name(""), wal)?;
    let members = &database.members().map_err(etcd_failure(path))? | &log.members;
    let founders = log.founders().filter(|_| members.len() > 1);
    if members.len() != 1 && founders.is_none() {
        let what = format!(
            "the cluster of this etcd has {}, and kvd takes over only a single one",
            counted(members.len(), "member")
        );
        return refuse(what, format!("{BY_SNAPSHOT}. {FOR_CLUSTER}"));
    }
    if log.has_v2_keys {
        let what = "etcd has keys of version 2 of its API, which kvd does not serve".to_owned();
        return refuse(what, format!("to go on without them: {BY_SNAPSHOT}"));
    }
    let applied = database.applied_index();
    if !(log.last_change..=log.last_index).contains(&applied) {
        let what = format!(
            "etcd may not have stopped cleanly: its database ends at entry {applied}, and its log at {}",
            log.last_index
        );
        return refuse(what, format!("{BY_CLEAN_STOP}. Or, {BY_SNAPSHOT}"));
    }
    Ok(founders)
}

fn read_log(snap: &Path, wal: &Path) -> Result<Log, Failure> {
    let mut log = match files(snap, "snap")?.pop() {
        Some(file) => Log::after_snap(&fs::read(&file).map_err(in_file(&file))?)
            .map_err(etcd_failure(&file))?,
        None => Log::default(),
    };
    let segments = files(wal, "wal")?;
    if segments.is_empty() {
        let what = "the log of etcd is missing, so its database may lack writes";
        return Err(Failure::new(ExitCode::Configuration, what).in_file(wal).with_help(
            "name its directory with --wal-dir. To go on without it, run `etcdutl snapshot restore \
             member/snap/db --skip-hash-check --data-dir NEW`, and start kvd on NEW without --wal-dir",
        ));
    }
    tracing::info!(segments = segments.len(), "checking the log of etcd");
    for file in segments {
        let mut reader =
            BufReader::with_capacity(PIECE_BYTES, File::open(&file).map_err(in_file(&file))?);
        log.scan(&mut reader).map_err(|error| match error {
            Error::Damaged(_) => {
                etcd_failure(&file)(error).with_help(format!("{BY_CLEAN_STOP}. Or, {BY_SNAPSHOT}"))
            }
            error => etcd_failure(&file)(error),
        })?;
    }
    Ok(log)
}

/// The files with this extension, in the order of their names. The directory may be missing.
pub(crate) fn files(dir: &Path, extension: &str) -> Result<Vec<PathBuf>, Failure> {
    let all = fs::read_dir(dir).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
    let mut all: Vec<PathBuf> = match all {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        all => all.map_err(in_file(dir))?,
    };
    all.retain(|it| it.extension().is_some_and(|it| it == extension));
    all.sort();
    Ok(all)
}
