//! Names the cluster and asks the user before a command deletes or changes something.

use std::io::IsTerminal as _;

use kvd_client::client::Client;

use crate::cli::Global;
use crate::document::failure::ErrorKind;
use crate::fault::Fault;
use crate::output::{Printer, write_stderr};

/// Prints which cluster a command is about to delete something from: the default context may not be
/// the one that the user has in mind.
pub(super) async fn name_cluster(
    client: &Client,
    printer: &Printer,
    what: &str,
) -> Result<String, Fault> {
    let cluster = client.connect().await?.cluster_name;
    printer.note(format_args!("cluster {cluster}: {what}"));
    Ok(cluster)
}

/// Whether [`confirm`] needs an answer.
pub(super) fn asks(global: &Global) -> bool {
    !global.yes && std::io::stdin().is_terminal()
}

/// Asks for confirmation if standard input is a terminal. Without a terminal, or with `--yes`, the
/// answer is yes.
pub(super) fn confirm(question: &str, global: &Global) -> Result<(), Fault> {
    if !asks(global) {
        return Ok(());
    }
    if global.no_input {
        return Err(
            Fault::usage("this needs a confirmation, and --no-input forbids prompts")
                .with_help("--yes"),
        );
    }
    write_stderr(&format!("{question} [y/N] "));
    let mut answer = String::new();
    std::io::stdin()
        .read_line(&mut answer)
        .map_err(|error| Fault::usage(format!("standard input: {error}")))?;
    if answer.trim().eq_ignore_ascii_case("y") {
        return Ok(());
    }
    Err(Fault::no("nothing was changed").with_kind(ErrorKind::Declined))
}
