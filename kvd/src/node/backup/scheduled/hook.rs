//! Runs the hook of a backup in a process group of its own, so that it ends with its children.

use std::io::{self, BufRead as _, BufReader, PipeWriter, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};

/// Environment variable with the path of the backup.
const FILE_VARIABLE: &str = "KVD_BACKUP_FILE";

/// What systemd tells the node about itself, see systemd.exec(5). A hook would take it for its own.
/// `CREDENTIALS_DIRECTORY` stays, because a unit passes the secrets of an upload that way.
const MANAGER_VARIABLES: [&str; 20] = [
    "NOTIFY_SOCKET",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
    "LISTEN_FDS",
    "LISTEN_FDNAMES",
    "LISTEN_PID",
    "LISTEN_PIDFDID",
    "FDSTORE",
    "MAINPID",
    "MANAGERPID",
    "SYSTEMD_EXEC_PID",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "MEMORY_PRESSURE_WATCH",
    "MEMORY_PRESSURE_WRITE",
    "RUNTIME_DIRECTORY",
    "STATE_DIRECTORY",
    "CACHE_DIRECTORY",
    "LOGS_DIRECTORY",
    "CONFIGURATION_DIRECTORY",
];

/// Time between TERM and KILL.
pub(super) const GRACE: Duration = Duration::from_secs(1);
/// How often a running hook is checked.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Longer lines of a hook's output are logged in pieces.
const LINE_BYTES_MAX: u64 = 4096;

/// A running hook.
pub(super) struct Hook {
    pub(super) program: PathBuf,
    pub(super) file: PathBuf,
    child: Child,
}

impl Hook {
    /// Starts the program, without a shell.
    pub(super) fn start(program: &Path, file: PathBuf) -> Result<Hook, String> {
        let failed = |error: io::Error| format!("{}: {error}", program.display());
        let out = logged(|line| tracing::info!(line, "output of the backup hook"));
        let errors = logged(|line| tracing::warn!(line, "output of the backup hook"));
        let mut command = Command::new(program);
        command
            .arg(&file)
            .env(FILE_VARIABLE, &file)
            .stdin(Stdio::null())
            .stdout(out.map_err(failed)?)
            .stderr(errors.map_err(failed)?)
            .process_group(0);
        for name in MANAGER_VARIABLES {
            command.env_remove(name);
        }
        Ok(Hook {
            child: command.spawn().map_err(failed)?,
            program: program.to_owned(),
            file,
        })
    }

    /// The result, if the program has ended.
    pub(super) fn result(&mut self) -> Option<Result<(), String>> {
        Some(match self.child.try_wait().transpose()? {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(self.failure(&status.to_string())),
            Err(error) => Err(self.failure(&error.to_string())),
        })
    }

    pub(super) fn failure(&self, why: &str) -> String {
        format!("{} {}: {why}", self.program.display(), self.file.display())
    }

    /// Ends all processes of the group that are left.
    pub(super) fn end(mut self) {
        if let Err(error) = self.end_group() {
            tracing::warn!(hook = %self.program.display(), %error, "the hook could not be ended");
        }
    }

    fn end_group(&mut self) -> io::Result<()> {
        let group = Pid::from_child(&self.child);
        let deadline = Instant::now() + GRACE;
        // Signals fail if the group is empty.
        let mut is_left = kill_process_group(group, Signal::TERM).is_ok();
        while is_left && Instant::now() < deadline {
            sleep(CHECK_INTERVAL);
            self.child.try_wait()?;
            is_left = test_kill_process_group(group).is_ok();
        }
        if is_left {
            let _ = kill_process_group(group, Signal::KILL);
        }
        // The program itself may have left its group.
        self.child.kill()?;
        self.child.wait().map(drop)
    }
}

/// A pipe whose lines go to the log of the node. Written there directly, they would break its
/// format.
fn logged(log: fn(&str)) -> io::Result<PipeWriter> {
    let (reader, writer) = io::pipe()?;
    let mut reader = BufReader::new(reader);
    let copy = move || {
        loop {
            let mut line = Vec::new();
            match (&mut reader)
                .take(LINE_BYTES_MAX)
                .read_until(b'\n', &mut line)
            {
                Ok(0) => return,
                Ok(_) => log(String::from_utf8_lossy(&line).trim_end()),
                Err(error) => return tracing::warn!(%error, "output of the backup hook not read"),
            }
        }
    };
    let thread = std::thread::Builder::new().name("kvd-hook".to_owned());
    thread.spawn(copy).map(|_| writer)
}
