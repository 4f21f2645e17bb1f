//! `kvctl`: the command-line client of kvd.

#![forbid(unsafe_code)]

mod arguments;
mod cli;
mod command;
mod complete;
mod connect;
mod duration;
mod exit;
mod fault;
mod job;
mod memory;
mod output;
mod signals;
mod subprocess;

use kvd_client::text::{escape, json};

use crate::cli::Cli;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::memory::Memory;
use crate::output::Printer;

fn main() -> std::process::ExitCode {
    job::tied::become_command_if_asked();
    complete::answer_shell();
    let cli = match arguments::parse(std::env::args_os(), warn) {
        Ok(cli) => cli,
        // This also prints help and version.
        Err(error) => error.exit(),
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
            output::write_stderr(&fault.render(printer.colours()));
            fault.code
        }
    };
    memory.store(&printer);
    code.into()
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
