//! House rules that a compiler cannot know.

mod imports;
mod layers;
mod links;
mod long_tier;
mod manual;
mod mutants;
mod operating;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The only file with `unsafe`: mapping a file into memory.
const UNSAFE_FILE: &str = "raft-log/src/mmap.rs";

/// Cases in the list of docs/dev/cases.md. Each is shown by a test.
const CASES: RangeInclusive<u32> = 1..=62;

/// Scenarios of Raft in the table of docs/dev/cases.md, which are numbered apart from the cases.
const SCENARIOS: RangeInclusive<u32> = 1..=23;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()
        .expect("the workspace")
}

/// Every file of the checkout that is a source of ours, relative to its root.
fn sources(extensions: &[&str]) -> Vec<(String, String)> {
    let root = root();
    let mut found = Vec::new();
    collect(&root, &mut found);
    found.retain(|path| {
        path.extension()
            .is_some_and(|it| extensions.iter().any(|wanted| it == *wanted))
    });
    found.sort();
    found
        .into_iter()
        .map(|path| {
            let text = std::fs::read_to_string(&path)
                .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            (
                path.strip_prefix(&root)
                    .unwrap_or(&path)
                    .display()
                    .to_string(),
                text,
            )
        })
        .collect()
}

fn collect(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("the checkout can be read") {
        let entry = entry.expect("the checkout can be read");
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let is_foreign = entry.path().ends_with("tests/peers");
        if is_dir && !name.starts_with('.') && !name.starts_with("target") && !is_foreign {
            collect(&entry.path(), found);
        } else if !is_dir {
            found.push(entry.path());
        }
    }
}

fn assert_none(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n{}", found.join("\n"));
}

/// Compilers enforce it per crate; this says it for the whole workspace, tests and examples
/// included.
#[test]
fn only_one_file_has_unsafe_code() {
    let keyword = ["un", "safe"].concat();
    let mut found = Vec::new();
    for (file, text) in sources(&["rs"])
        .iter()
        .filter(|(file, _)| file != UNSAFE_FILE)
    {
        for (number, line) in text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            // A dash makes the word a part of another program's flag.
            let mut words = code.split(|c: char| !(c.is_alphanumeric() || "_-\"".contains(c)));
            if words.any(|word| word == keyword) {
                found.push(format!("{file}:{}: {line}", number + 1));
            }
        }
    }
    assert_none("code that the compiler cannot check", &found);
}

/// Where the lint is switched off, such code could come in through a macro, without the word.
#[test]
fn only_one_file_switches_that_lint_off() {
    let lint = ["unsafe", "_code"].concat();
    let mut found = Vec::new();
    for (file, text) in sources(&["rs", "toml"])
        .iter()
        .filter(|(file, _)| file != UNSAFE_FILE)
    {
        for level in ["allow(", "expect(", "warn("] {
            let lists = text.split(level).skip(1);
            let mut lists = lists.map(|after| after.split(')').next().unwrap_or_default());
            if lists.any(|list| list.contains(&lint)) {
                found.push(format!("{file}: {level}{lint})"));
            }
        }
        if file.ends_with(".toml") && text.contains(&lint) {
            found.push(format!("{file}: {lint}"));
        }
    }
    assert_none("code that the compiler may not check", &found);
}

#[test]
fn every_crate_forbids_or_denies_unsafe_code() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs"]) {
        let is_root = file.ends_with("/src/lib.rs") || file.ends_with("/src/main.rs");
        let attribute = if file.starts_with("raft-log/src/") {
            "#![deny(unsafe_code)]"
        } else {
            "#![forbid(unsafe_code)]"
        };
        if is_root && !text.contains(attribute) {
            found.push(format!("{file} lacks {attribute}"));
        }
    }
    assert_none("crates", &found);
}

/// The system tier runs all ignored tests, so the attribute is no way to skip one.
#[test]
fn only_slow_tests_are_ignored() {
    let attribute = ["#[", "ignore"].concat();
    let slow = format!("{attribute} = \"slow\"]");
    let mut found = sources(&["rs"]);
    found.retain(|(_, text)| text.replace(&slow, "").contains(&attribute));
    let found: Vec<String> = found.into_iter().map(|(file, _)| file).collect();
    assert_none("use test_tier::skip, or the system tier", &found);
}

/// Cargo does not look for further test programs of `kvd`, nor for modules anywhere.
#[test]
fn files_of_test_programs_are_compiled() {
    let sources = sources(&["rs"]);
    let mut found = Vec::new();
    for (parent, text) in &sources {
        let (folder, name) = parent.rsplit_once('/').expect("a package has a folder");
        let dir = match name {
            // The library beside it has the modules.
            "main.rs" if root().join(folder).join("lib.rs").exists() => continue,
            "main.rs" => format!("{folder}/"),
            _ => parent.replace(".rs", "/"),
        };
        let names = sources
            .iter()
            .filter_map(|(file, _)| file.strip_prefix(&dir)?.strip_suffix(".rs"));
        for name in names.filter(|name| *name != "main" && !name.contains('/')) {
            if !text.contains(&format!("mod {name};")) {
                found.push(format!("{parent} lacks mod {name}"));
            }
        }
    }
    assert_none("tests that never run", &found);
}

