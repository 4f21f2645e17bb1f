//! Validates output against `docs/schema.json`, and checks that file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::sync::LazyLock;

use boon::{Compiler, SchemaIndex, Schemas};
use kvd_tests::{binaries, run_command};
use serde_json::{Value, json};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/schema.json");

/// The content of the file. With `UPDATE=1` it is written first.
pub(super) static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    if super::is_updating() {
        fs::write(FILE, generated()).expect("the checkout can be written");
    }
    let text = fs::read(FILE).expect("the checkout can be read");
    serde_json::from_slice(&text).expect("the schema is JSON")
});

fn generated() -> String {
    let mut command = Command::new(&binaries().kvctl);
    command.arg("schema");
    run_command(command, b"").ok()
}

/// The elements of an array, or none.
pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The fields of an object, or none.
pub(super) fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The name in `$defs` that a schema refers to.
pub(super) fn referred(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/$defs/")
}

/// The names of the schemas of whole outputs, such as `get`, `get.jsonl` and `failure`.
pub(super) fn outputs() -> impl Iterator<Item = &'static str> {
    elements(&SCHEMA["anyOf"]).filter_map(referred)
}

/// The names of the types that an output can have.
fn forms_of(output: &str) -> impl Iterator<Item = &'static str> + use<> {
    elements(&SCHEMA["$defs"][output]["anyOf"]).filter_map(referred)
}

/// The compiled schemas. Unlike the published ones, they refuse fields that they do not declare.
pub(super) struct Validator {
    schemas: Schemas,
    by_name: BTreeMap<&'static str, SchemaIndex>,
    printed_forms: BTreeSet<&'static str>,
}

impl Validator {
    pub(super) fn new() -> Validator {
        let names = outputs().chain(outputs().flat_map(forms_of));
        let names: BTreeSet<&str> = names.collect();
        let mut schema = SCHEMA.clone();
        let definitions = schema["$defs"].as_object_mut().expect("definitions");
        definitions.values_mut().for_each(close_inner_objects);
        for name in &names {
            let closed = json!({
                "$ref": format!("#/$defs/{name}"),
                "properties": { "v": true },
                "unevaluatedProperties": false,
            });
            definitions.insert(format!("closed-{name}"), closed);
        }
        let (mut compiler, mut schemas) = (compiler(schema), Schemas::new());
        let by_name = names.into_iter().map(|name| {
            let index = compiler.compile(&format!("urn:kvctl#/$defs/closed-{name}"), &mut schemas);
            (name, index.unwrap_or_else(|why| panic!("{name}: {why:#}")))
        });
        Validator {
            by_name: by_name.collect(),
            schemas,
            printed_forms: BTreeSet::new(),
        }
    }

    /// The name of the schema for a command line.
    pub(super) fn command(&self, line: &str) -> &'static str {
        let line = if line == "leader" {
            "leader show"
        } else {
            line
        };
        let names = outputs().filter(|name| super::begins_with(line, &name.replace('-', " ")));
        let longest = names.max_by_key(|name| name.len());
        longest.unwrap_or_else(|| panic!("`{line}` has no schema"))
    }

    /// Validates what a command line has printed in this format, and returns the objects.
    pub(super) fn check(&mut self, line: &str, format: &str, text: &str) -> Vec<Value> {
        let command = self.command(line);
        let of_format = outputs().find(|name| *name == format!("{command}.{format}"));
        let name = of_format.unwrap_or(command);
        let objects = text.lines().map(|it| self.parse(name, it, line));
        let objects: Vec<Value> = objects.collect();
        assert!(
            format == "jsonl" || !objects.is_empty(),
            "`{line}` printed nothing"
        );
        for form in forms_of(name) {
            if objects.iter().any(|it| self.validate(form, it).is_ok()) {
                self.printed_forms.insert(form);
            }
        }
        objects
    }

    /// Validates one object that a command line has printed against the schema of this name.
    pub(super) fn parse(&self, name: &str, text: &str, line: &str) -> Value {
        let object = serde_json::from_str(text);
        let object = object.unwrap_or_else(|why| panic!("`{line}`: {why}: {text}"));
        if let Err(why) = self.validate(name, &object) {
            panic!("`{line}` printed {text}\n{why}");
        }
        object
    }

    fn validate(&self, name: &str, object: &Value) -> Result<(), String> {
        let result = self.schemas.validate(object, self.by_name[name]);
        result.map_err(|why| format!("{why:#}"))
    }

    /// Checks that the schema has no form of output that was not tested.
    pub(super) fn check_all_forms_were_printed(&self) {
        let forms = outputs().filter(|it| *it != "failure").flat_map(forms_of);
        let missing: BTreeSet<&str> = forms
            .filter(|it| !self.printed_forms.contains(it))
            .collect();
        assert!(missing.is_empty(), "no command has printed {missing:?}");
    }
}

fn compiler(schema: Value) -> Compiler {
    let mut compiler = Compiler::new();
    compiler
        .add_resource("urn:kvctl", schema)
        .expect("a valid address");
    compiler
}

/// Forbids undeclared fields in all objects within a value of this schema.
fn close_inner_objects(schema: &mut Value) {
    let close = |inner: &mut Value| {
        close_inner_objects(inner);
        inner["unevaluatedProperties"] = false.into();
    };
    for (keyword, inner) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(close),
            ("items" | "additionalProperties", inner) => close(inner),
            ("anyOf" | "oneOf" | "allOf", Value::Array(all)) => {
                all.iter_mut().for_each(close_inner_objects)
            }
            _ => {}
        }
    }
}

#[test]
fn the_file_is_what_kvctl_schema_prints() {
    let generated: Value = serde_json::from_str(&generated()).expect("the schema is JSON");
    assert!(
        *SCHEMA == generated,
        "docs/schema.json is outdated; UPDATE=1 writes it"
    );
}

#[test]
fn no_schema_accepts_an_empty_object_or_null() {
    let (mut compiler, mut schemas) = (compiler(SCHEMA.clone()), Schemas::new());
    let places = fields(&SCHEMA["$defs"]).map(|(name, _)| format!("/$defs/{name}"));
    for place in places.chain([String::new()]) {
        let index = compiler.compile(&format!("urn:kvctl#{place}"), &mut schemas);
        let index = index.unwrap_or_else(|why| panic!("{place}: {why:#}"));
        for empty in [json!({}), json!(null), json!({ "v": 1 })] {
            let result = schemas.validate(&empty, index);
            assert!(result.is_err(), "#{place} accepts {empty}");
        }
    }
}

#[test]
fn undeclared_missing_and_mistyped_fields_are_found_at_every_depth() {
    let validator = Validator::new();
    let item =
        json!({ "key": { "b64": "/w==" }, "version": 1, "create_revision": 1, "mod_revision": 1 });
    let good = json!({ "v": 1, "items": [item], "revision": 1, "local": false });
    assert_eq!(validator.validate("ls", &good), Ok(()));
    for (place, name) in [
        ("", "revision"),
        ("/items/0", "version"),
        ("/items/0/key", "b64"),
    ] {
        for (name, value) in [
            ("new", Some(json!(1))),
            (name, Some(json!([]))),
            (name, None),
        ] {
            let mut bad = good.clone();
            let object = bad.pointer_mut(place).and_then(Value::as_object_mut);
            let object = object.expect("an object");
            match value {
                Some(value) => object.insert(name.to_owned(), value),
                None => object.remove(name),
            };
            assert!(validator.validate("ls", &bad).is_err(), "{bad}");
        }
    }
}
