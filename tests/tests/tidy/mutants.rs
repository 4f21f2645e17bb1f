//! Checks that the mutants in `tests/mutants` are valid and still apply. Running them takes long:
//! see `docs/dev/mutants.md`.

use std::collections::BTreeSet;
use std::path::Path;

use kvd_mutate::Mutant;

pub(crate) fn mutants() -> Vec<Mutant> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("mutants");
    Mutant::read_all(&dir).unwrap_or_else(|error| panic!("{error}"))
}

/// It has the form of a mutant. `tests/tests/system/next_command.rs` runs it.
fn next_command() -> Mutant {
    let patch = include_str!("../../testdata/next-command.patch");
    Mutant::parse("next-command", patch).expect("a patch")
}

#[test]
fn new_command_needs_at_most_four_files_of_the_product() {
    let files = next_command().edits.into_iter().map(|edit| edit.file);
    let files: BTreeSet<_> = files
        .filter(|it| !it.starts_with("kvd/core/tests"))
        .collect();
    assert!(files.len() <= 4, "{files:?}");
}

#[test]
fn every_mutant_still_applies_to_the_tree() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    for mutant in mutants().into_iter().chain([next_command()]) {
        for edit in &mutant.edits {
            let applied = std::fs::read_to_string(root.join(&edit.file))
                .map_err(|error| format!("{}: {error}", edit.file.display()))
                .and_then(|text| edit.apply(&text).map_err(|error| error.to_string()));
            found.extend(
                applied
                    .err()
                    .map(|error| format!("{}: {error}", mutant.name)),
            );
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn mutants_are_of_the_product_and_differ() {
    let mutants = mutants();
    let numbers: BTreeSet<&str> = mutants
        .iter()
        .filter_map(|it| it.name.split('-').next())
        .collect();
    assert_eq!(numbers.len(), mutants.len(), "a number is used twice");
    for mutant in &mutants {
        for edit in &mutant.edits {
            let is_example = edit.file.starts_with("tests/service/src");
            let is_product = is_example || !edit.file.starts_with("tests");
            assert!(is_product, "{} changes a test", mutant.name);
            assert_ne!(edit.before, edit.after, "{} changes nothing", mutant.name);
        }
    }
}
