//! Runs a command, and ends it together with the processes that it has started.
//!
//! The command stays in the process group of `kvctl`, so the terminal treats both as one job. That
//! group may also hold the caller of `kvctl`, so it is never signalled as a whole. Instead a
//! [`keeper`] adopts the orphans of the command, and its descendants are signalled one by one. If the
//! keeper is killed, `kvctl` adopts them.

pub(crate) mod keeper;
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

use self::keeper::Keeper;
use self::processes::{Scope, descendants, is_zombie_of_another};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::signals;

/// The first and the longest time between two looks at a job that is ending. Each look reads all of
/// `/proc`. The end of a child causes one at once, so these only find what changes without that.
const LOOK_MIN: Duration = Duration::from_millis(10);
const LOOK_MAX: Duration = Duration::from_secs(1);

const KILLED: End = End {
    code: 128 + 9,
    is_own: false,
};

/// A running command.
pub(crate) struct Job {
    command: Pid,
    end: Option<End>,
    /// `None` once it has ended.
    keeper: Option<Keeper>,
    /// Daemons belong to the job, unless the command has ended by itself.
    scope: Scope,
    /// The command was told to stop, so its end is not its own.
    is_stopping: bool,
    /// Children from before the job, such as the `tee` of `kvctl lock ... > >(tee log)`.
    inherited: Vec<Pid>,
    child_ended: unix::Signal,
    /// The time until the next look.
    look_after: Duration,
}

/// How a command is started.
#[derive(Clone, Copy)]
pub(crate) enum Launch {
    /// By way of [`tied`]. A program that cannot be run gives the exit codes of a shell.
    Tied,
    /// A program that cannot be run is an error of [`Job::start`].
    Direct,
}

/// How a process has ended.
#[derive(Clone, Copy)]
struct End {
    /// As a shell shows it.
    code: u8,
    /// No signal has killed it.
    is_own: bool,
}

/// Processes of a job that go on, because they belong to another user.
pub(crate) struct Unstoppable(Vec<Pid>);

impl Job {
    /// Starts a command with additional variables. Without `input`, it reads that of `kvctl`.
    pub(crate) fn start(
        command: &[OsString],
        variables: &[(&str, OsString)],
        input: Option<OwnedFd>,
        launch: Launch,
    ) -> io::Result<Job> {
        let child_ended = unix::signal(SignalKind::child())?;
        set_child_subreaper(Some(getpid()))?;
        let inherited = if reap(|_, _| {}) {
            descendants(getpid(), &[], Scope::All)
        } else {
            Vec::new()
        };
        let (keeper, command) = Keeper::start(command, variables, input, launch)?;
        Ok(Job {
            command,
            end: None,
            keeper: Some(keeper),
            scope: Scope::All,
            is_stopping: false,
            inherited,
            child_ended,
            look_after: LOOK_MIN,
        })
    }

    /// The exit code of the command as a shell shows it, if it has ended.
    pub(crate) fn code(&mut self) -> Option<u8> {
        let (mut end, mut has_keeper_ended) = (None, false);
        reap(|process, its_end| {
            if process == self.command {
                end = Some(its_end);
            }
            has_keeper_ended |= process == self.reaper();
        });
        let reported = self.keeper.as_mut().and_then(Keeper::end_of_command);
        self.keeper.take_if(|_| has_keeper_ended);
        // A keeper that is killed may take the code along.
        let is_lost = has_keeper_ended && test_kill_process(self.command) == Err(Errno::SRCH);
        self.end = self.end.or(reported).or(end).or(is_lost.then_some(KILLED));
        self.end.map(|end| end.code)
    }

    /// Lets the processes that are left go on, also after the end of `kvctl`.
    pub(crate) fn release(&mut self) {
        if let Some(keeper) = self.keeper.take() {
            keeper.dismiss();
        }
    }

    /// Waits for the command itself, and returns its [code](Job::code). Unless the job is stopping,
    /// the caller must wait for [signals](signals::Signals) at the same time.
    pub(crate) async fn wait(&mut self) -> u8 {
        while self.code().is_none() {
            self.child_ended.recv().await;
        }
        // A signal for the whole group may be why the command has exited, so it goes first.
        while !self.is_stopping && signals::is_pending() {
            tokio::task::yield_now().await;
        }
        let end = self.end.expect("the command has ended");
        if end.is_own && !self.is_stopping {
            self.scope = Scope::own_session();
            if let Some(keeper) = &mut self.keeper {
                keeper.spare_daemons();
            }
        }
        end.code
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
        self.is_stopping = true;
        if self.code().is_none() && getpgid(Some(self.command)) != Ok(getpgrp()) {
            send(&[self.command], Signal::INT);
        }
    }

    /// Sends a signal to the command alone.
    pub(crate) fn pass_on(&mut self, signal: Signal) {
        if self.code().is_none() {
            send(&[self.command], signal);
        }
    }

    /// Sends TERM to all processes of the job, and KILL to those that are left after `grace`.
    /// Returns when none is left that `kvctl` may signal.
    pub(crate) async fn stop(&mut self, grace: Duration) -> Result<(), Unstoppable> {
        self.is_stopping = true;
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
            left.retain(|process| !is_zombie_of_another(*process, self.reaper()));
            if !left.is_empty() && left.iter().all(|process| is_foreign(*process)) {
                return Err(Unstoppable(left));
            }
            self.wait_for_next_look(LOOK_MAX).await;
            left = self.left();
        }
        self.release();
        Ok(())
    }

    /// The process that adopts the orphans.
    fn reaper(&self) -> Pid {
        self.keeper.as_ref().map_or_else(getpid, |keeper| keeper.id)
    }

    fn left(&mut self) -> Vec<Pid> {
        let has_ended = self.code().is_some();
        let mut left = descendants(self.reaper(), &self.inherited, self.scope);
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

/// Collects the children that have ended. Returns whether others are left.
fn reap(mut take: impl FnMut(Pid, End)) -> bool {
    loop {
        let (process, status) = match wait(WaitOptions::NOHANG) {
            Ok(Some(ended)) => ended,
            Ok(None) => return true,
            Err(_no_children) => return false,
        };
        let of_signal = status.terminating_signal().map(|number| 128 + number);
        let code = status.exit_status().or(of_signal);
        let end = End {
            code: code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
            is_own: of_signal.is_none(),
        };
        take(process, end);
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
