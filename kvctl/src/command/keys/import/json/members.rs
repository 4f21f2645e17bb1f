//! Turns the members of a JSON object into pairs: one for a record, one each for a flat object.

use serde_json::{Value, json};

use super::super::error::{InputError, shown};
use super::super::options::{ReadOptions, is_named};
use super::super::pairs::Pair;
use super::super::report::{Change, FileReport};
use super::scanner::Text;
use crate::escape::escape;
use crate::json::value_bytes;

/// A name and its value in an object.
pub(super) struct Member {
    pub(super) name: String,
    pub(super) value: Text,
}

impl Member {
    /// Whether this is the key or the value of a record.
    pub(super) fn is_of_record(&self, options: &ReadOptions) -> bool {
        self.is_named(options.key_name()) || self.is_named(options.value_name())
    }

    /// Whether this is the `"v": 1` of all that `kvctl` prints.
    pub(super) fn is_version(&self) -> bool {
        self.name == "v" && self.value.bytes == b"1"
    }

    fn is_named(&self, name: &str) -> bool {
        is_named(self.name.as_bytes(), name)
    }
}

/// Refuses the object that a failed `kvctl export -o json` prints in place of its keys.
pub(super) fn check_no_failure(members: &[Member], line: u64) -> Result<(), InputError> {
    let value = |name: &str| Some(&members.iter().find(|it| it.name == name)?.value);
    let is_failure = members.iter().any(Member::is_version)
        && value("ok").is_some_and(|ok| ok.bytes == b"false")
        && value("exit_code").is_some();
    let Some(message) = value("message").filter(|_| is_failure) else {
        return Ok(());
    };
    let message = shown(message.parse()?.as_str().unwrap_or_default().as_bytes());
    let why = format!("is a failure of kvctl, not a key: {message}");
    let help = "run the command that wrote the input again";
    Err(InputError::new(why).with_help(help).at(line))
}

/// The pair of an object such as `{"key": "color", "value": "red"}`, which begins in `line`.
pub(super) fn record(
    members: &[Member],
    line: u64,
    options: &ReadOptions,
    report: &mut FileReport,
) -> Result<Pair, InputError> {
    for other in members.iter().filter(|it| !it.is_of_record(options)) {
        other.value.parse()?;
        report.ignore(other.name.as_bytes());
    }
    let field = |name: &str, told: &str| {
        let text = field(members, name).map_err(|error| error.at(line))?;
        let bytes = value_bytes(&text.parse()?);
        bytes.map_err(|why| InputError::new(format!("{told}: {why}")).at(text.line))
    };
    let key = field(options.key_name(), &format!("\"{}\"", options.key_name()))?;
    let mut value = field(
        options.value_name(),
        &format!("the value of {}", escape(&key)),
    )?;
    if options.given.base64 {
        value = value_bytes(&json!({ "b64": String::from_utf8_lossy(&value) })).map_err(|_| {
            InputError::new(format!("the value of {} is not base64", escape(&key))).at(line)
        })?;
    } else if is_of_consul(members) {
        report.note(Change::Base64Kept, line);
    }
    Ok(Pair { line, key, value })
}

/// Whether a record has the fields of `consul kv export`, and no others.
fn is_of_consul(members: &[Member]) -> bool {
    const FIELDS: [&str; 5] = ["key", "flags", "value", "namespace", "partition"];
    let is_flags =
        |it: &Member| it.name == "flags" && it.value.bytes.iter().all(u8::is_ascii_digit);
    members.iter().any(is_flags) && members.iter().all(|it| FIELDS.contains(&it.name.as_str()))
}

fn field<'a>(members: &'a [Member], name: &str) -> Result<&'a Text, InputError> {
    let mut found = members.iter().filter(|member| member.is_named(name));
    match (found.next(), found.next()) {
        (Some(member), None) => Ok(&member.value),
        (Some(_), Some(_)) => Err(InputError::new(format!("has \"{name}\" twice"))),
        (None, _) => Err(InputError::new(format!("has no \"{name}\"")).with_help(
            "--key-column and --value-column name the fields; --format json-object reads each name of an object as a key",
        )),
    }
}

/// The pair of one member of an object such as `{"color": "red", "size": 10}`.
pub(super) fn flat(member: Member, report: &mut FileReport) -> Result<Pair, InputError> {
    let line = member.value.line;
    let parsed = member.value.parse()?;
    let value = match &parsed {
        // Parsing would turn 3.50 into 3.5.
        Value::Number(_) | Value::Bool(_) => {
            report.note(Change::Literals, line);
            member.value.bytes
        }
        Value::String(_) | Value::Object(_) | Value::Array(_) | Value::Null => {
            value_bytes(&parsed).map_err(|_| not_flat(&member, &parsed))?
        }
    };
    let key = member.name.into_bytes();
    Ok(Pair { line, key, value })
}

fn not_flat(member: &Member, value: &Value) -> InputError {
    let (kind, help) = if value.is_null() {
        ("null", "write \"\" for an empty value, or remove the key")
    } else {
        (
            "nested",
            "write it as a string; jq 'map_values(tostring)' does so for all values",
        )
    };
    let why = format!("the value of {} is {kind}", shown(member.name.as_bytes()));
    InputError::new(why).with_help(help).at(member.value.line)
}
