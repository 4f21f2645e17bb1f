//! Runs the command of a watch, one run at a time.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::fault::Fault;
use crate::job::{Job, Launch};

/// Time between TERM and KILL for a command that runs when the watch is told to end.
const GRACE: Duration = Duration::from_secs(3);

pub(super) struct Runner {
    command: Vec<OsString>,
    /// The command while it runs.
    running: Option<Job>,
}

impl Runner {
    pub(super) fn new(command: Vec<OsString>) -> Runner {
        Runner {
            command,
            running: None,
        }
    }

    pub(super) fn has_command(&self) -> bool {
        !self.command.is_empty()
    }

    /// Returns the exit code. If this is cancelled, the command runs until [`Runner::stop`].
    pub(super) async fn run(
        &mut self,
        variables: &[(&str, OsString)],
        input: &[u8],
    ) -> Result<u8, Fault> {
        let job = self.start(variables, input);
        let job =
            job.map_err(|error| Fault::usage(format!("{}: {error}", self.command[0].display())))?;
        let job = self.running.insert(job);
        let code = job.wait().await;
        job.release();
        self.running = None;
        Ok(code)
    }

    /// The input is a file in memory. A daemon that inherits a pipe and never reads would block the watch.
    fn start(&self, variables: &[(&str, OsString)], input: &[u8]) -> io::Result<Job> {
        let file = File::from(memfd_create("input", MemfdFlags::CLOEXEC)?);
        file.write_all_at(input, 0)?;
        Job::start(&self.command, variables, Some(file.into()), Launch::Direct)
    }

    pub(super) async fn stop(self) -> Result<(), Fault> {
        if let Some(mut job) = self.running {
            job.stop(GRACE).await?;
        }
        Ok(())
    }
}
