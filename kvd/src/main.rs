//! The program `kvd`.

#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    kvd::cli::main()
}
