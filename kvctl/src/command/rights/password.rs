//! Reads a new password and hashes it. Only the hash leaves this file.

use std::io::{self, IsTerminal as _, Read as _};

use kvd_api::rights::PasswordHash;
use kvd_api::rights::password::{PASSWORD_BYTES_MAX, PasswordError};
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};

use super::named;
use crate::cli::Global;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::write_stderr;

/// The longest line that a terminal of Linux delivers.
const LINE_BYTES_MAX: usize = 4_096;

/// Where the password comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Terminal,
    StandardInput,
}

impl Source {
    pub(super) fn of(password_stdin: bool) -> Source {
        if password_stdin {
            Source::StandardInput
        } else {
            Source::Terminal
        }
    }
}

pub(super) fn read(source: Source, user: &str, global: &Global) -> Result<PasswordHash, Fault> {
    let cannot_ask = |why| {
        let fault = Fault::usage(format!("the password cannot be asked for: {why}"));
        Err(fault.with_help("give it through a pipe or a file, with --password-stdin"))
    };
    let password = match (io::stdin().is_terminal(), source) {
        (true, _) if global.no_input => return cannot_ask("--no-input forbids prompts"),
        (true, _) => ask(user)?,
        (false, Source::Terminal) => return cannot_ask("standard input is no terminal"),
        (false, Source::StandardInput) => read_input()?,
    };
    if password.is_empty() {
        return Err(Fault::usage("the password is empty").with_known("nothing was changed"));
    }
    PasswordHash::new(&password).map_err(|error| match error {
        PasswordError::TooLong => Fault::usage(error),
        _ => Fault::new(ExitCode::Internal, error),
    })
}

/// One line, with or without its end.
fn read_input() -> Result<Vec<u8>, Fault> {
    let mut bytes = Vec::new();
    // One byte more than the longest password and its line end.
    let mut input = io::stdin().take(PASSWORD_BYTES_MAX as u64 + 3);
    input.read_to_end(&mut bytes).map_err(unreadable)?;
    let line = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.contains(&b'\n') {
        Err(Fault::usage(
            "standard input has several lines, and a password is one",
        ))
    } else {
        Ok(line.to_vec())
    }
}

fn ask(user: &str) -> Result<Vec<u8>, Fault> {
    let terminal = WithoutEcho::begin().map_err(unreadable)?;
    let password = terminal.ask(&format!("New password of {}: ", named(user)))?;
    if !password.is_empty() && terminal.ask("The same again: ")? != password {
        return Err(Fault::usage("the two passwords differ").with_known("nothing was changed"));
    }
    Ok(password)
}

fn unreadable(error: impl std::fmt::Display) -> Fault {
    Fault::usage(format!("standard input: {error}"))
}

/// The terminal does not show what is typed, until this is dropped.
struct WithoutEcho {
    before: Termios,
}

impl WithoutEcho {
    /// Ctrl-C ends the line instead of sending a signal, which would leave the echo off.
    fn begin() -> io::Result<WithoutEcho> {
        let before = termios::tcgetattr(io::stdin())?;
        let mut hidden = before.clone();
        hidden.local_modes -= LocalModes::ECHO | LocalModes::ISIG;
        hidden.local_modes |= LocalModes::ICANON;
        hidden.special_codes[SpecialCodeIndex::VEOL] =
            before.special_codes[SpecialCodeIndex::VINTR];
        termios::tcsetattr(io::stdin(), OptionalActions::Flush, &hidden)?;
        Ok(WithoutEcho { before })
    }

    fn ask(&self, prompt: &str) -> Result<Vec<u8>, Fault> {
        write_stderr(prompt);
        let mut line = vec![0; LINE_BYTES_MAX];
        let read = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut line[..]));
        write_stderr("\n");
        line.truncate(read.map_err(unreadable)?);
        match line.pop() {
            Some(b'\n') => Ok(line),
            _ => Err(Fault::new(ExitCode::Cancelled, "nothing was changed")),
        }
    }
}

impl Drop for WithoutEcho {
    fn drop(&mut self) {
        // Unread input may be a password, which the shell must not take for a command. This fails
        // only if the terminal is gone.
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Flush, &self.before);
    }
}
