//! Holds up the start of a node.

use std::fs::File;
use std::path::Path;

use rustix::fs::{CWD, FileType, Mode, mknodat};

/// Starts a node, which then waits until the returned file is dropped. The file is its deny list,
/// here a named pipe, which a node reads before it serves. It reads the list twice: first to check
/// that its certificate is valid yet, and then during the start.
///
/// # Panics
/// The list cannot be replaced.
pub fn hold_up_start(list: &Path, start: impl FnOnce()) -> File {
    let make = || {
        std::fs::remove_file(list).expect("join makes an empty one");
        let mode = Mode::RUSR | Mode::WUSR | Mode::ROTH;
        mknodat(CWD, list, FileType::Fifo, mode, 0).expect("the test owns the directory");
    };
    make();
    start();
    // This blocks until the node opens the pipe.
    let first = File::create(list).expect("the test owns the file");
    make();
    drop(first);
    let second = File::create(list).expect("the test owns the file");
    std::fs::remove_file(list).expect("the test owns the file");
    second
}
