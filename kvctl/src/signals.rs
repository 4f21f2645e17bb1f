//! The signals that tell a long-running command to leave: TERM, INT, HUP, and the others that
//! would end it before its children.
//!
//! They are blocked and read from a `signalfd`. Unlike a handler, that tells who has sent a signal,
//! and a signal that `kvctl` was told to ignore stays ignored for the commands that it starts.

use std::io;

use nix::errno::Errno;
use nix::libc::SI_KERNEL;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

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
    arrived: mpsc::Receiver<Received>,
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
        let mut set = SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT]);
        // `nohup` ignores HUP, and a shell ignores QUIT for a command with `&`.
        set.extend(OTHERS.into_iter().filter(|signal| !is_ignored(*signal)));
        set.thread_block()?;
        let source = SignalFd::with_flags(&set, SfdFlags::SFD_CLOEXEC)?;
        let (tell, arrived) = mpsc::channel(1);
        std::thread::Builder::new().spawn(move || pass_on(&source, &tell))?;
        Ok(Signals { arrived })
    }

    /// Waits for the next one. This is cancel safe.
    pub(crate) async fn next(&mut self) -> Received {
        self.arrived
            .recv()
            .await
            .expect("the thread outlives its receiver")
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

/// Reads signals until nobody wants them.
fn pass_on(source: &SignalFd, tell: &mpsc::Sender<Received>) {
    // A script has started `kvctl` with `&`, so Ctrl-C is not meant for it.
    let ignores_ctrl_c = is_ignored(Signal::SIGINT);
    loop {
        let info = match source.read_signal() {
            Ok(None) | Err(Errno::EINTR) => continue,
            Ok(Some(info)) => info,
            Err(error) => panic!("an open signalfd cannot be read: {error}"),
        };
        let is_ctrl_c = info.ssi_signo == Signal::SIGINT as u32 && info.ssi_code == SI_KERNEL;
        if is_ctrl_c && ignores_ctrl_c {
            continue;
        }
        let number = u8::try_from(info.ssi_signo).expect("one of a few small numbers");
        if tell.blocking_send(Received { number, is_ctrl_c }).is_err() {
            return;
        }
    }
}

fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal as i32 - 1) & 1 == 1)
}
