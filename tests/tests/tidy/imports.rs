//! Reads from source files which module uses which.

use std::collections::{BTreeMap, BTreeSet};

/// The names that lead from the root of a crate to a module or an item.
pub(super) type Path = Vec<String>;

/// The paths that each module of a crate names, all from the root of the crate.
pub(super) struct Imports(BTreeMap<Path, BTreeSet<Path>>);

impl Imports {
    /// Reads files whose names are relative to `src`. Unit tests are left out.
    pub(super) fn read<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Imports {
        let mut modules = BTreeMap::new();
        for (file, text) in files {
            let names = file.trim_end_matches(".rs").split('/');
            let module: Path = names.map(str::to_owned).collect();
            if module != ["lib"] && !module.iter().any(|name| name == "tests") {
                let paths = written_paths(text).into_iter();
                let paths = paths.map(|path| absolute(&module, path)).collect();
                modules.insert(module, paths);
            }
        }
        Imports(modules)
    }

    pub(super) fn modules(&self) -> impl Iterator<Item = &Path> {
        self.0.keys()
    }

    /// Each module with each path that it names.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Path, &Path)> {
        let modules = self.0.iter();
        modules.flat_map(|(module, paths)| paths.iter().map(move |path| (module, path)))
    }

    /// The child of `parent` that a path leads into, also through an import of `parent`.
    pub(super) fn child_of(&self, parent: &[String], path: &[String]) -> Option<&String> {
        let name = path.strip_prefix(parent)?.first()?;
        let child = |path: &[String]| self.0.get_key_value(path.get(..=parent.len())?)?.0.last();
        let mut imported = self.0.get(parent).into_iter().flatten();
        let is_it = |it: &&Path| it.starts_with(parent) && it.last() == Some(name);
        child(path).or_else(|| child(imported.find(is_it)?))
    }
}

fn absolute(module: &[String], written: Path) -> Path {
    let mut path = module.to_vec();
    for name in written {
        match name.as_str() {
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            _ => path.push(name),
        }
    }
    path
}

/// The paths in code that begin with `crate::`, `super::` or `self::`.
fn written_paths(text: &str) -> Vec<Path> {
    let code = text.split("\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().filter_map(|line| line.split("//").next());
    let lines = lines.map(|line| line.replace("(in crate::", "("));
    let code = lines.collect::<Vec<_>>().join("\n");
    let tokens = tokens(&code);
    let (mut rest, mut paths) = (&tokens[..], Vec::new());
    while let [first, after @ ..] = rest {
        rest = match (*first, after) {
            ("crate" | "super" | "self", [":", ":", ..]) => read_tree(rest, Vec::new(), &mut paths),
            _ => after,
        };
    }
    paths
}

/// Names and single signs, without white space.
fn tokens(code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut end = 0;
    for (at, sign) in code.match_indices(|c: char| !(c.is_alphanumeric() || c == '_')) {
        tokens.extend([&code[end..at], sign.trim()]);
        end = at + sign.len();
    }
    tokens.retain(|token| !token.is_empty());
    tokens
}

/// Adds the paths of a tree such as `a::{b, c::D}`, and returns the tokens behind it.
fn read_tree<'a>(tokens: &'a [&'a str], mut path: Path, paths: &mut Vec<Path>) -> &'a [&'a str] {
    match tokens {
        ["{", ..] => {
            let mut rest = tokens;
            while let ["{" | ",", branch @ ..] = rest {
                rest = read_tree(branch, path.clone(), paths);
            }
            rest.get(1..).unwrap_or_default()
        }
        [] | ["}", ..] => tokens,
        [name, ":", ":", rest @ ..] => {
            path.push((*name).to_owned());
            read_tree(rest, path, paths)
        }
        [name, "as", _, rest @ ..] | [name, rest @ ..] => {
            path.push((*name).to_owned());
            paths.push(path);
            rest
        }
    }
}

#[test]
fn paths_are_read_from_code_and_not_from_comments_or_tests() {
    let text = "use crate::a::B; // crate::c\n\
                use super::{d::{self, E as F}, G,\n};\n\
                pub(in crate::x) fn f(x: self::h::I, y: super::super::J) {}\n\
                mod tests {\nuse crate::k;\n}\n";
    let imports = Imports::read([("m/n.rs", text), ("m/tests.rs", "use crate::l;")]);
    let paths: Vec<String> = imports.all().map(|(_, path)| path.join("::")).collect();
    assert_eq!(
        paths,
        ["J", "a::B", "m::G", "m::d", "m::d::E", "m::n::h::I"]
    );
}
