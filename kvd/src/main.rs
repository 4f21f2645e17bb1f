//! The program `kvd`.

#![forbid(unsafe_code)]

use mimalloc::sys::mi_option_purge_delay;

/// How long the allocator keeps freed memory by default.
const PURGE_DELAY_MS: std::ffi::c_long = 1_000;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    kvd::cli::main_with_allocator(kvd::node::Allocator {
        release: || mimalloc::collect(true),
        set_eager: |is_eager| {
            let delay_ms = if is_eager { 0 } else { PURGE_DELAY_MS };
            mimalloc::option_set(mi_option_purge_delay, delay_ms);
        },
    })
}
