//! Lets more tests of this package run at once than there are processors, because they mostly wait.
//!
//! The test harness reads `RUST_TEST_THREADS`, and cargo passes a variable that is set here to the
//! tests of this package only. The user's own value and `--test-threads` take precedence.

const VARIABLE: &str = "RUST_TEST_THREADS";
const THREADS_PER_PROCESSOR: usize = 4;
/// All clusters sync to one disk, however many processors there are.
const THREADS_MAX: usize = 16;

fn main() {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    if std::env::var_os(VARIABLE).is_none() {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = THREADS_MAX.min(processors * THREADS_PER_PROCESSOR);
        println!("cargo::rustc-env={VARIABLE}={threads}");
    }
}
