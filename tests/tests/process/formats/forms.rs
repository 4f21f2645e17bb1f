//! Checks the fields of each form of a command against `testdata/forms.txt`.
//!
//! A schema has the fields of all forms of its command, so it would not show that `get` has lost a
//! field that `get --rev` still has. With `UPDATE=1`, new fields are added to the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::Value;

use super::schema::OPEN;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/forms.txt");

type Fields = BTreeMap<String, BTreeSet<String>>;

/// The paths of the fields that each command line has printed.
#[derive(Default)]
pub(super) struct Forms(Fields);

impl Forms {
    /// Records one JSON object of a command line.
    pub(super) fn add(&mut self, line: &str, object: &str) {
        let value = serde_json::from_str(object).expect("checked before");
        collect(&value, "", self.0.entry(line.to_owned()).or_default());
    }

    /// Checks that each line has printed the fields that the file lists.
    pub(super) fn check(&self) {
        let text = fs::read_to_string(FILE).expect("the checkout can be read");
        let mut listed = Fields::new();
        for (line, paths) in text.lines().filter_map(|line| line.split_once(": ")) {
            listed.insert(
                line.to_owned(),
                paths.split(' ').map(str::to_owned).collect(),
            );
        }
        if super::is_updating() {
            let mut text = String::new();
            for (line, printed) in &self.0 {
                let paths = listed.entry(line.clone()).or_default();
                paths.extend(printed.iter().cloned());
            }
            for (line, paths) in &listed {
                let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
                text += &format!("{line}: {}\n", paths.join(" "));
            }
            fs::write(FILE, text).expect("the checkout can be written");
        }
        for line in listed.keys().chain(self.0.keys()) {
            assert_eq!(self.0.get(line), listed.get(line), "the fields of `{line}`");
        }
    }
}

fn collect(value: &Value, path: &str, paths: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        collect(item, path, paths);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        paths.insert(format!("{path}{name}"));
        if !OPEN.contains(&name.as_str()) {
            collect(field, &format!("{path}{name}."), paths);
        }
    }
}
