//! Runs a command, and ends it together with the processes that it has started.
//!
//! The command stays in the process group of `kvctl`, so the terminal treats both as one job. That
//! group may also hold the caller of `kvctl`, so it is never signalled as a whole. Instead `kvctl`
//! adopts the orphans of the command, and signals its own descendants in the session.

mod processes;
mod spawn;
pub(crate) mod tied;

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getpgrp, getpid, kill_process, set_child_subreaper,
    test_kill_process, wait,
};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{Instant, timeout};

use self::processes::{descendants, is_zombie_of_another};
use crate::exit::ExitCode;
use crate::fault::Fault;

/// The first and the longest time between two looks at a job that is ending. Each look reads all of
/// `/proc`. The end of a child causes one at once, so these only find what changes without that.
const LOOK_MIN: Duration = Duration::from_millis(10);
const LOOK_MAX: Duration = Duration::from_secs(1);

/// A running command.
pub(crate) struct Job {
    command: Pid,
    code: Option<u8>,
    /// Children from before the job, such as the `tee` of `kvctl lock ... > >(tee log)`.
    inherited: Vec<Pid>,
    child_ended: unix::Signal,
    /// The time until the next look.
    look_after: Duration,
}

/// Processes of a job that go on, because they belong to another user.
pub(crate) struct Unstoppable(Vec<Pid>);

impl Job {
    /// Starts a command with additional variables. Without `input`, it reads that of `kvctl`.
    pub(crate) fn start(
        command: &[OsString],
        variables: &[(&str, OsString)],
        input: Option<OwnedFd>,
    ) -> io::Result<Job> {
        let child_ended = unix::signal(SignalKind::child())?;
        set_child_subreaper(Some(getpid()))?;
        let inherited = match reap(|_, _| {}) {
            true => descendants(&[]),
            false => Vec::new(),
        };
        Ok(Job {
            command: spawn::spawn(command, variables, input)?,
            code: None,
            inherited,
            child_ended,
            look_after: LOOK_MIN,
        })
    }

    /// The exit code of the command as a shell shows it, if it has ended.
    pub(crate) fn code(&mut self) -> Option<u8> {
        reap(|process, code| {
            if process == self.command {
                self.code.get_or_insert(code);
            }
        });
        self.code
    }

    /// Waits for the command itself, and returns its [code](Job::code).
    pub(crate) async fn wait(&mut self) -> u8 {
        loop {
            if let Some(code) = self.code() {
                return code;
            }
            self.child_ended.recv().await;
        }
    }

    /// Waits until the processes that the command has left behind have ended too.
    pub(crate) async fn wait_for_all(&mut self) {
        while !self.left().is_empty() {
            self.wait_for_next_look(LOOK_MAX).await;
        }
    }

    /// Gives Ctrl-C to a command that the terminal does not reach: one that has made a process
    /// group of its own, as `timeout` does.
    pub(crate) fn pass_on_ctrl_c(&mut self) {
        if self.code().is_none() && getpgid(Some(self.command)) != Ok(getpgrp()) {
            send(&[self.command], Signal::INT);
        }
    }

    /// Sends TERM to all processes of the job, and KILL to those that are left after `grace`.
    /// Returns when none is left that `kvctl` may signal.
    pub(crate) async fn stop(&mut self, grace: Duration) -> Result<(), Unstoppable> {
        let deadline = Instant::now() + grace;
        let mut left = self.left();
        send(&left, Signal::TERM);
        while !left.is_empty() && Instant::now() < deadline {
            self.wait_for_next_look(deadline - Instant::now()).await;
            left = self.left();
        }
        self.look_after = LOOK_MIN;
        while !left.is_empty() {
            send(&left, Signal::KILL);
            left.retain(|process| !is_zombie_of_another(*process));
            if !left.is_empty() && left.iter().all(|process| is_foreign(*process)) {
                return Err(Unstoppable(left));
            }
            self.wait_for_next_look(LOOK_MAX).await;
            left = self.left();
        }
        Ok(())
    }

    fn left(&mut self) -> Vec<Pid> {
        let has_ended = self.code().is_some();
        let mut left = descendants(&self.inherited);
        if !has_ended && !left.contains(&self.command) {
            left.push(self.command);
        }
        left
    }

    async fn wait_for_next_look(&mut self, at_most: Duration) {
        let time = self.look_after.min(at_most);
        if timeout(time, self.child_ended.recv()).await.is_err() {
            self.look_after = (self.look_after * 2).min(LOOK_MAX);
        }
    }
}

impl fmt::Display for Unstoppable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<String> = self.0.iter().map(Pid::to_string).collect();
        write!(f, "processes of another user go on: {}", ids.join(", "))
    }
}

impl From<Unstoppable> for Fault {
    fn from(unstoppable: Unstoppable) -> Fault {
        Fault::new(ExitCode::Internal, "the command could not be stopped").with_known(unstoppable)
    }
}

/// Collects the children that have ended, with their exit codes. Returns whether others are left.
fn reap(mut take: impl FnMut(Pid, u8)) -> bool {
    loop {
        let (process, status) = match wait(WaitOptions::NOHANG) {
            Ok(Some(ended)) => ended,
            Ok(None) => return true,
            Err(_no_children) => return false,
        };
        let of_signal = status.terminating_signal().map(|number| 128 + number);
        let code = status.exit_status().or(of_signal);
        take(
            process,
            code.and_then(|it| u8::try_from(it).ok()).unwrap_or(1),
        );
    }
}

fn send(processes: &[Pid], signal: Signal) {
    for process in processes {
        // It may have ended, or belong to another user. The next look shows that.
        let _ = kill_process(*process, signal);
    }
}

fn is_foreign(process: Pid) -> bool {
    test_kill_process(process) == Err(Errno::PERM)
}
