//! Reaps orphans if the node is process 1, as in a container. Linux gives that process every
//! process whose parent has ended, and each would stay a zombie.

use std::io;

use rustix::process::{WaitOptions, getpid, wait};
use tokio::signal::unix::{SignalKind, signal};

/// `__WNOTHREAD` of wait(2): only children of the calling thread. Orphans become children of the
/// main thread, while a hook is the child of the thread that needs its exit code.
const OWN_THREAD: WaitOptions = WaitOptions::from_bits_retain(0x2000_0000);

/// Must be called in a runtime that runs on the main thread.
pub(super) fn reap_as_process_1() -> io::Result<()> {
    if !getpid().is_init() {
        return Ok(());
    }
    let mut child_ended = signal(SignalKind::child())?;
    tokio::spawn(async move {
        loop {
            // The only error is that there is no child.
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG | OWN_THREAD) {}
            child_ended.recv().await;
        }
    });
    Ok(())
}
