//! `kvd completions` and `kvd man`: texts that are generated from the command line definition.

use std::fs;
use std::io;
use std::path::Path;

use crate::exit::{ExitCode, Failure};
use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use kvd_api::wording::counted;

use crate::cli::program::Program;

/// Section for system administration: the systemd unit refers to kvd(8).
const SECTION: &str = "8";

pub(crate) fn completions(shell: Shell) -> String {
    let mut script = Vec::new();
    let root = Program::with_help();
    let subjects: Vec<Command> = root.get_subcommands().map(only_names).collect();
    let mut root = root.mut_subcommand("help", |help| only_names(&help).subcommands(subjects));
    clap_complete::generate(shell, &mut root, "kvd", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// A command and those below it without their arguments: the words that can follow `help`.
fn only_names(command: &Command) -> Command {
    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .subcommands(command.get_subcommands().map(only_names))
}

/// Writes the manual pages into a directory, and reports how many.
pub(crate) fn man(dir: &Path) -> Result<String, Failure> {
    let mut command = Program::with_help();
    command.build();
    let written = fs::create_dir_all(dir).and_then(|()| write_pages(&command, dir));
    let count = written.map_err(|error| {
        let what = format!("the manual cannot be written to {}: {error}", dir.display());
        Failure::new(ExitCode::StorageIo, what).caused_by(&error)
    })?;
    let first = dir.join("kvd.8");
    Ok(format!(
        "wrote {}; man {} shows the first\n",
        counted(count, "page"),
        first.display()
    ))
}

/// Writes a page for the command and for each subcommand; returns their number.
fn write_pages(command: &Command, dir: &Path) -> io::Result<usize> {
    let page = Man::new(command.clone()).section(SECTION);
    page.generate_to(dir)?;
    let below = command.get_subcommands().map(|it| write_pages(it, dir));
    below.sum::<io::Result<usize>>().map(|below| below + 1)
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn every_shell_gets_a_script_that_knows_the_commands() {
        for shell in Shell::value_variants() {
            let script = completions(*shell);
            for word in ["join", "verify", "log-format"] {
                assert!(script.contains(word), "{shell}: {word}");
            }
        }
    }

    #[test]
    fn the_manual_has_a_page_for_every_command() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("new/man8");
        let said = man(&dir).unwrap();
        assert!(said.contains("kvd.8"), "{said}");
        let page = fs::read_to_string(dir.join("kvd-wal-dump.8")).unwrap();
        assert!(page.contains("Last index"), "{page}");
        let file = dir.join("kvd.8");
        let error = man(&file).unwrap_err().to_string();
        assert!(error.contains("cannot be written to"), "{error}");
    }
}
