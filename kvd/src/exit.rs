//! The exit codes of `kvd`, and the last log line of a run that fails.

mod errors;

use std::error::Error;
use std::path::PathBuf;
use std::{fmt, io, iter};

use nix::errno::Errno;

/// Exit code after the output was closed, as a shell shows it after SIGPIPE.
pub const OUTPUT_CLOSED: i32 = 141;

/// How a run of `kvd` ends. Service managers and scripts rely on the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum ExitCode {
    /// A clean stop.
    Clean = 0,
    /// A line of a demo script failed.
    ScriptFailed = 1,
    /// The command line is wrong.
    Usage = 2,
    /// Data is damaged and cannot be repaired by this node.
    DataDamaged = 65,
    /// Data was written by a newer program.
    FormatNewer = 66,
    /// A state machine of the user panicked, or the thread that applies a large command.
    MachineFailed = 70,
    /// The program could not bind an address or start.
    CannotStart = 71,
    /// A storage call failed.
    StorageIo = 74,
    /// Another process uses the directory.
    DirectoryInUse = 75,
    /// The directory has no identity, belongs to another node or cluster, or is older than the
    /// cluster has seen.
    NoIdentity = 76,
    /// Other users can read the keys or the data.
    Permissions = 77,
    /// The configuration or the certificates are wrong.
    Configuration = 78,
}

impl ExitCode {
    /// Every code, for documents and tests.
    pub const ALL: [ExitCode; 12] = [
        ExitCode::Clean,
        ExitCode::ScriptFailed,
        ExitCode::Usage,
        ExitCode::DataDamaged,
        ExitCode::FormatNewer,
        ExitCode::MachineFailed,
        ExitCode::CannotStart,
        ExitCode::StorageIo,
        ExitCode::DirectoryInUse,
        ExitCode::NoIdentity,
        ExitCode::Permissions,
        ExitCode::Configuration,
    ];

    /// The number for the operating system.
    #[must_use]
    pub fn number(self) -> u8 {
        self as u8
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        code.number().into()
    }
}

impl fmt::Display for ExitCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number())
    }
}

/// Why `kvd` ends with another code than [`ExitCode::Clean`].
///
/// Its text is the last line of the log: code, reason, and file, offset and index if there are any.
/// If a call of the system has failed, its error is the [source](Error::source).
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The exit code.
    pub code: ExitCode,
    /// What happened, in one line.
    pub what: String,
    /// The file that caused it.
    pub file: Option<PathBuf>,
    /// The position in that file.
    pub offset: Option<u64>,
    /// The log index.
    pub index: Option<u64>,
    /// What to do next.
    pub help: Option<String>,
    pub(crate) source: Option<Errno>,
    /// Whether it is the port of `http.listen` that could not be opened.
    pub(crate) is_of_http_port: bool,
}

impl Failure {
    /// A failure without a file or position.
    #[must_use]
    pub fn new(code: ExitCode, what: impl fmt::Display) -> Failure {
        Failure {
            code,
            what: what.to_string(),
            file: None,
            offset: None,
            index: None,
            help: None,
            source: None,
            is_of_http_port: false,
        }
    }

    /// A failure with the text and the source of `error`.
    pub(crate) fn of(code: ExitCode, error: &(dyn Error + 'static)) -> Failure {
        Failure::new(code, error).caused_by(error)
    }

    /// Takes the error of the system as the source, if `error` or one of its sources is one.
    pub(crate) fn caused_by(mut self, error: &(dyn Error + 'static)) -> Failure {
        let mut chain = iter::successors(Some(error), |&error| error.source());
        let number = chain.find_map(|error| error.downcast_ref::<io::Error>()?.raw_os_error());
        self.source = number.map(Errno::from_raw);
        self
    }

    /// Adds the file that caused the failure.
    #[must_use]
    pub fn in_file(mut self, file: impl Into<PathBuf>) -> Failure {
        self.file = Some(file.into());
        self
    }

    /// Adds advice.
    #[must_use]
    pub fn with_help(mut self, help: impl Into<String>) -> Failure {
        self.help = Some(help.into());
        self
    }

    /// The failure of a start because something needed is not available.
    #[must_use]
    pub fn start(what: &str, error: &(dyn Error + 'static)) -> Failure {
        Failure::new(
            ExitCode::CannotStart,
            format!("cannot start: {what}: {error}"),
        )
        .caused_by(error)
    }

    /// The failure of a storage call outside the log. Missing permissions have another code,
    /// because nothing is broken then.
    #[must_use]
    pub fn storage(file: impl Into<PathBuf>, error: &io::Error) -> Failure {
        let code = if error.kind() == io::ErrorKind::PermissionDenied {
            ExitCode::CannotStart
        } else {
            ExitCode::StorageIo
        };
        Failure::of(code, error).in_file(file)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exit {}: {}", self.code, self.what.replace('\n', " "))?;
        if let Some(file) = &self.file {
            write!(f, " file={}", file.display())?;
        }
        if let Some(offset) = self.offset {
            write!(f, " offset={offset}")?;
        }
        if let Some(index) = self.index {
            write!(f, " index={index}")?;
        }
        if let Some(help) = &self.help {
            write!(f, " help: {help}")?;
        }
        Ok(())
    }
}

/// The same text, because `main` prints the error that it returns in this form.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Failure {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.source.as_ref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_the_documented_numbers() {
        let numbers: Vec<u8> = ExitCode::ALL.iter().map(|code| code.number()).collect();
        assert_eq!(numbers, [0, 1, 2, 65, 66, 70, 71, 74, 75, 76, 77, 78]);
    }

    #[test]
    fn source_is_found_in_the_chain_of_errors_and_not_in_their_text() {
        let fault = raft_log::IoFault {
            file: "/d".into(),
            operation: "open",
            source: Errno::EACCES.into(),
        };
        let failure = Failure::start("the log", &fault);
        let source = failure.source().and_then(|source| source.downcast_ref());
        assert_eq!(source, Some(&Errno::EACCES));
        let text = io::Error::other(fault.to_string());
        assert!(Failure::start("the log", &text).source().is_none());
    }

    #[test]
    fn the_last_line_names_code_file_offset_and_index_on_one_line() {
        let failure = Failure {
            offset: Some(4096),
            index: Some(17),
            ..Failure::new(ExitCode::DataDamaged, "payload checksum\ndoes not fit")
                .in_file("/d/segment-1")
        };
        assert_eq!(
            failure.to_string(),
            "exit 65: payload checksum does not fit file=/d/segment-1 offset=4096 index=17"
        );
    }
}
