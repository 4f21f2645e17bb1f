//! Keeps ignored signals from reaching the programs under test as ignored.

use std::sync::Once;

use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

/// `nohup` ignores HUP, and a script ignores INT and QUIT for a command with `&`. Children inherit
/// that, and `kvctl` respects it. A handler that does nothing protects this process as well, and
/// children start with the default action.
pub(crate) fn stop_passing_on_ignored() {
    static DONE: Once = Once::new();
    DONE.call_once(|| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_io().build().expect("a runtime");
        let entered = runtime.enter();
        for number in [Signal::HUP, Signal::INT, Signal::QUIT].map(Signal::as_raw) {
            if is_ignored(number) {
                // The handler outlives the stream and the runtime.
                drop(signal(SignalKind::from_raw(number)).expect("it can be caught"));
            }
        }
        drop(entered);
        // The caller may be in another runtime, where a plain drop panics.
        runtime.shutdown_background();
    });
}

fn is_ignored(number: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux has it");
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = u64::from_str_radix(mask.expect("Linux tells it").trim(), 16);
    mask.expect("a number") >> (number - 1) & 1 == 1
}
