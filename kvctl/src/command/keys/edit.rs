//! `kvctl edit`: opens a value in the user's editor, and writes it back if nobody else has changed
//! it. The key keeps its lease.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::Command;

use bytes::Bytes;
use kvd_api::command::{CmpOp, KeyValue, Op, RangeQuery, Test};
use kvd_client::client::Client;
use tempfile::NamedTempFile;

use super::set::{self, conditional, with_lease};
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::document::keys::Unchanged;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Sentence;

/// The editor if neither `VISUAL` nor `EDITOR` names one.
const EDITOR: &str = "vi";

pub(crate) async fn run(key: OsString, session: &Session) -> Result<Answer, Fault> {
    if session.no_input {
        return Err(
            Fault::usage("edit needs an editor, and --no-input forbids it")
                .with_help("kvctl set KEY VALUE"),
        );
    }
    let key = argument(key);
    let client = session.client();
    let edited = edit(&client, &key, session).await;
    client.close().await;
    edited
}

async fn edit(client: &Client, key: &Bytes, session: &Session) -> Result<Answer, Fault> {
    let found = client.read_with_leases(RangeQuery::key(key.clone()), session.consistency);
    let (found, leases) = found.await?;
    let before = found.result.items.into_iter().next();
    let old = before.as_ref().map_or(&b""[..], |item| &item.value);
    let mut file = private_file(old)?;
    open_editor(&file)?;
    let new = std::fs::read(file.path()).map_err(|error| fault_of(&file, error))?;
    let new = without_added_newline(old, new);
    if new == old {
        let text = format!("{} was not changed", shown(key));
        let facts = Unchanged {
            ok: true,
            changed: false,
        };
        return Ok(Answer::confirmed(
            Sentence { text, facts },
            &session.printer,
        ));
    }
    if before.is_some() && leases.is_none() {
        session
            .printer
            .note("note: this node runs an older release: if the key has a lease, it loses it");
    }
    let lease = leases.into_iter().flatten().find(|lease| *lease != 0);
    let written = write(client, key, before.as_ref(), lease, new.into(), session).await;
    written.map_err(|fault| {
        file.disable_cleanup(true);
        fault.with_known(format!("your text is in {}", file.path().display()))
    })
}

/// Writes the new value unless the key has changed meanwhile. Only a write changes its lease.
async fn write(
    client: &Client,
    key: &Bytes,
    before: Option<&KeyValue>,
    lease: Option<u64>,
    value: Bytes,
    session: &Session,
) -> Result<Answer, Fault> {
    let test = match before {
        Some(item) => Test::ModRevision(CmpOp::Equal, item.mod_revision),
        None => Test::Absent,
    };
    let put = Op::Put {
        key: key.clone(),
        value,
        want_previous: false,
    };
    let command = match lease {
        Some(_) => with_lease(key, Some(test), put, lease, None),
        None => conditional(key, test, put),
    };
    let result = client.write(command).await?;
    set::answer(key, result, session.printer.quiet)
}

/// A file that only this user can read, with the value.
fn private_file(value: &[u8]) -> Result<NamedTempFile, Fault> {
    let made = NamedTempFile::with_prefix("kvctl-").and_then(|mut file| {
        file.write_all(value)?;
        Ok(file)
    });
    made.map_err(|error| {
        let what = format!("a temporary file cannot be written: {error}");
        Fault::new(ExitCode::Internal, what)
    })
}

fn fault_of(file: &NamedTempFile, error: std::io::Error) -> Fault {
    let what = format!("{}: {error}", file.path().display());
    Fault::new(ExitCode::Internal, what)
}

/// Runs the editor, which may have options of its own, and waits for its end.
fn open_editor(file: &NamedTempFile) -> Result<(), Fault> {
    let named = |name| std::env::var_os(name).filter(|editor| !editor.is_empty());
    let editor = named("VISUAL").or_else(|| named("EDITOR"));
    let editor = editor.unwrap_or_else(|| EDITOR.into());
    let mut line = editor.clone();
    line.push(" \"$1\"");
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(line).arg("kvctl").arg(file.path());
    let ended = shell.status().map_err(|error| fault_of(file, error))?;
    if ended.success() {
        return Ok(());
    }
    let editor = editor.display();
    Err(
        Fault::no(format!("the editor failed with {ended}: {editor}"))
            .with_known("nothing was written")
            .with_help("EDITOR names the editor"),
    )
}

/// Editors end the last line with a newline. It is not part of a value that had none before.
fn without_added_newline(old: &[u8], mut new: Vec<u8>) -> Vec<u8> {
    if !old.ends_with(b"\n") && new.ends_with(b"\n") {
        new.pop();
    }
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newline_that_an_editor_adds_is_not_part_of_the_value() {
        for (old, new, value) in [
            ("red", "blue\n", "blue"),
            ("red", "blue\n\n", "blue\n"),
            ("red\n", "blue\n", "blue\n"),
            ("", "one\ntwo\n", "one\ntwo"),
        ] {
            let found = without_added_newline(old.as_bytes(), new.as_bytes().to_vec());
            assert_eq!(found, value.as_bytes(), "{old:?} {new:?}");
        }
    }
}
