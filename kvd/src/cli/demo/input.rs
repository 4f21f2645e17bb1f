//! The input of the shell: lines, and signals that end it. After either, the demo stops cleanly and
//! leaves no temporary files behind.

use std::io::{self, BufRead};
use std::sync::mpsc::Sender;

use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::exit::{ExitCode, Failure};

/// One input of the shell.
pub(super) enum Input {
    Line(io::Result<String>),
    /// There are no more lines.
    End,
    /// Ctrl-C, a closed terminal, or `kill`.
    Signal,
}

/// Becomes true when a signal has arrived. Commands that wait look at it.
pub(super) type Interrupt = watch::Receiver<bool>;

/// The signals that end a demo. They are caught before there are files that would be left behind.
pub(super) struct Signals {
    runtime: Runtime,
    caught: [Signal; 3],
    interrupt: watch::Sender<bool>,
}

impl Signals {
    pub(super) fn catch() -> Result<Signals, Failure> {
        let cannot = |error: io::Error| Failure::of(ExitCode::CannotStart, &error);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(cannot)?;
        let caught = runtime.block_on(async {
            Ok([
                signal(SignalKind::interrupt())?,
                signal(SignalKind::terminate())?,
                signal(SignalKind::hangup())?,
            ])
        });
        let caught = caught.map_err(cannot)?;
        Ok(Signals {
            runtime,
            caught,
            interrupt: watch::Sender::new(false),
        })
    }

    pub(super) fn interrupt(&self) -> Interrupt {
        self.interrupt.subscribe()
    }

    /// Waits for one of them.
    pub(super) fn wait(self) {
        let [mut interrupt, mut terminate, mut hang_up] = self.caught;
        self.runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
                _ = hang_up.recv() => {}
            }
        });
        self.interrupt.send_replace(true);
    }

    /// Makes the first of them an input.
    pub(super) fn forward(self, inputs: Sender<Input>) {
        std::thread::spawn(move || {
            self.wait();
            // This fails if the shell has ended by itself.
            let _ = inputs.send(Input::Signal);
        });
    }
}

/// Reads lines until they end. `open` runs on the reading thread.
pub(super) fn read_lines<R: BufRead>(
    inputs: Sender<Input>,
    open: impl FnOnce() -> R + Send + 'static,
) {
    std::thread::spawn(move || {
        let lines = open().lines().map(Input::Line);
        // The sends fail if the shell has ended by itself.
        let _ = lines
            .chain([Input::End])
            .try_for_each(|input| inputs.send(input));
    });
}