#[test]
fn every_published_crate_has_a_readme() {
    let mut found = Vec::new();
    for (file, text) in sources(&["toml"]) {
        let Some(dir) = file
            .strip_suffix("Cargo.toml")
            .filter(|_| text.contains("[package]"))
        else {
            continue;
        };
        let is_published = !text.contains("publish = false");
        if is_published && !root().join(dir).join("README.md").is_file() {
            found.push(format!("{dir} has no README.md"));
        }
    }
    assert_none("crates", &found);
}

fn cases_page() -> String {
    std::fs::read_to_string(root().join("docs/dev/cases.md")).expect("the checkout can be read")
}

/// The number in a row such as `| Case 17 | ... |`.
fn case_of_row(line: &str) -> Option<u32> {
    let number = line.strip_prefix("| Case ")?.split(' ').next()?;
    number.parse().ok()
}

#[test]
fn every_case_is_listed_once() {
    let page = cases_page();
    let listed: Vec<u32> = page.lines().filter_map(case_of_row).collect();
    assert_eq!(listed, CASES.collect::<Vec<u32>>(), "in docs/dev/cases.md");
}

/// A test shows a case if its doc comment begins with it, `/// Case 17: ...`; a script, if its
/// first line does, `# Case 5: ...`.
#[test]
fn every_case_is_shown_by_a_test() {
    let tests = sources(&["rs"]);
    let scripts = sources(&["txt"]);
    let tests = tests.iter().flat_map(|(_, text)| text.lines());
    let scripts = scripts
        .iter()
        .filter(|(file, _)| file.contains("/testdata/"))
        .filter_map(|(_, text)| text.lines().next());
    let shown: BTreeSet<u32> = tests
        .filter_map(|line| line.trim_start().strip_prefix("/// "))
        .chain(scripts.filter_map(|line| line.strip_prefix("# ")))
        .filter(|line| line.starts_with("Case"))
        .flat_map(cases_named)
        .collect();
    let missing = CASES.filter(|case| !shown.contains(case));
    let missing: Vec<String> = missing.map(|case| format!("case {case}")).collect();
    assert_none("no test says that it shows", &missing);
}

#[test]
fn code_refers_only_to_listed_cases() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs", "txt", "md"]) {
        for (number, line) in text.lines().enumerate() {
            let unknown = cases_named(line)
                .into_iter()
                .filter(|it| !CASES.contains(it));
            found.extend(unknown.map(|case| format!("{file}:{}: case {case}", number + 1)));
        }
    }
    assert_none("not in the list of docs/dev/cases.md", &found);
}

/// Numbers after `Case` or `Cases`: 2, 17 and 21 in `Cases 2, 17 and 21: 3 nodes`.
fn cases_named(line: &str) -> Vec<u32> {
    let mut found = Vec::new();
    for list in line.split("Case").skip(1) {
        let list = list.strip_prefix('s').unwrap_or(list);
        let list = list.split([':', '.', '(']).next().unwrap_or_default();
        let words = list.split([' ', ',']).filter(|word| !word.is_empty());
        let numbers = words.filter(|word| *word != "and").map(str::parse::<u32>);
        found.extend(numbers.map_while(Result::ok));
    }
    found
}

#[test]
fn numbers_of_cases_are_read_from_lists() {
    assert_eq!(cases_named("/// Case 59 with 3 nodes: yes"), [59]);
    assert_eq!(cases_named("/// Cases 2, 17 and 21: 3 nodes"), [2, 17, 21]);
    assert_eq!(cases_named("//! Refused. Case 42 (4 of 5): yes"), [42]);
    assert!(cases_named("let cases = Case::new(7);").is_empty());
}

#[test]
fn every_scenario_of_raft_has_tests_that_exist() {
    let text = cases_page();
    let rows: Vec<(u32, Vec<&str>)> = text.lines().filter_map(scenario_of_row).collect();
    let numbers: Vec<u32> = rows.iter().map(|(number, _)| *number).collect();
    assert_eq!(numbers, SCENARIOS.collect::<Vec<u32>>());
    let tests = sources(&["rs"]);
    let exists = |name: &str| {
        tests
            .iter()
            .any(|(_, text)| text.contains(&format!("\nfn {name}()")))
    };
    let mut missing = Vec::new();
    for (number, names) in &rows {
        if names.is_empty() {
            missing.push(format!("scenario {number} names no test"));
        }
        let gone = names.iter().filter(|name| !exists(name));
        missing.extend(gone.map(|name| format!("scenario {number}: no test is called {name}")));
    }
    assert_none("in docs/dev/cases.md", &missing);
}

/// A row that begins with a number: the number, and the names in backquotes without their modules.
fn scenario_of_row(line: &str) -> Option<(u32, Vec<&str>)> {
    let mut cells = line.strip_prefix('|')?.split('|');
    let number = cells.next()?.trim().parse().ok()?;
    let names = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    Some((
        number,
        names.filter_map(|name| name.rsplit("::").next()).collect(),
    ))
}

#[test]
fn names_of_tests_are_read_from_rows_with_a_number() {
    let row = "| 7 | away | `followers::is_away`, `is_back` | as 2 |";
    assert_eq!(scenario_of_row(row), Some((7, vec!["is_away", "is_back"])));
    assert_eq!(scenario_of_row("| | set | `commands::set` | |"), None);
}
