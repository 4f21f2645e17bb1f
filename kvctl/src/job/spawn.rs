//! Starts a process with a chosen set of blocked signals. With `std::process`, it would inherit the
//! signals that [`Signals`](crate::signals::Signals) blocks.

use std::collections::BTreeMap;
use std::ffi::{CString, OsString};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt as _;

use nix::libc::STDIN_FILENO;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawnp};
use nix::sys::signal::{SigSet, Signal};
use rustix::process::Pid;

/// Starts a command with additional variables. It has `input` only as its standard input.
pub(super) fn spawn(
    command: &[OsString],
    variables: &[(&str, OsString)],
    input: RawFd,
    blocked: &SigSet,
) -> io::Result<Pid> {
    let words = command.iter().map(|word| CString::new(word.as_bytes()));
    let words = words.collect::<Result<Vec<_>, _>>()?;
    let program = words.first().expect("a command has a program");
    let mut files = PosixSpawnFileActions::init()?;
    files.add_dup2(input, STDIN_FILENO)?;
    files.add_close(input)?;
    let environment = environment(variables)?;
    let child = posix_spawnp(program, &files, &signals(blocked)?, &words, &environment)?;
    Ok(Pid::from_raw(child.as_raw()).expect("a child has an id"))
}

fn signals(blocked: &SigSet) -> io::Result<PosixSpawnAttr> {
    let mut signals = PosixSpawnAttr::init()?;
    signals.set_sigmask(blocked)?;
    // Every Rust program ignores PIPE, and other programs do not expect that.
    signals.set_sigdefault(&Signal::SIGPIPE.into())?;
    signals.set_flags(
        PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK | PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF,
    )?;
    Ok(signals)
}

fn environment(variables: &[(&str, OsString)]) -> io::Result<Vec<CString>> {
    let mut all: BTreeMap<OsString, OsString> = std::env::vars_os().collect();
    for (name, value) in variables {
        all.insert(name.into(), value.clone());
    }
    let entries = all
        .iter()
        .map(|(name, value)| CString::new([name.as_bytes(), b"=", value.as_bytes()].concat()));
    Ok(entries.collect::<Result<_, _>>()?)
}
