//! Exports the keys of a backup of kvd, or of a snapshot of etcd.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use kvd_api::command::KeyRange;
use kvd_api::span::Span;
use kvd_client::backup;
use kvd_etcd_files::Database;
use kvd_store::Store;
use kvd_store::store::rebuild::Room;

use super::Output;
use crate::command::shown;
use crate::document::failure::ErrorKind;
use crate::fault::Fault;
use crate::moment::local;
use crate::output::Printer;

const PIECE_BYTES: usize = 256 << 10;

/// The whole file is verified before the first key is printed.
pub(super) fn export(
    file: &Path,
    range: &KeyRange,
    out: &mut Output,
    printer: &Printer,
) -> Result<(), Fault> {
    let (store, origin) = read(file)?;
    let (span, revision) = (Span::from(range), store.revision());
    printer.note(format_args!("{origin}, at revision {revision}"));
    let items = store.visit_items(&span, revision);
    for item in items.expect("the present revision can be read").flatten() {
        out.add_unless_lock(&item.to_key_value(true), item.lease)?;
    }
    Ok(())
}

/// The state, and where it comes from.
fn read(file: &Path) -> Result<(Store, String), Fault> {
    let unreadable = |error| Fault::usage(format!("{}: {error}", file.display()));
    let mut input = BufReader::with_capacity(PIECE_BYTES, File::open(file).map_err(unreadable)?);
    if !kvd_api::etcd::is_snapshot(input.fill_buf().map_err(unreadable)?) {
        let (header, store) = backup::read(input, file)?;
        let (cluster, made) = (
            shown(header.cluster_name.as_bytes()),
            local(header.made_unix_ms),
        );
        return Ok((store, format!("a backup of cluster {cluster} from {made}")));
    }
    if !file.is_file() {
        let what = "a snapshot of etcd must be a regular file, and cannot come from a pipe";
        return Err(Fault::usage(format!("{}: {what}", file.display())));
    }
    let room = Room {
        data: u64::MAX,
        with_history: 0,
        history: 0,
    };
    let store = Database::open_snapshot(input.get_ref()).and_then(|it| it.read(room, &mut drop));
    let store = store.map_err(|error| {
        Fault::no(format!("{}: {error}", file.display())).with_kind(ErrorKind::BadBackup)
    })?;
    Ok((store, "a snapshot of etcd".to_owned()))
}
