//! The signals that tell a long-running command to leave: TERM, INT, HUP, and the others that
//! would end it before its children.
//!
//! They are blocked and read from a `signalfd`. Unlike a handler, that tells who has sent a signal,
//! and a signal that `kvctl` was told to ignore stays ignored for the commands that it starts.

use std::io::{self, ErrorKind::WouldBlock};
use std::os::fd::AsFd as _;

use nix::libc::SI_KERNEL;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};

use crate::exit::ExitCode;
use crate::fault::Fault;

const OTHERS: [Signal; 6] = [
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGALRM,
    Signal::SIGXCPU,
];

/// Receives these signals from its creation on. They stay blocked until the program ends.
pub(crate) struct Signals {
    source: SignalFd,
    /// The same descriptor, as a type for which the runtime can wait.
    readiness: Receiver,
    /// A script has started `kvctl` with `&`, so Ctrl-C is not meant for it.
    ignores_ctrl_c: bool,
}

/// A signal that has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received {
    number: u8,
    /// A terminal has sent it to the whole process group.
    pub(crate) is_ctrl_c: bool,
}

impl Signals {
    /// Must be called before the program has a second thread, as it has after a name lookup: only
    /// later threads inherit that the signals are blocked.
    pub(crate) fn listen() -> Result<Signals, Fault> {
        Signals::open().map_err(failed)
    }

    fn open() -> io::Result<Signals> {
        let set: SigSet = received().collect();
        set.thread_block()?;
        let source = SignalFd::with_flags(&set, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
        Ok(Signals {
            readiness: Receiver::from_owned_fd_unchecked(source.as_fd().try_clone_to_owned()?)?,
            source,
            ignores_ctrl_c: own_set("SigIgn:")(Signal::SIGINT),
        })
    }

    /// Waits for the next one. This is cancel safe.
    pub(crate) async fn next(&mut self) -> Received {
        loop {
            self.readiness.readable().await.expect("the runtime runs");
            let read = || {
                self.source
                    .read_signal()?
                    .ok_or(io::Error::from(WouldBlock))
            };
            let info = match self.readiness.try_io(read) {
                Err(error) if error.kind() == WouldBlock => continue,
                read => read.expect("an open signalfd can be read"),
            };
            let is_ctrl_c = info.ssi_signo == Signal::SIGINT as u32 && info.ssi_code == SI_KERNEL;
            if !(is_ctrl_c && self.ignores_ctrl_c) {
                let number = u8::try_from(info.ssi_signo).expect("one of a few small numbers");
                return Received { number, is_ctrl_c };
            }
        }
    }

    /// Runs `work` until it ends or a signal arrives.
    pub(crate) async fn interrupt<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, Received> {
        tokio::select! {
            biased;
            signal = self.next() => Err(signal),
            done = work => Ok(done),
        }
    }
}

impl Received {
    /// The signal, if it is one by which services are told to reload or to open their logs again.
    pub(crate) fn as_reload(self) -> Option<rustix::process::Signal> {
        use rustix::process::Signal;
        let reloads = [Signal::HUP, Signal::USR1, Signal::USR2];
        reloads
            .into_iter()
            .find(|signal| signal.as_raw() == i32::from(self.number))
    }

    /// The code that a shell shows for a program that this signal has ended.
    pub(crate) fn exit_code(self) -> ExitCode {
        ExitCode::Command(128 + self.number)
    }
}

/// Runs a command that TERM ends even in process 1, as in a container: that process gets no signal
/// for which it has no handler. The handler never runs for a command that has [`Signals`].
pub(crate) async fn end_as_process_1<T>(
    command: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    if !rustix::process::getpid().is_init() {
        return command.await;
    }
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let code = ExitCode::Command(128 + Signal::SIGTERM as u8);
    tokio::select! {
        done = command => done,
        _ = terminate.recv() => Err(Fault::new(code, "terminated")),
    }
}

fn failed(error: io::Error) -> Fault {
    Fault::new(ExitCode::Internal, format!("signals: {error}"))
}

/// Whether one of the signals has arrived, and [`Signals`] has not taken it yet.
pub(crate) fn is_pending() -> bool {
    received().any(own_set("ShdPnd:"))
}

/// The signals that [`Signals`] receives. `nohup` ignores HUP, and a shell ignores QUIT for a command
/// with `&`.
fn received() -> impl Iterator<Item = Signal> {
    let is_ignored = own_set("SigIgn:");
    let others = OTHERS
        .into_iter()
        .filter(move |signal| !is_ignored(*signal));
    [Signal::SIGTERM, Signal::SIGINT].into_iter().chain(others)
}

/// A set of signals from the status of this process, as a test for its members.
fn own_set(field: &str) -> impl Fn(Signal) -> bool + use<> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix(field));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    move |signal| mask.is_some_and(|mask| mask >> (signal as i32 - 1) & 1 == 1)
}
