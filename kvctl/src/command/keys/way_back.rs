//! Tells the user of a command that destroys keys whether and how that can be undone.

use std::path::PathBuf;

use bytes::Bytes;
use kvd_api::protocol::Consistency;
use kvd_client::client::{Client, ClientError};

use super::conditional::Change;
use crate::cli::Global;
use crate::output::{Printer, write_stderr};

/// Whether the history has room for the former values of a command. Otherwise it warns. `exceeds` says whether
/// they count more than a number of bytes.
pub(super) async fn has_room_or_warn(
    client: &Client,
    is_one_revision: bool,
    exceeds: impl AsyncFnOnce(u64) -> Result<bool, ClientError>,
) -> Result<bool, ClientError> {
    let reach = match client.reach(0, Consistency::Linearizable).await {
        Err(ClientError::Refused(refusal)) if refusal.is_for_version() => return Ok(true),
        reach => reach?,
    };
    // The limit of size drops a revision only for the changes after it, and never for its own size.
    let limit_bytes = if is_one_revision {
        u64::MAX
    } else {
        reach.limit_bytes
    };
    let room = reach.room_bytes.min(limit_bytes);
    let is_too_large = reach.all_bytes > room && exceeds(room).await?;
    if is_too_large {
        write_stderr(&format!(
            "warning: this is too large for the history, which has room for about {} MiB; undo may not bring it back\n",
            room.div_ceil(1 << 20)
        ));
    }
    Ok(!is_too_large)
}

/// As [`has_room_or_warn`], for changes that are known.
pub(super) async fn is_kept_or_warn<'a>(
    client: &Client,
    is_one_revision: bool,
    changes: impl IntoIterator<Item = &'a Change>,
) -> Result<bool, ClientError> {
    let bytes: u64 = changes.into_iter().map(Change::history_bytes).sum();
    has_room_or_warn(client, is_one_revision, async |room| Ok(bytes > room)).await
}

/// Names the revisions that a command has made, and how to take them back. `keys` are its keys or prefixes, in order.
pub(super) async fn tell<'a>(
    revisions: &[u64],
    mut keys: impl DoubleEndedIterator<Item = &'a Bytes>,
    client: &Client,
    global: &Global,
    printer: &Printer,
) {
    let Some(first) = revisions.first().filter(|_| !printer.quiet) else {
        return;
    };
    let (mut text, words) = match revisions {
        [_, .., last] => {
            // Single undos would push the remaining revisions out of the history.
            let prefix = keys
                .next()
                .zip(keys.next_back())
                .map_or("", |(one, other)| common_text(one, other));
            let words = ["--to", &(first - 1).to_string(), "--prefix", prefix].map(str::to_owned);
            (
                format!("this has made revisions from {first} to {last}"),
                (!prefix.is_empty()).then(|| words.to_vec()),
            )
        }
        _ => (
            format!("this is revision {first}"),
            Some(vec![first.to_string()]),
        ),
    };
    // A node of release 0.1.4 refuses the question.
    let can_undo = client
        .reach(0, Consistency::Local)
        .await
        .is_ok_and(|reach| reach.can_undo);
    if let Some(words) = words.filter(|_| can_undo) {
        text += &format!("; to take it back: {}", undo_command(words, global));
    }
    printer.note(text);
}

/// The beginning that two keys share, as far as it can be typed.
fn common_text<'a>(one: &'a [u8], other: &[u8]) -> &'a str {
    let length = one
        .iter()
        .zip(other)
        .take_while(|(one, other)| one == other)
        .count();
    let text = one[..length]
        .utf8_chunks()
        .next()
        .map_or("", |chunk| chunk.valid());
    text.split(char::is_control).next().unwrap_or("")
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
