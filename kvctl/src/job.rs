//! Runs a command, and ends it together with the processes that it has started.
//!
//! The command stays in the process group of `kvctl`, so the terminal treats both as one job. That
//! group may also hold the caller of `kvctl`, so it is never signalled as a whole. Instead `kvctl`
//! adopts the orphans of the command, and signals its own descendants in the session.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, kill_process, set_child_subreaper,
    set_parent_process_death_signal, wait,
};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{Instant, sleep};

use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::signals::listen_for;

/// The first argument with which `kvctl` starts itself in order to become the command.
const BECOME: &str = "--become-job-of";

/// How often a job that is told to end is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// A running command.
pub(crate) struct Job {
    command: Pid,
    code: Option<u8>,
    /// Children from before the job, such as the `tee` of `kvctl lock ... > >(tee log)`.
    inherited: Vec<Pid>,
    child_ended: unix::Signal,
}

impl Job {
    pub(crate) fn start(command: &[OsString], variable: (&str, String)) -> Result<Job, Fault> {
        let fault = |error: io::Error| {
            Fault::new(
                ExitCode::Internal,
                format!("cannot start the command: {error}"),
            )
        };
        let child_ended = listen_for(SignalKind::child())?;
        set_child_subreaper(Some(getpid())).map_err(|error| fault(error.into()))?;
        let inherited = descendants(&[]);
        // This path also works after an upgrade has replaced the program.
        let mut own = Command::new("/proc/self/exe");
        own.args([BECOME, &std::process::id().to_string()])
            .args(command);
        let child = own.env(variable.0, variable.1).spawn().map_err(fault)?;
        Ok(Job {
            command: Pid::from_child(&child),
            code: None,
            inherited,
            child_ended,
        })
    }

    /// Waits for the command itself, and returns its exit code as a shell shows it.
    pub(crate) async fn wait(&mut self) -> u8 {
        loop {
            self.reap();
            if let Some(code) = self.code {
                return code;
            }
            self.child_ended.recv().await;
        }
    }

    /// Waits until the processes that the command has left behind have ended too.
    pub(crate) async fn wait_for_all(&mut self) {
        self.wait().await;
        while !descendants(&self.inherited).is_empty() {
            sleep(LOOK_EVERY).await;
            self.reap();
        }
    }

    /// Sends TERM to all processes of the job, and KILL to those that are left after `grace`.
    /// Returns when none is left.
    pub(crate) async fn stop(&mut self, grace: Duration) {
        let deadline = Instant::now() + grace;
        let mut signal = Some(Signal::TERM);
        loop {
            self.reap();
            let mut left = descendants(&self.inherited);
            if self.code.is_none() && !left.contains(&self.command) {
                left.push(self.command);
            }
            if left.is_empty() {
                return;
            }
            let is_late = Instant::now() >= deadline;
            if let Some(signal) = signal.take().or(is_late.then_some(Signal::KILL)) {
                for process in left {
                    // It may have ended, or belong to another user: then it is waited for.
                    let _ = kill_process(process, signal);
                }
            }
            sleep(LOOK_EVERY).await;
        }
    }

    fn reap(&mut self) {
        while let Ok(Some((process, status))) = wait(WaitOptions::NOHANG) {
            if process == self.command {
                let code = status
                    .exit_status()
                    .or(status.terminating_signal().map(|it| 128 + it));
                self.code = Some(code.and_then(|it| u8::try_from(it).ok()).unwrap_or(1));
            }
        }
    }
}

/// If this process was started by [`Job::start`], becomes the command, which then dies with `kvctl`.
/// A process can only ask for that itself.
pub(crate) fn become_command_if_asked() {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [flag, parent, program, arguments @ ..] = &words[..] else {
        return;
    };
    if flag != BECOME {
        return;
    }
    let error = match set_parent_process_death_signal(Some(Signal::KILL)) {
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

/// Whether a terminal sends Ctrl-C to the job too.
pub(crate) fn is_in_foreground() -> bool {
    Stat::read("self").is_some_and(|own| own.foreground == own.group)
}

/// The descendants of this process in its session, without these and their descendants.
fn descendants(except: &[Pid]) -> Vec<Pid> {
    let names = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let all: Vec<(i32, Stat)> = names
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            Some((name.parse().ok()?, Stat::read(&name)?))
        })
        .collect();
    // This is 0 in a container whose session began outside.
    let session = Stat::read("self").map(|own| own.session);
    let mut parents = vec![getpid().as_raw_pid()];
    let mut found = Vec::new();
    while let Some(parent) = parents.pop() {
        // A process that has left the session, as a daemon does, takes its children along.
        for (id, _) in all
            .iter()
            .filter(|(_, it)| it.parent == parent && Some(it.session) == session)
        {
            if let Some(process) = Pid::from_raw(*id).filter(|it| !except.contains(it)) {
                parents.push(*id);
                found.push(process);
            }
        }
    }
    found
}

/// Parts of `/proc/PID/stat`.
struct Stat {
    parent: i32,
    group: i32,
    session: i32,
    /// The process group in the foreground of its terminal.
    foreground: i32,
}

impl Stat {
    fn read(process: &str) -> Option<Stat> {
        let bytes = std::fs::read(format!("/proc/{process}/stat")).ok()?;
        // The name of the program stands in parentheses, and may contain anything.
        let text = String::from_utf8_lossy(&bytes);
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let number = |at: usize| fields.get(at)?.parse().ok();
        Some(Stat {
            parent: number(1)?,
            group: number(2)?,
            session: number(3)?,
            foreground: number(5)?,
        })
    }
}
