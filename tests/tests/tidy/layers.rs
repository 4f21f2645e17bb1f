//! Dependencies point one way: between the modules of `kvd`, and between the packages.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::Imports;
use super::{assert_none, root, sources};

/// The list of folders is the architecture, so it must be short enough to read.
const TOP_LEVEL_MAX: usize = 14;

/// The packages whose modules have layers.
const FOLDERS: [&str; 2] = ["kvd/core/src", "kvd/src"];

/// The modules in the folder's table in `docs/dev/ARCHITECTURE.md`, with the number of their row.
fn layers(folder: &str) -> BTreeMap<String, usize> {
    let text = std::fs::read_to_string(root().join("docs/dev/ARCHITECTURE.md"));
    let text = text.expect("the checkout can be read");
    let heading = format!("| modules of `{folder}`");
    let (_, section) = text.split_once(&heading).expect("a table of layers");
    let section = section.split("\n\n").next().unwrap_or_default();
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let mut layers = BTreeMap::new();
    for (row, line) in rows.enumerate() {
        let modules = line.split('|').nth(1).unwrap_or_default();
        for module in modules.split('`').skip(1).step_by(2) {
            let before = layers.insert(module.to_owned(), row);
            assert!(before.is_none(), "{module} has two layers");
        }
    }
    layers
}

fn imports_in(folder: &str) -> Imports {
    let (sources, prefix) = (sources(&["rs"]), format!("{folder}/"));
    let files = sources.iter();
    Imports::read(files.filter_map(|(file, text)| Some((file.strip_prefix(&prefix)?, &**text))))
}

#[test]
fn kvd_has_few_top_level_modules_and_each_has_a_layer() {
    for folder in FOLDERS {
        let imports = imports_in(folder);
        let modules: BTreeSet<&String> = imports.modules().map(|module| &module[0]).collect();
        assert!(modules.len() <= TOP_LEVEL_MAX, "{modules:?}");
        let layers = layers(folder);
        assert_eq!(
            modules,
            layers.keys().collect(),
            "in docs/dev/ARCHITECTURE.md"
        );
    }
}

/// Users filter the log by these targets.
#[test]
fn log_lines_of_kvd_core_name_a_module_of_kvd() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs"]) {
        let calls = ["trace!(", "debug!(", "info!(", "warn!(", "error!("].into_iter();
        let lacks_target = |rest: &str| !rest.trim_start().starts_with("target: \"kvd::");
        let mut arguments = calls.flat_map(|call| text.split(call).skip(1));
        if file.starts_with("kvd/core/src/") && arguments.any(lacks_target) {
            found.push(file.clone());
        }
    }
    assert_none("log lines without a target", &found);
}

/// The imports between top-level modules that do not point down.
fn upward_imports(imports: &Imports, layers: &BTreeMap<String, usize>) -> Vec<String> {
    let mut found = Vec::new();
    for (module, path) in imports.all() {
        let (own, used) = (layers.get(&module[0]), layers.get(&path[0]));
        if module[0] != path[0] && (used.is_none() || used >= own) {
            found.push(format!("{} uses {}", module.join("::"), path.join("::")));
        }
    }
    found
}

#[test]
fn no_module_of_kvd_uses_a_layer_above_its_own() {
    for folder in FOLDERS {
        let found = upward_imports(&imports_in(folder), &layers(folder));
        assert_none("upwards, or to the side", &found);
    }
}

#[test]
fn imports_upwards_and_to_the_side_are_found() {
    let layers = [("low", 0), ("side", 0), ("high", 1)].map(|(name, row)| (name.to_owned(), row));
    let imports = Imports::read([
        ("high.rs", "use crate::low::A;"),
        ("low/inner.rs", "use super::{A, super::high::B};"),
        ("side.rs", "use crate::low::A;"),
    ]);
    let found = upward_imports(&imports, &layers.into());
    assert_eq!(found, ["low::inner uses high::B", "side uses low::A"]);
}

