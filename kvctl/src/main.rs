//! `kvctl`: the command-line client of kvd.

#![forbid(unsafe_code)]

mod arguments;
mod cli;
mod command;
mod complete;
mod connect;
mod document;
mod duration;
mod exit;
mod fault;
mod job;
mod memory;
mod moment;
mod output;
mod signals;
mod subprocess;
mod usage;

use kvd_client::text::{escape, json};

use crate::cli::Cli;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::memory::Memory;
use crate::output::Printer;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    job::keeper::keep_if_asked();
    job::tied::become_command_if_asked();
    complete::answer_shell();
    let cli = match arguments::parse(std::env::args_os(), warn) {
        Ok(cli) => cli,
        Err(error) if raft_net::pem::may_have_key(&error.to_string()) => end_without_command(
            &clap::Error::raw(error.kind(), format!("{}\n", fault::KEY_AS_NAME)),
        ),
        Err(error) => end_without_command(&error),
    };
    let printer = Printer::new(&cli.global);
    let memory = Memory::default();
    let code = match run(cli, &printer, &memory) {
        Ok(code) => code,
        // A reader such as `head` closed the output early, which needs no message. The exit code
        // still tells a script that the output is incomplete.
        Err(fault) if fault.code == ExitCode::ReaderGone => fault.code,
        Err(fault) => {
            let fault = memory.advise(fault);
            printer.report(&fault);
            fault.code
        }
    };
    memory.store(&printer);
    code.into()
}

/// Prints the help, the version, or what is wrong with the command line.
fn end_without_command(error: &clap::Error) -> ! {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let format = usage::format(&words, std::env::var_os("KVCTL_OUTPUT"));
    if let Some(format) = format
        && error.use_stderr()
    {
        output::write_failure(&usage::fault(error), format);
    }
    error.exit()
}

/// `--quiet` does not suppress this: it may be the very word that the warning is about.
fn warn(text: &str) {
    output::write_stderr(&format!("warning: {text}\n"));
}

/// Runs the command on this thread and prints its output.
fn run(cli: Cli, printer: &Printer, memory: &Memory) -> Result<ExitCode, Fault> {
    let internal = |what: &str, error: std::io::Error| {
        Fault::new(ExitCode::Internal, format!("{what}: {error}"))
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| internal("the runtime", error))?;
    let answer = runtime.block_on(signals::end_as_process_1(command::run(cli, memory)));
    // Does not wait for a name lookup that is still running.
    runtime.shutdown_background();
    let answer = answer?;
    if let Some(view) = &answer.view {
        printer.print(&**view)?;
    }
    Ok(answer.code)
}
