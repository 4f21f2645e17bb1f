//! The program `kvd` with an allocator that counts.
//!
//! It listens on the Unix socket that `ALLOCATIONS_SOCKET` names. Each connection gets the number of
//! allocations and reallocations of all threads so far, in decimal.

use std::alloc::System;
use std::io::Write as _;
use std::os::unix::net::UnixListener;

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

fn main() -> std::process::ExitCode {
    let path = std::env::var_os("ALLOCATIONS_SOCKET").expect("ALLOCATIONS_SOCKET is set");
    let listener = UnixListener::bind(path).expect("the socket can be made");
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let stats = ALLOCATOR.stats();
            let count = stats.allocations + stats.reallocations;
            write!(stream.expect("a connection"), "{count}").expect("the test reads");
        }
    });
    kvd::cli::main()
}
