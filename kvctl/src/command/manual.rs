//! `kvctl completions` and `kvctl man`: generate shell completions and manual pages from the
//! command line definition.

use std::fs;
use std::io;
use std::path::Path;

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use kvd_api::wording::counted;

use super::Answer;
use crate::cli::help;
use crate::document::files::ManualWritten;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{self, Printer, Sentence};

/// Prints the script, whatever the output format: a shell reads it.
pub(super) fn completions(shell: Shell) -> Result<Answer, Fault> {
    output::write(&crate::complete::script(shell)?)?;
    Ok(Answer::printed())
}

/// Prints the JSON Schema of all output, whatever the output format.
pub(super) fn schema() -> Result<Answer, Fault> {
    output::write(format!("{:#}\n", crate::document::schema::generate()).as_bytes())?;
    Ok(Answer::printed())
}

pub(super) fn man(dir: &Path, printer: &Printer) -> Result<Answer, Fault> {
    let written = fs::create_dir_all(dir).and_then(|()| write_manual(dir));
    let count = written.map_err(|error| {
        let what = format!("the manual cannot be written to {}: {error}", dir.display());
        Fault::new(ExitCode::Internal, what)
    })?;
    let first = dir.join("kvctl.1");
    let text = format!(
        "wrote {}; man {} shows the first",
        counted(count, "page"),
        first.display()
    );
    let facts = ManualWritten {
        ok: true,
        pages: count,
        dir: dir.display().to_string(),
    };
    Ok(Answer::confirmed(Sentence { text, facts }, printer))
}

/// Returns the number of pages.
fn write_manual(dir: &Path) -> io::Result<usize> {
    Man::new(help::first_page()).generate_to(dir)?;
    let mut root = help::command();
    root.build();
    // Only the Helm chart runs its jobs.
    let for_users = root.get_subcommands().filter(|it| it.get_name() != "chart");
    let pages = for_users.map(|it| write_pages(it, dir));
    pages.sum::<io::Result<usize>>().map(|pages| pages + 1)
}

/// Writes a page for the command and for each subcommand; returns how many.
fn write_pages(command: &Command, dir: &Path) -> io::Result<usize> {
    Man::new(command.clone()).generate_to(dir)?;
    let below = command.get_subcommands().map(|it| write_pages(it, dir));
    below.sum::<io::Result<usize>>().map(|below| below + 1)
}
