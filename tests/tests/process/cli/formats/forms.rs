//! Compares lists of fields with a file in `testdata`. With `UPDATE=1` new fields are added to the
//! file, and none is ever removed, because programs rely on them.
//!
//! `forms.txt` has the fields that command lines print. A schema allows all forms of its command, so
//! it would not show that `get --meta` has begun to print the form of `get --keys`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::Value;

/// Fields whose content depends on the names of nodes, or on what happened.
const OPEN: [&str; 4] = ["next_index", "match_index", "events", "records"];

/// The fields of each command line, or of each place in the schema.
#[derive(Default)]
pub(super) struct Forms(BTreeMap<String, BTreeSet<String>>);

impl Forms {
    /// Records the paths of the fields in one object of a command line.
    pub(super) fn add(&mut self, line: &str, object: &Value) {
        collect(object, "", self.0.entry(line.to_owned()).or_default());
    }

    /// Records one field, which has no spaces.
    pub(super) fn insert(&mut self, place: &str, field: &str) {
        let fields = self.0.entry(place.to_owned()).or_default();
        fields.insert(field.to_owned());
    }

    /// Checks that the file lists exactly these fields.
    pub(super) fn check(&self, name: &str) {
        let file = format!("{}/testdata/{name}", env!("CARGO_MANIFEST_DIR"));
        let listed = Forms::parse(&fs::read_to_string(&file).expect("the checkout can be read"));
        let gone = listed.without(self).text();
        assert!(
            gone.is_empty(),
            "{name} promises fields that are gone or changed:\n{gone}"
        );
        if super::is_updating() {
            fs::write(file, self.text()).expect("the checkout can be written");
            return;
        }
        let new = self.without(&listed).text();
        assert!(
            new.is_empty(),
            "UPDATE=1 adds these fields to {name}:\n{new}"
        );
    }

    fn without(&self, other: &Forms) -> Forms {
        let mut rest = Forms::default();
        for (place, fields) in &self.0 {
            let has = |field: &String| other.0.get(place).is_some_and(|it| it.contains(field));
            for field in fields.iter().filter(|field| !has(field)) {
                rest.insert(place, field);
            }
        }
        rest
    }

    fn parse(text: &str) -> Forms {
        let mut forms = Forms::default();
        for (place, fields) in text.lines().filter_map(|line| line.split_once(": ")) {
            fields.split(' ').for_each(|it| forms.insert(place, it));
        }
        forms
    }

    fn text(&self) -> String {
        let lines = self.0.iter().map(|(place, fields)| {
            let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
            format!("{place}: {}\n", fields.join(" "))
        });
        lines.collect()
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
