//! The program `kvd`.

#![forbid(unsafe_code)]

use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use mimalloc::sys::mi_option_purge_delay;

/// The link to this program with which the image starts.
const ENTRY_POINT: &str = "kvd-entry";

/// How long the allocator keeps freed memory by default.
const PURGE_DELAY_MS: std::ffi::c_long = 1_000;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if std::env::args_os()
        .next()
        .is_some_and(|name| name == ENTRY_POINT)
    {
        return enter();
    }
    kvd::cli::main_with_allocator(kvd::node::Allocator {
        release: || mimalloc::collect(true),
        set_eager: |is_eager| {
            let delay_ms = if is_eager { 0 } else { PURGE_DELAY_MS };
            mimalloc::option_set(mi_option_purge_delay, delay_ms);
        },
    })
}

/// Becomes the program that the first argument names, or else `kvd` with all arguments. The image
/// has no shell to do that.
fn enter() -> ExitCode {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let named = words
        .split_first()
        .map(|(program, rest)| Command::new(program).args(rest).exec());
    let error = match named {
        Some(error) if error.kind() != ErrorKind::NotFound => error,
        _ => Command::new("kvd").args(&words).exec(),
    };
    eprintln!("error: the command cannot be run: {error}");
    // The code of a shell.
    ExitCode::from(126)
}
