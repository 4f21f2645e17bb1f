//! The members of a JSON object, and what they tell about the program that has printed it.

use serde_json::Value;
use serde_json::value::RawValue;

use super::super::error::{InputError, not_json, shown};
use super::super::options::{ReadOptions, is_named};
use super::super::pairs::Pair;
use super::super::report::{Change, FileReport};
use super::records::List;
use crate::json::value_bytes;

/// The fields of `consul kv export`, and of Consul's HTTP API.
const OF_CONSUL: [&str; 9] = [
    "key",
    "flags",
    "value",
    "namespace",
    "partition",
    "lockindex",
    "createindex",
    "modifyindex",
    "session",
];

pub(super) struct Object {
    pub(super) line: u64,
    pub(super) members: Vec<Member>,
}

/// A name and its value, as that is written.
pub(super) struct Member {
    pub(super) name: String,
    pub(super) line: u64,
    pub(super) value: Box<RawValue>,
}

impl Object {
    fn text_of(&self, name: &str) -> Option<&str> {
        let member = self.members.iter().find(|member| member.name == name)?;
        Some(member.value.get())
    }

    pub(super) fn has_part_of_record(&self, options: &ReadOptions) -> bool {
        self.members
            .iter()
            .any(|member| member.is_of_record(options))
    }

    /// All that `kvctl` prints has `"v": 1`.
    pub(super) fn is_of_kvctl(&self) -> bool {
        self.text_of("v") == Some("1")
    }

    pub(super) fn is_of_consul(&self) -> bool {
        let flags = self.text_of("flags").or(self.text_of("Flags"));
        let is_known = |member: &Member| {
            OF_CONSUL
                .iter()
                .any(|name| member.name.eq_ignore_ascii_case(name))
        };
        flags.is_some_and(|flags| flags.parse::<f64>().is_ok()) && self.members.iter().all(is_known)
    }

    /// Whether it has the revisions that both etcd and `kvctl` print with a key.
    pub(super) fn has_revisions(&self) -> bool {
        let spellings = [
            ["create_revision", "mod_revision"],
            ["createRevision", "modRevision"],
        ];
        let has = |name: &&str| self.text_of(name).is_some();
        spellings.iter().any(|names| names.iter().all(has))
    }

    /// Without keys, etcd leaves out `kvs`.
    pub(super) fn is_empty_dump(&self) -> bool {
        let is_header = |text: &str| text.starts_with('{') && text.contains("\"raft_term\"");
        self.members.len() == 1 && self.text_of("header").is_some_and(is_header)
    }

    /// Refuses the object that a failed `kvctl export -o json` prints in place of its keys.
    pub(super) fn check_no_failure(&self) -> Result<(), InputError> {
        let is_failure = self.is_of_kvctl()
            && self.text_of("ok") == Some("false")
            && self.text_of("exit_code").is_some();
        let Some(message) = self.text_of("message").filter(|_| is_failure) else {
            return Ok(());
        };
        let why = format!(
            "is a failure of kvctl, not a key: {}",
            shown(message.as_bytes())
        );
        let help = "run the command that wrote the input again";
        Err(InputError::new(why).with_help(help).at(self.line))
    }

    /// Passes over the members beside a list of records.
    pub(super) fn check_beside(
        &self,
        list: List,
        options: &ReadOptions,
        report: &mut FileReport,
    ) -> Result<(), InputError> {
        let name = list.name();
        for member in &self.members {
            if member.is_of_record(options) {
                let why = format!("the object has \"{name}\", and also a key or value of its own");
                return Err(InputError::new(why).at(member.line));
            }
            let is_of_etcd =
                list == List::Kvs && ["header", "count", "more"].contains(&&*member.name);
            if !is_of_etcd && !self.is_of_kvctl() {
                let why = format!(
                    "{} beside \"{name}\" may be a key",
                    shown(member.name.as_bytes())
                );
                report.warn(
                    &InputError::new(why).at(member.line),
                    "only the list is read",
                );
            }
            report.ignore(member.name.as_bytes());
        }
        if self.text_of("more") == Some("true") {
            report.warn(
                &InputError::new("a limit has cut the dump"),
                "its other keys are missing",
            );
        }
        Ok(())
    }
}

impl Member {
    /// Whether this is the key or the value of a record.
    pub(super) fn is_of_record(&self, options: &ReadOptions) -> bool {
        self.is_named(options.key_name()) || self.is_named(options.value_name())
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        is_named(self.name.as_bytes(), name)
    }

    /// The bytes of a string or of `{"b64": "..."}`. `refuse` gets the reason for any other value.
    pub(super) fn bytes(
        &self,
        refuse: impl FnOnce(String) -> InputError,
    ) -> Result<Vec<u8>, InputError> {
        let bytes = match serde_json::from_str(self.value.get()) {
            Ok(Value::String(text)) => Ok(text.into_bytes()),
            Ok(other) => value_bytes(&other).map_err(refuse),
            Err(error) => Err(not_json(&error)),
        };
        bytes.map_err(|error| error.at(self.line))
    }

    /// The pair of one member of an object such as `{"color": "red", "size": 10}`.
    pub(super) fn into_pair(self, report: &mut FileReport) -> Result<Pair, InputError> {
        let (line, text) = (self.line, self.value.get());
        let value = if text.starts_with(['"', '{', '[', 'n']) {
            self.bytes(|_| self.not_flat())?
        } else {
            // Parsing would turn 3.50 into 3.5.
            report.note(Change::Literals, line);
            text.into()
        };
        let key = self.name.into_bytes();
        Ok(Pair { line, key, value })
    }

    fn not_flat(&self) -> InputError {
        let (kind, help) = if self.value.get() == "null" {
            ("null", "write \"\" for an empty value, or remove the key")
        } else {
            ("nested", "kvctl apply makes keys of nested names")
        };
        let why = format!("the value of {} is {kind}", shown(self.name.as_bytes()));
        InputError::new(why).with_help(help)
    }
}
