//! Saves a drawing, without overwriting a file of another kind.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use kvd_client::durable_file::check_keys_stay;
use rustix::fs::{Access, access};

use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, write};

/// Bytes of an existing file that are read to tell what it is.
const PROBE_BYTES: u64 = 4_096;

/// How drawings begin.
const BEGINNINGS: [&[u8]; 3] = [b"<svg ", b"<!doctype html>", b"sequenceDiagram"];

/// Endings of the names of documents. No file of kvd has one of them.
const ENDINGS: [&str; 6] = ["svg", "html", "htm", "md", "mmd", "mermaid"];

/// The file `-` is standard output.
pub(super) fn save(file: &Path, text: &str, printer: &Printer) -> Result<(), Fault> {
    if file == Path::new("-") {
        return write(text.as_bytes());
    }
    check(file)?;
    std::fs::write(file, text).map_err(|error| unwritable(file, &error))?;
    printer.note(format_args!("wrote {}", file.display()));
    Ok(())
}

/// Checks that a drawing may be saved as this file.
pub(super) fn check(file: &Path) -> Result<(), Fault> {
    check_keys_stay(file, &[])
        .and_then(|()| check_is_replaceable(file))
        .and_then(|()| check_is_writable(file))
        .map_err(|error| unwritable(file, &error))
}

fn unwritable(file: &Path, error: &io::Error) -> Fault {
    let what = format!("{} cannot be written: {error}", file.display());
    Fault::new(ExitCode::Internal, what)
}

fn check_is_writable(file: &Path) -> io::Result<()> {
    if file.is_dir() {
        return Err(rustix::io::Errno::ISDIR.into());
    }
    let place = if file.exists() {
        file.to_owned()
    } else {
        file.with_file_name(".")
    };
    Ok(access(&place, Access::WRITE_OK)?)
}

/// A drawing replaces an earlier one, or a document. A slip of the shell's completion must not cost
/// a backup, a log, a certificate or a configuration.
fn check_is_replaceable(file: &Path) -> io::Result<()> {
    if !file.is_file() {
        return Ok(());
    }
    let mut begin = Vec::new();
    File::open(file)?
        .take(PROBE_BYTES)
        .read_to_end(&mut begin)?;
    let is_drawing = BEGINNINGS.iter().any(|it| begin.starts_with(it));
    let target = file.canonicalize()?;
    let ending = target.extension().unwrap_or_default();
    // A backup can have any name, but it has a zero byte in its header.
    let is_document =
        ENDINGS.iter().any(|it| ending.eq_ignore_ascii_case(it)) && !begin.contains(&0);
    if begin.is_empty() || is_drawing || is_document {
        Ok(())
    } else {
        Err(io::Error::other(
            "it exists and is not a drawing, so it is never overwritten; choose another name",
        ))
    }
}
