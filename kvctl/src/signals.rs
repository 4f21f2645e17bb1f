//! The signals that tell a long-running command to leave: TERM, INT and HUP.

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use crate::exit::ExitCode;
use crate::fault::Fault;

/// Receives these signals from its creation on.
pub(crate) struct Signals {
    terminate: unix::Signal,
    interrupt: unix::Signal,
    /// `None` under `nohup`.
    hang_up: Option<unix::Signal>,
}

impl Signals {
    pub(crate) fn listen() -> Result<Signals, Fault> {
        let hang_up = (!is_ignored(Signal::HUP)).then(|| listen_for(SignalKind::hangup()));
        Ok(Signals {
            terminate: listen_for(SignalKind::terminate())?,
            interrupt: listen_for(SignalKind::interrupt())?,
            hang_up: hang_up.transpose()?,
        })
    }

    /// Waits for the next one.
    pub(crate) async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.terminate.recv() => Signal::TERM,
            _ = self.interrupt.recv() => Signal::INT,
            Some(()) = async { self.hang_up.as_mut()?.recv().await } => Signal::HUP,
        }
    }
}

pub(crate) fn listen_for(kind: SignalKind) -> Result<unix::Signal, Fault> {
    unix::signal(kind).map_err(|error| Fault::new(ExitCode::Internal, format!("signals: {error}")))
}

fn is_ignored(signal: Signal) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal.as_raw() - 1) & 1 == 1)
}
