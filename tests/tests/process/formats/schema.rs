//! Checks JSON against the schemas in `docs/schema`. With `UPDATE=1`, adds new fields to them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::{Map, Value, json};

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/schema");

/// Fields whose content depends on the names of nodes, or on what happened.
pub(super) const OPEN: [&str; 4] = ["next_index", "match_index", "events", "records"];
/// Lists of events that are never empty. Only the fields that every event has are described.
const EVENT_LISTS: [&str; 2] = ["events.events", "timeline.events"];
const EVENT_FIELDS: [&str; 6] = ["at", "boot", "event", "n", "node", "t"];
/// An object whose fields have names of the user, and all the same form.
const MAP: &str = "context list.contexts";
/// Fields with text of users, which need not be UTF-8.
const TEXT: [&str; 2] = ["key", "value"];

/// The schemas of all that the commands have printed.
#[derive(Default)]
pub(super) struct Printed(BTreeMap<String, Value>);

impl Printed {
    /// Records one JSON object of a command.
    pub(super) fn add(&mut self, command: &str, object: &str) {
        let value: Value = serde_json::from_str(object).expect("checked before");
        extend(
            self.0.entry(command.to_owned()).or_default(),
            &value,
            command,
        );
    }

    /// Checks that each command has printed exactly the fields of its file, at every depth.
    pub(super) fn check(&self) {
        let mut found = Vec::new();
        for (command, printed) in &self.0 {
            let file = format!("{DIR}/{}", file_name(command));
            let mut schema = match fs::read(&file) {
                Ok(text) => serde_json::from_slice(&text).expect("a schema is JSON"),
                Err(_) => json!({ "$schema": "https://json-schema.org/draft/2020-12/schema" }),
            };
            if super::is_updating() {
                add_new(&mut schema, printed);
                fs::write(file, format!("{}\n", layout(&schema, "")))
                    .expect("the checkout can be written");
            }
            compare(&schema, printed, command, &mut found);
        }
        for file in fs::read_dir(DIR).expect("the checkout can be read") {
            let file = file.expect("the checkout can be read").file_name();
            let is_its = |command: &String| file == *file_name(command);
            if file != "README.md" && !self.0.keys().any(is_its) {
                found.push(format!("no command was run for {}", file.display()));
            }
        }
        assert!(found.is_empty(), "docs/schema:\n{}", found.join("\n"));
    }
}

fn file_name(command: &str) -> String {
    format!("{}.json", command.replace(' ', "-"))
}

/// Lists how the schema of what was printed differs from the documented one.
fn compare(documented: &Value, printed: &Value, path: &str, found: &mut Vec<String>) {
    // A value that was always null has no type.
    if !printed["type"].is_null() && printed["type"] != documented["type"] {
        let (printed, documented) = (&printed["type"], &documented["type"]);
        return found.push(format!("{path} is {printed}, not {documented}"));
    }
    if !documented["type"].is_null() && printed["type"].is_null() {
        return found.push(format!("{path} was never printed with a value"));
    }
    for each in ["items", "additionalProperties"] {
        if !documented[each].is_null() || !printed[each].is_null() {
            compare(
                &documented[each],
                &printed[each],
                &format!("{path}[]"),
                found,
            );
        }
    }
    let (old, new) = (&documented["properties"], &printed["properties"]);
    let names = [old, new].into_iter().filter_map(Value::as_object);
    for name in names.flat_map(Map::keys).collect::<BTreeSet<_>>() {
        let path = format!("{path}.{name}");
        match (old.get(name), new.get(name)) {
            (Some(old), Some(new)) => compare(old, new, &path, found),
            (Some(_), None) => found.push(format!("{path} is missing in the output")),
            (None, _) => found.push(format!("{path} is missing in the schema")),
        }
    }
}

/// Adds to a schema what it lacks. Nothing is removed or changed, because programs rely on it.
fn add_new(schema: &mut Value, printed: &Value) {
    match printed.as_object() {
        Some(fields) if schema.is_object() => {
            for (name, field) in fields {
                add_new(&mut schema[name], field);
            }
        }
        _ if schema.is_null() => *schema = printed.clone(),
        _ => {}
    }
}

/// Adds the fields of a value to a schema, and checks the types of those that it has.
fn extend(schema: &mut Value, value: &Value, path: &str) {
    if schema.is_null() {
        *schema = json!({});
    }
    let name = path.rsplit('.').next().unwrap_or(path);
    let types = match value {
        Value::Null => return,
        Value::Bool(_) => json!(["boolean", "null"]),
        Value::Number(_) => json!(["number", "null"]),
        Value::String(_) if TEXT.contains(&name) => json!(["string", "object", "null"]),
        Value::String(_) => json!(["string", "null"]),
        Value::Array(_) => json!(["array", "null"]),
        Value::Object(_) => json!(["object", "null"]),
    };
    assert_eq!(
        schema.get("type").unwrap_or(&types),
        &types,
        "the type of {path}"
    );
    schema["type"] = types;
    if EVENT_LISTS.contains(&path) {
        for event in value.as_array().into_iter().flatten() {
            let mut common = event.as_object().expect("an event").clone();
            common.retain(|name, _| EVENT_FIELDS.contains(&name.as_str()));
            extend(&mut schema["items"], &common.into(), &format!("{path}[]"));
        }
        return;
    }
    if path == MAP {
        for field in value.as_object().into_iter().flat_map(Map::values) {
            extend(
                &mut schema["additionalProperties"],
                field,
                &format!("{path}[]"),
            );
        }
        return;
    }
    if OPEN.contains(&name) && name != path {
        return;
    }
    for item in value.as_array().into_iter().flatten() {
        extend(&mut schema["items"], item, path);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        extend(
            &mut schema["properties"][name],
            field,
            &format!("{path}.{name}"),
        );
    }
}

/// JSON with one line for each simple field.
fn layout(value: &Value, indent: &str) -> String {
    let Some(fields) = value
        .as_object()
        .filter(|it| it.values().any(Value::is_object))
    else {
        return value.to_string();
    };
    let inner = format!("{indent}  ");
    let lines = fields
        .iter()
        .map(|(name, it)| format!("{inner}{name:?}: {}", layout(it, &inner)));
    format!("{{\n{}\n{indent}}}", lines.collect::<Vec<_>>().join(",\n"))
}

#[test]
fn every_difference_is_found_at_every_depth() {
    let schema_of = |value: Value| {
        let mut schema = Value::Null;
        extend(&mut schema, &value, "c");
        schema
    };
    let documented = schema_of(json!({ "a": 1, "b": [{ "x": true }] }));
    let differences = |value: Value| {
        let mut found = Vec::new();
        compare(&documented, &schema_of(value), "c", &mut found);
        found.join("; ")
    };
    assert_eq!(differences(json!({ "a": 2, "b": [{ "x": false }] })), "");
    assert_eq!(
        differences(json!({ "b": [{ "x": true }] })),
        "c.a is missing in the output"
    );
    assert_eq!(
        differences(json!({ "a": 1, "b": [{ "y": true }] })),
        "c.b[].x is missing in the output; c.b[].y is missing in the schema"
    );
    assert_eq!(
        differences(json!({ "a": 1, "b": [] })),
        "c.b[] was never printed with a value"
    );
    assert!(differences(json!({ "a": "1", "b": [{ "x": true }] })).starts_with("c.a is [\"string"));
}
