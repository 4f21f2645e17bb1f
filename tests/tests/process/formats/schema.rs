//! Checks JSON against the schemas in `docs/schema`. With `UPDATE=1`, adds new fields to them.

use std::fs;

use serde_json::{Value, json};

/// Fields whose content depends on the names of nodes and contexts, or on what happened.
const OPEN: [&str; 5] = ["next_index", "match_index", "events", "records", "contexts"];
/// Fields with text of users, which need not be UTF-8.
const TEXT: [&str; 2] = ["key", "value"];

pub(super) fn check(command: &str, object: &str) {
    let file = format!(
        "{}/../docs/schema/{}.json",
        env!("CARGO_MANIFEST_DIR"),
        command.replace(' ', "-")
    );
    let mut schema = match fs::read(&file) {
        Ok(text) => serde_json::from_slice(&text).expect("a schema is JSON"),
        Err(_) => json!({ "$schema": "https://json-schema.org/draft/2020-12/schema" }),
    };
    let value: Value = serde_json::from_str(object).expect("checked before");
    let known = schema["properties"].clone();
    extend(&mut schema, &value, command);
    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        return fs::write(file, format!("{}\n", layout(&schema, "")))
            .expect("the checkout can be written");
    }
    for name in value.as_object().expect("checked before").keys() {
        assert!(known.get(name).is_some(), "{file} lacks {name}");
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