/// The imports between the children of `parent` that are part of a circle. A child counts with all
/// modules below it.
fn circles(imports: &Imports, parent: &[String]) -> Vec<String> {
    let mut uses = BTreeSet::new();
    for (module, path) in imports.all() {
        let children = imports
            .child_of(parent, module)
            .zip(imports.child_of(parent, path));
        uses.extend(children.filter(|(from, to)| from != to));
    }
    let parent = parent.join("::");
    let in_circle = uses.iter().filter(|(from, to)| leads_to(&uses, to, from));
    in_circle
        .map(|(from, to)| format!("{parent}: {from} uses {to}"))
        .collect()
}

fn leads_to(uses: &BTreeSet<(&String, &String)>, start: &String, goal: &String) -> bool {
    let (mut seen, mut left) = (BTreeSet::new(), vec![start]);
    while let Some(module) = left.pop() {
        if seen.insert(module) {
            left.extend(
                uses.iter()
                    .filter(|(from, _)| *from == module)
                    .map(|(_, to)| *to),
            );
        }
    }
    seen.contains(goal)
}

#[test]
fn no_modules_of_node_use_each_other_in_a_circle() {
    let imports = imports_in("kvd/src");
    let parents = imports.modules().filter(|module| module[0] == "node");
    let found: Vec<String> = parents.flat_map(|it| circles(&imports, it)).collect();
    assert_none("circles", &found);
}

/// `node.rs` starts all its modules, so an item of it would close a circle.
#[test]
fn no_module_of_node_uses_an_item_of_its_root() {
    let imports = imports_in("kvd/src");
    let modules: BTreeSet<&[String]> = imports.modules().map(Vec::as_slice).collect();
    let is_below = |path: &[String]| path.len() > 1 && path[0] == "node";
    let mut found = Vec::new();
    for (module, path) in imports.all() {
        if is_below(module) && is_below(path) && !modules.contains(&path[..2]) {
            found.push(format!("{} uses {}", module.join("::"), path.join("::")));
        }
    }
    assert_none("items of node.rs", &found);
}

#[test]
fn a_circle_is_found_through_folders_and_through_imports_of_the_parent() {
    let imports = Imports::read([
        ("p.rs", "use self::a::A;"),
        ("p/a.rs", "use super::b::inner::B;"),
        ("p/b.rs", "use super::d::D;"),
        ("p/b/inner.rs", "use crate::p::c::C;"),
        ("p/c.rs", "use super::A;"),
        ("p/d.rs", ""),
    ]);
    let found = circles(&imports, &["p".to_owned()]);
    assert_eq!(found, ["p: a uses b", "p: b uses c", "p: c uses a"]);
}

/// Everything that a package of this workspace is built from, without what only its tests need.
fn built_from(package: &str) -> BTreeSet<String> {
    let read = |file: &str| -> toml::Table {
        let text = std::fs::read_to_string(root().join(file)).expect("the checkout can be read");
        text.parse().expect("cargo reads it")
    };
    let lock = read("Cargo.lock");
    let locked: BTreeMap<&str, &toml::Value> = lock["package"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|package| (package["name"].as_str().expect("text"), package))
        .collect();
    let mut built = BTreeSet::new();
    let mut left = vec![package.to_owned()];
    while let Some(name) = left.pop() {
        if !built.insert(name.clone()) {
            continue;
        }
        if let Some(dir) = name.strip_prefix("kvd-") {
            let manifest = read(&format!("kvd/{dir}/Cargo.toml"));
            left.extend(
                manifest["dependencies"]
                    .as_table()
                    .expect("a table")
                    .keys()
                    .cloned(),
            );
        } else {
            let needed = locked[&name[..]]
                .get("dependencies")
                .and_then(|it| it.as_array());
            let names = needed.into_iter().flatten().filter_map(|it| it.as_str());
            left.extend(names.filter_map(|it| Some(it.split(' ').next()?.to_owned())));
        }
    }
    built
}

#[test]
fn store_is_built_without_a_runtime_and_without_consensus() {
    let built = built_from("kvd-store");
    assert!(built.contains("bytes"), "{built:?}");
    let is_foreign = |name: &&String| *name == "tokio" || name.starts_with("raft-");
    assert_eq!(built.iter().find(is_foreign), None);
    assert!(!built_from("kvd-client").contains("kvd"));
}
