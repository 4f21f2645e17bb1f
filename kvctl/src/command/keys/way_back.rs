//! Tells the user of a command that destroys keys whether and how that can be undone.

use std::path::PathBuf;

use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};
use kvd_client::text::size::format_bytes;

use crate::cli::Global;
use crate::output::Printer;

/// A line for the question before a deletion, if the history may be too small for it; otherwise nothing.
/// `exceeds` says whether the deletion counts more than a number of bytes.
pub(super) async fn caveat(
    client: &Client,
    exceeds: impl AsyncFnOnce(u64) -> Result<bool, ClientError>,
) -> Result<String, ClientError> {
    let room = match client.reach(0, Consistency::Linearizable).await {
        Err(ClientError::Refused(refusal)) if refusal.is_for_version() => None,
        reach => reach?.room_bytes,
    };
    Ok(match room {
        Some(room) if exceeds(room).await? => format!(
            "This is too large for the history, which has room for about {}: undo may not bring it back.\n",
            format_bytes(room)
        ),
        _ => String::new(),
    })
}

/// Names the revisions that a command has made, and how to take them back.
pub(super) fn tell(revisions: &[u64], global: &Global, printer: &Printer) {
    match revisions {
        [] => {}
        [revision] => printer.note(format_args!(
            "this is revision {revision}; to take it back: {}",
            undo_command(&[&revision.to_string()], global)
        )),
        _ => {
            let numbers: Vec<String> = revisions.iter().map(u64::to_string).collect();
            printer.note(format_args!(
                "these are the revisions {}; to take one back: {}",
                numbers.join(", "),
                undo_command(&["REVISION"], global)
            ));
        }
    }
}

/// A line for the shell. It has the options of this command that select the cluster and the user: the
/// same revision of another cluster is another change.
pub(super) fn undo_command(arguments: &[&str], global: &Global) -> String {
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
    words.extend(arguments.iter().map(ToString::to_string));
    for (name, value) in options {
        let variable = std::env::var(format!("KVCTL_{}", name.to_uppercase())).ok();
        if let Some(value) = value.filter(|value| variable.as_ref() != Some(value)) {
            words.extend([format!("--{name}"), value]);
        }
    }
    shlex::try_join(words.iter().map(String::as_str)).expect("arguments have no zero bytes")
}
