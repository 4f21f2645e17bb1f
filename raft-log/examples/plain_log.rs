//! A log of payloads without Raft: append, read back, remove the end, remove the beginning.
//!
//! `cargo run -p raft-log --example plain_log [DIR]`

use std::error::Error;
use std::path::{Path, PathBuf};

use raft_log::{Binding, Options, OsFs, Wal};

/// The owner of the log. A log of another application is refused.
const BINDING: Binding = Binding {
    cluster: 0x0f1e_2d3c,
    node: 1,
};

fn main() -> Result<(), Box<dyn Error>> {
    match std::env::args().nth(1) {
        Some(dir) => run(&PathBuf::from(dir)),
        None => {
            let dir = std::env::temp_dir().join(format!("plain_log-{}", std::process::id()));
            run(&dir)?;
            Ok(std::fs::remove_dir_all(dir)?)
        }
    }
}

/// Makes a log in a directory that does not exist yet.
pub(crate) fn run(dir: &Path) -> Result<(), Box<dyn Error>> {
    let options = Options {
        segment_bytes: 1 << 20,
        max_bytes: 16 << 20,
        ..Options::default()
    };
    let (mut wal, _) = Wal::open_or_create(&OsFs, dir, BINDING, options.clone())?;
    if wal.last_index() > 0 {
        return Err(format!("{} holds entries already", dir.display()).into());
    }

    for line in ["first", "second", "third", "fourth", "fifth"] {
        wal.append_payload(line.as_bytes())?;
    }
    wal.sync()?; // All five, with one sync.

    wal.truncate_suffix(5)?; // The fifth is gone for good.
    wal.purge_prefix(1, wal.last_term())?; // The first is not needed any more.
    let last = wal.append_payload(b"another fifth")?;
    wal.close()?;

    let (wal, opened) = Wal::open(&OsFs, dir, BINDING, options)?;
    assert_eq!((opened.first_index, opened.last_index), (2, last));
    for entry in wal.reader().replay(..) {
        let entry = entry?;
        println!(
            "{}: {}",
            entry.index,
            String::from_utf8_lossy(&entry.payload)
        );
    }
    Ok(())
}
