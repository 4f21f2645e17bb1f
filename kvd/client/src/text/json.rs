//! Keys and values as JSON: valid UTF-8 is a string, other bytes are
//! `{"b64": "..."}`.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use kvd_api::command::KeyValue;
use kvd_api::history::KeyChange;
use serde_json::{Value, json};

use super::documents::{Change, Item, Key, Text};

/// Writes padding. Also reads base64 without padding and with stray bits in the last digit, as
/// other programs write it.
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// JSON that cannot control a terminal. serde_json escapes the control characters below U+0020;
/// this escapes the others, which occur only in strings.
#[must_use]
pub fn text(value: &Value) -> String {
    let text = value.to_string();
    let is_control = |c| matches!(c, '\u{7f}'..='\u{9f}');
    // Their first bytes in UTF-8 are much quicker to find.
    if ![0x7f, 0xc2].iter().any(|it| text.as_bytes().contains(it)) {
        return text;
    }
    let escaped = text.chars().map(|c| {
        if is_control(c) {
            format!("\\u{:04x}", u32::from(c))
        } else {
            c.to_string()
        }
    });
    escaped.collect()
}

/// Bytes as a JSON value.
#[must_use]
pub fn bytes_value(bytes: &[u8]) -> Value {
    json!(Text::from(bytes))
}

/// The bytes of a JSON value made by [`bytes_value`].
///
/// # Errors
/// Says what was expected.
pub fn value_bytes(value: &Value) -> Result<Vec<u8>, String> {
    if let Some(text) = value.as_str() {
        return Ok(text.as_bytes().to_vec());
    }
    let encoded = value.get("b64").and_then(Value::as_str);
    encoded
        .and_then(|text| BASE64.decode(text).ok())
        .ok_or_else(|| {
            if value.is_number() || value.is_boolean() {
                format!("expected a string: write \"{value}\"")
            } else {
                "expected a string or {\"b64\": \"...\"}".to_owned()
            }
        })
}

/// The fields of a value with their names, such as `cluster.leader` and `nodes.0.term`. Empty lists
/// and objects have no field.
#[must_use]
pub fn fields(value: &Value) -> Vec<(String, Vec<u8>)> {
    let mut fields = Vec::new();
    collect_fields(String::new(), value, &mut fields);
    fields
}

fn collect_fields(name: String, value: &Value, fields: &mut Vec<(String, Vec<u8>)>) {
    let inner = |part: &dyn std::fmt::Display| {
        if name.is_empty() {
            part.to_string()
        } else {
            format!("{name}.{part}")
        }
    };
    match value {
        Value::Object(_) if is_base64(value) => {
            fields.push((name, value_bytes(value).unwrap_or_default()));
        }
        Value::Object(object) => {
            for (part, value) in object {
                collect_fields(inner(part), value, fields);
            }
        }
        Value::Array(list) => {
            for (part, value) in list.iter().enumerate() {
                collect_fields(inner(&part), value, fields);
            }
        }
        Value::String(text) => fields.push((name, text.clone().into_bytes())),
        Value::Null => fields.push((name, Vec::new())),
        Value::Bool(_) | Value::Number(_) => fields.push((name, value.to_string().into_bytes())),
    }
}

/// Whether a value stands for bytes that are not text, as [`bytes_value`] writes them.
fn is_base64(value: &Value) -> bool {
    let object = value.as_object();
    object.is_some_and(|object| object.len() == 1 && object.contains_key("b64"))
}

/// A key with its value, version and revisions.
#[must_use]
pub fn key_value(item: &KeyValue) -> Value {
    json!(Item::from(item))
}

/// The same without the value.
#[must_use]
pub fn key_only(item: &KeyValue) -> Value {
    json!(Key::from(item))
}

/// What has happened to a key: `put` or `delete`.
#[must_use]
pub fn change_event(change: &KeyChange) -> &'static str {
    match change.now {
        Some(_) => "put",
        None => "delete",
    }
}

/// A change of a key, as a watcher receives it.
#[must_use]
pub fn change_json(change: &KeyChange, shows_previous: bool) -> Value {
    json!(Change::new(change, shows_previous))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn text_stays_text_and_other_bytes_are_named_as_base64() {
        assert_eq!(bytes_value(b"red"), json!("red"));
        assert_eq!(bytes_value(b"\xff\xfe"), json!({ "b64": "//4=" }));
    }

    #[test]
    fn fields_have_the_names_of_their_places_and_bytes_are_themselves() {
        let value =
            json!({ "a": { "b": [1, "x"], "c": {} }, "d": bytes_value(b"\xff"), "e": null });
        let name = |name: &str, value: &[u8]| (name.to_owned(), value.to_vec());
        let expected = [
            name("a.b.0", b"1"),
            name("a.b.1", b"x"),
            name("d", b"\xff"),
            name("e", b""),
        ];
        assert_eq!(fields(&value), expected);
    }

    #[test]
    fn base64_without_padding_is_read_and_other_characters_are_refused() {
        for text in ["//4=", "//4", "//5="] {
            assert_eq!(value_bytes(&json!({ "b64": text })).unwrap(), b"\xff\xfe");
        }
        for text in ["__4=", "/", "//4=="] {
            assert!(value_bytes(&json!({ "b64": text })).is_err(), "{text}");
        }
    }

    #[test]
    fn the_text_has_no_control_characters_and_means_the_same() {
        let value = json!({ "key": "a\u{1b}[31m\u{9b}31m\u{7f}\n" });
        let text = text(&value);
        assert!(!text.contains(char::is_control), "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    proptest! {
        #[test]
        fn every_value_reads_back_as_the_same_bytes(bytes in any::<Vec<u8>>()) {
            prop_assert_eq!(value_bytes(&bytes_value(&bytes)).unwrap(), bytes);
        }
    }
}
