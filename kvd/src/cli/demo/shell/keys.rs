//! Commands for keys and values.

use std::time::Instant;

use bytes::Bytes;
use kvd_api::command::{
    CmpOp, Command, CommandResult, Compare, KeyRange, Op, OpResult, RangeQuery, Test, Txn,
};
use kvd_api::protocol::Consistency;
use kvd_client::text::escape::escape;

use super::log::shown;
use super::{PAUSE, Shell, TIMEOUT};
use crate::cli::demo::output;
use crate::cli::demo::text::{Text, Tone};

/// Keys that `ls` prints at most.
const LISTED_MAX: u32 = 100;

impl Shell {
    pub(super) fn set(
        &mut self,
        key: String,
        value: String,
        via: Option<&str>,
    ) -> Result<(), String> {
        let op = Op::Put {
            key: key.into(),
            value: value.into(),
            want_previous: false,
        };
        let result = self.write(Command::Op(op), via)?;
        print_written(&result)
    }

    fn write(&mut self, command: Command, via: Option<&str>) -> Result<CommandResult, String> {
        if !std::mem::replace(&mut self.has_written, true) {
            self.wait_for_first_revision()?;
        }
        let client = self.client(via)?;
        let written = self.wait_for(client.write(command))?;
        written.map_err(|error| error.to_string())
    }

    /// The etcd listener takes revision 1 of an empty store just after the first election. A script
    /// must print the same revisions in every run, so its first write lets the listener go first.
    fn wait_for_first_revision(&self) -> Result<(), String> {
        self.settled_leader();
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline && self.cluster.electable().next().is_some() {
            let read = self.client.read(RangeQuery::key("any"), Consistency::Local);
            if !self
                .wait_for(read)?
                .is_ok_and(|answer| answer.result.revision == 0)
            {
                break;
            }
            self.pause_for(PAUSE)?;
        }
        Ok(())
    }

    pub(super) fn get(&mut self, key: String, via: Option<&str>) -> Result<(), String> {
        let client = self.client(via)?;
        let read = client.read(RangeQuery::key(key.clone()), Consistency::Linearizable);
        let answer = self.wait_for(read)?.map_err(|error| error.to_string())?;
        let item = answer
            .result
            .items
            .first()
            .ok_or_else(|| format!("{key} is absent"))?;
        let text = String::from_utf8_lossy(&item.value).into_owned();
        say!("{text}");
        self.last_value = Some(text);
        Ok(())
    }

    /// Prints the first keys that begin with a prefix, with their values.
    pub(super) fn list(&self, prefix: String) -> Result<(), String> {
        let mut query = RangeQuery::new(KeyRange::Prefix(prefix.clone().into()));
        query.limit = LISTED_MAX;
        let read = self.client.read(query, Consistency::Linearizable);
        let found = self
            .wait_for(read)?
            .map_err(|error| error.to_string())?
            .result;
        for item in &found.items {
            let key = Text::new(Tone::Strong, escape(&item.key));
            output::line(&key.then(Tone::Plain, format!(" = {}", shown(&item.value))));
        }
        match found.items.len() {
            0 if prefix.is_empty() => say!("there are no keys; set color red writes one"),
            0 => say!("no key begins with {prefix}"),
            count if found.more => {
                say!(Faint: "more keys follow these {count}; ls PREFIX lists a part");
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, key: String) -> Result<(), String> {
        let op = Op::Delete {
            range: KeyRange::Key(Bytes::from(key)),
            want_previous: false,
        };
        let result = self.write(Command::Op(op), None)?;
        match result.results.first() {
            Some(OpResult::Deleted { count, .. }) => say!("{count} deleted"),
            other => return Err(format!("the cluster answered {other:?}")),
        }
        Ok(())
    }

    pub(super) fn compare_and_set(
        &mut self,
        key: &str,
        old: String,
        new: String,
    ) -> Result<(), String> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let txn = Txn {
            compare: vec![Compare {
                key: key.clone(),
                test: Test::Value(CmpOp::Equal, old.clone().into()),
            }],
            then: vec![Op::Put {
                key: key.clone(),
                value: new.into(),
                want_previous: false,
            }],
            otherwise: vec![Op::Range(RangeQuery::key(key.clone()))],
        };
        let result = self.write(Command::Txn(txn), None)?;
        let key = String::from_utf8_lossy(&key);
        match result.results.first() {
            Some(OpResult::Range(found)) => Err(match found.items.first() {
                Some(item) => {
                    let held = String::from_utf8_lossy(&item.value);
                    format!("not written: {key} holds {held} and not {old}")
                }
                None => format!("not written: {key} is absent"),
            }),
            _ => print_written(&result),
        }
    }

    pub(super) fn expect(&self, wanted: &str) -> Result<(), String> {
        match &self.last_value {
            Some(found) if found == wanted => Ok(()),
            Some(found) => Err(format!("expected {wanted}, found {found}")),
            None => Err(format!("expected {wanted}, and nothing was read yet")),
        }
    }
}

fn print_written(result: &CommandResult) -> Result<(), String> {
    match result.results.first() {
        Some(OpResult::Put { version, .. }) => {
            let place = format!("  version {version}, revision {}", result.revision);
            output::line(&Text::new(Tone::Good, "OK").then(Tone::Plain, place));
            Ok(())
        }
        other => Err(format!("the cluster answered {other:?}")),
    }
}
