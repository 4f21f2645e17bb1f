//! What `apply` and `undo` share: changes of keys, written in long transactions with conditions.

use bytes::Bytes;
use kvd_api::cause::{Cause, Limit};
use kvd_api::history::CHANGE_BYTES;
use kvd_api::nested::Action;
use kvd_api::span::Span;
use kvd_api::wording::counted;
use kvd_client::client::ClientError;

use crate::command::shown;
use crate::document::failure::ErrorKind;
use crate::document::files::KeyDifference;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::output::record;

/// `None` stands for an absent key.
pub(super) struct Change {
    pub(super) key: Bytes,
    pub(super) old: Option<Bytes>,
    pub(super) new: Option<Bytes>,
}

impl Change {
    /// `lease` is that of the new value; 0 for none.
    pub(super) fn action(&self, lease: u64) -> Action {
        let key = self.key.clone();
        match &self.new {
            Some(value) => Action::Put {
                key,
                value: Some(value.clone()),
                lease: Some(lease),
                want_previous: false,
            },
            None => Action::Delete {
                span: Span::Key(key),
                want_previous: false,
            },
        }
    }

    /// What the change will count in the history.
    pub(super) fn history_bytes(&self) -> u64 {
        CHANGE_BYTES + (self.key.len() + self.old.as_ref().map_or(0, Bytes::len)) as u64
    }

    /// The old value after `-`, and the new one after `+`.
    pub(super) fn lines(&self) -> impl Iterator<Item = u8> {
        let sides = [(b"-", &self.old), (b"+", &self.new)].into_iter();
        let sides = sides.filter_map(|(sign, value)| Some([&sign[..], &self.key, value.as_ref()?]));
        sides.flat_map(record)
    }

    pub(super) fn document(&self) -> KeyDifference {
        KeyDifference {
            key: self.key[..].into(),
            old: self.old.as_deref().map(Into::into),
            new: self.new.as_deref().map(Into::into),
        }
    }
}

/// How many of the changes create a key, overwrite one, and delete one.
pub(super) fn count<'a>(changes: impl IntoIterator<Item = &'a Change>) -> [u64; 3] {
    let [mut created, mut changed, mut deleted] = [0; 3];
    for change in changes {
        match (&change.old, &change.new) {
            (None, _) => created += 1,
            (Some(_), Some(_)) => changed += 1,
            (Some(_), None) => deleted += 1,
        }
    }
    [created, changed, deleted]
}

pub(super) fn limit_of(error: &ClientError) -> Option<Limit> {
    let ClientError::Refused(refusal) = error else {
        return None;
    };
    match refusal.cause()? {
        Cause::TooLarge(limit) => Some(limit),
        _ => None,
    }
}

/// A node does not say which key is beyond its limit.
pub(super) fn explain<'a>(error: ClientError, part: impl Iterator<Item = &'a Change>) -> Fault {
    if let ClientError::Unknown { .. } = error {
        return Fault::from(error).with_help("a second run writes only the keys that still differ");
    }
    let largest = match limit_of(&error) {
        Some(Limit::Key) => part.max_by_key(|change| change.key.len()),
        Some(_) => part.max_by_key(|change| change.new.as_ref().map_or(0, Bytes::len)),
        None => None,
    };
    let fault = Fault::from(error);
    match largest {
        Some(change) => fault.with_known(format!(
            "the limit is exceeded by the key {}",
            shown(&change.key)
        )),
        None => fault,
    }
}

/// The error of a write, after earlier ones have changed this many keys. `again` names the command that goes on.
pub(super) fn after(fault: Fault, written: usize, again: &str) -> Fault {
    if written == 0 {
        return fault;
    }
    let known = format!(
        "earlier parts have changed {}; {again}",
        counted(written, "key")
    );
    fault
        .among_other_writes()
        .with_written(written as u64)
        .with_known(known)
}

/// The node does not tell the leases of keys.
pub(super) fn too_old(command: &str) -> Fault {
    Fault::new(
        ExitCode::Refused,
        format!("{command} needs release 0.2.0 on all members"),
    )
    .with_kind(ErrorKind::Unsupported)
    .with_known(NOTHING_WRITTEN)
    .with_help("kvctl status shows their versions")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_outcome_names_no_option_that_these_commands_lack() {
        let error = ClientError::Unknown {
            why: "no answer".to_owned(),
            evidence: Default::default(),
        };
        let text = explain(error, [].iter()).render(false);
        assert!(
            text.contains("a second run") && !text.contains("--request-id"),
            "{text}"
        );
    }
}
