//! Ties a command to `kvctl`: it gets a signal when `kvctl` ends, even by `kill -9`.
//!
//! A process can only ask for that itself. So `kvctl` starts itself, asks, and becomes the command.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

use crate::fault::Fault;

/// This program. The path also works after an upgrade has replaced it.
pub(super) const OWN_PROGRAM: &str = "/proc/self/exe";

/// The first argument with which `kvctl` starts itself. The id of the parent, the number of the
/// signal and the command follow.
const BECOME: &str = "--become-job-of";

/// The words that run `command`, so that it gets `signal` when this process ends.
pub(crate) fn command(signal: Signal, command: &[OsString]) -> Vec<OsString> {
    let (parent, signal) = (std::process::id().to_string(), signal.as_raw().to_string());
    let head = [OWN_PROGRAM, BECOME, &parent, &signal].map(OsString::from);
    [&head, command].concat()
}

/// If this process was started with the words of [`command`], becomes the command.
pub(crate) fn become_command_if_asked() {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [flag, parent, signal, program, arguments @ ..] = &words[..] else {
        return;
    };
    let number = signal.to_str().and_then(|it| it.parse().ok());
    let signal = number.and_then(Signal::from_named_raw);
    if flag != BECOME || signal.is_none() {
        return;
    }
    // The allocator has turned them off, and the command would inherit that. Where this call fails,
    // that of the allocator has failed too.
    let _ = rustix::thread::disable_transparent_huge_pages(false);
    let error = match set_parent_process_death_signal(signal) {
        Err(error) => error.into(),
        Ok(()) if *parent != *Pid::as_raw(getppid()).to_string() => {
            io::Error::other("kvctl has ended")
        }
        Ok(()) => Command::new(program).args(arguments).exec(),
    };
    let fault = Fault::usage(format!("{}: {error}", program.display()));
    crate::output::write_stderr(&fault.render(false));
    // The codes of a shell.
    std::process::exit(if error.kind() == io::ErrorKind::NotFound {
        127
    } else {
        126
    });
}
