//! Keeps the promise that released fields stay, whoever generates the schema again.
//!
//! `testdata/promises.txt` has a line for each object in the output of each command: its fields with
//! their types, and `?` after those that may be missing. `=name` is a value of an enumeration.

use std::collections::BTreeSet;

use serde_json::Value;

use super::forms::Forms;
use super::schema::{SCHEMA, elements, fields, outputs, referred};

/// Large types that many commands print. They are listed once, under these names.
const SHARED: [(&str, &str); 2] = [("RecordedEvent", "<event>"), ("NodeState", "<node>")];

/// The fields that tell which variant an object is.
const TAGS: [&str; 2] = ["error", "event"];

/// The other schemas that describe the same value.
fn parts(schema: &Value) -> impl Iterator<Item = &Value> {
    let listed = ["anyOf", "oneOf", "allOf"].into_iter();
    let listed = listed.flat_map(|keyword| elements(&schema[keyword]));
    listed.chain(referred(schema).map(|name| &SCHEMA["$defs"][name]))
}

fn types(schema: &Value) -> BTreeSet<&str> {
    let own = elements(&schema["type"]).chain([&schema["type"]]);
    let own = own.filter_map(Value::as_str);
    own.chain(parts(schema).flat_map(types)).collect()
}

/// Calls `visit` with the place and the schema of each value within an output.
fn walk(schema: &Value, place: &str, visit: &mut impl FnMut(&str, &Value)) {
    let tag = TAGS
        .iter()
        .find_map(|tag| schema["properties"][tag]["const"].as_str());
    let place = tag.map_or_else(|| place.to_owned(), |tag| format!("{place}({tag})"));
    visit(&place, schema);
    if let Some((name, shared)) = shared(schema) {
        return walk(&SCHEMA["$defs"][name], shared, visit);
    }
    parts(schema).for_each(|part| walk(part, &place, visit));
    for (name, field) in fields(&schema["properties"]) {
        walk(field, &format!("{place}.{name}"), visit);
    }
    for each in ["items", "additionalProperties"]
        .iter()
        .filter_map(|it| schema.get(it))
    {
        walk(each, &format!("{place}[]"), visit);
    }
}

fn shared(schema: &Value) -> Option<(&'static str, &'static str)> {
    SHARED
        .into_iter()
        .find(|(name, _)| referred(schema) == Some(name))
}

/// What a schema itself promises, without the values within it.
fn promises(schema: &Value) -> Vec<String> {
    let declared = fields(&schema["properties"]).map(|(name, field)| {
        let types: Vec<&str> = types(field).into_iter().collect();
        let is_required = elements(&schema["required"]).any(|it| it == name);
        let mark = if is_required { "" } else { "?" };
        format!("{name}{mark}:{}", types.join("|"))
    });
    let values = elements(&schema["enum"]).chain([&schema["const"]]);
    let values = values.filter_map(Value::as_str).map(|it| format!("={it}"));
    let shared = shared(schema).map(|(_, shared)| shared.to_owned());
    declared.chain(values).chain(shared).collect()
}

#[test]
fn released_fields_keep_their_names_and_types() {
    let mut found = Forms::default();
    for name in outputs() {
        walk(&SCHEMA["$defs"][name], name, &mut |place, schema| {
            // The place of a variant has the value of its tag already.
            if !TAGS.iter().any(|tag| place.ends_with(&format!(").{tag}"))) {
                promises(schema)
                    .iter()
                    .for_each(|it| found.insert(place, it));
            }
        });
    }
    found.check("promises.txt");
}

#[test]
fn every_field_has_a_description() {
    let mut bare = BTreeSet::new();
    for name in outputs() {
        walk(&SCHEMA["$defs"][name], name, &mut |place, schema| {
            for (name, field) in fields(&schema["properties"]) {
                // A variant describes its tag, or its only field.
                let is_variant =
                    field["const"].is_string() || fields(&schema["properties"]).count() == 1;
                let is_described = |schema: &Value| schema["description"].is_string();
                if !(is_described(field) || is_variant && is_described(schema)) {
                    bare.insert(format!("{place}.{name}"));
                }
            }
        });
    }
    assert!(bare.is_empty(), "{bare:#?}");
}
