//! Runs the hook of a backup in a process group of its own, so that it ends with its children.

use std::io;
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

/// A running hook.
pub(super) struct Hook {
    pub(super) program: PathBuf,
    pub(super) file: PathBuf,
    child: Child,
}

impl Hook {
    /// Starts the program, without a shell.
    pub(super) fn start(program: &Path, file: PathBuf) -> Result<Hook, String> {
        let mut command = Command::new(program);
        command
            .arg(&file)
            .env(FILE_VARIABLE, &file)
            .stdin(Stdio::null())
            .process_group(0);
        for name in MANAGER_VARIABLES {
            command.env_remove(name);
        }
        let child = command.spawn();
        Ok(Hook {
            child: child.map_err(|error| format!("{}: {error}", program.display()))?,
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
