//! Tells the user of a command that destroys keys whether and how that can be undone.

use std::path::PathBuf;

use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};

use super::conditional::Change;
use crate::cli::Global;
use crate::output::{Printer, write_stderr};

/// Warns if the history may be too small for the former values of a command. `exceeds` says whether they
/// count more than a number of bytes.
pub(super) async fn warn(
    client: &Client,
    is_one_revision: bool,
    exceeds: impl AsyncFnOnce(u64) -> Result<bool, ClientError>,
) -> Result<(), ClientError> {
    let reach = match client.reach(0, Consistency::Linearizable).await {
        Err(ClientError::Refused(refusal)) if refusal.is_for_version() => return Ok(()),
        reach => reach?,
    };
    // The limit of size drops a revision only for the changes after it, and never for its own size.
    let limit_bytes = if is_one_revision {
        u64::MAX
    } else {
        reach.limit_bytes
    };
    let room = reach.room_bytes.min(limit_bytes);
    if reach.all_bytes > room && exceeds(room).await? {
        write_stderr(&format!(
            "warning: this is too large for the history, which has room for about {} MiB; undo may not bring it back\n",
            room.div_ceil(1 << 20)
        ));
    }
    Ok(())
}

/// As [`warn`], for changes that are known.
pub(super) async fn warn_of<'a>(
    client: &Client,
    is_one_revision: bool,
    changes: impl IntoIterator<Item = &'a Change>,
) -> Result<(), ClientError> {
    let bytes: u64 = changes.into_iter().map(Change::history_bytes).sum();
    warn(client, is_one_revision, async |room| Ok(bytes > room)).await
}

/// Names the revisions that a command has made, and how to take them back.
pub(super) async fn tell(revisions: &[u64], client: &Client, global: &Global, printer: &Printer) {
    // A node of release 0.1.4 refuses this question, and an undo too.
    if revisions.is_empty() || printer.quiet || client.reach(0, Consistency::Local).await.is_err() {
        return;
    }
    match revisions {
        [revision] => printer.note(format_args!(
            "this is revision {revision}; to take it back: {}",
            undo_command(vec![revision.to_string()], global)
        )),
        _ => {
            let numbers: Vec<String> = revisions.iter().map(u64::to_string).collect();
            printer.note(format_args!(
                "these are the revisions {}; to take one back: {}",
                numbers.join(", "),
                undo_command(vec!["REVISION".to_owned()], global)
            ));
        }
    }
}

/// A line for the shell. It has the options of this command that select the cluster and the user: the
/// same revision of another cluster is another change.
pub(super) fn undo_command(arguments: Vec<String>, global: &Global) -> String {
    let path = |path: Option<&PathBuf>| path.map(|path| path.display().to_string());
    // `--data-dir` has set the endpoints, and excludes their option.
    let options = [
        ("context", global.context.clone()),
        (
            "endpoints",
            Some(global.endpoints.join(","))
                .filter(|list| !list.is_empty() && global.dirs.is_empty()),
        ),
        ("data-dir", path(global.dirs.first())),
        ("cert", path(global.cert.as_ref())),
        ("key", path(global.tls_key.as_ref())),
        ("ca", path(global.ca.as_ref())),
    ];
    let mut words = vec!["kvctl".to_owned(), "undo".to_owned()];
    words.extend(arguments);
    for (name, value) in options {
        let variable = std::env::var(format!("KVCTL_{}", name.to_uppercase())).ok();
        if let Some(value) = value.filter(|value| variable.as_ref() != Some(value)) {
            words.extend([format!("--{name}"), value]);
        }
    }
    shlex::try_join(words.iter().map(String::as_str)).expect("arguments have no zero bytes")
}
