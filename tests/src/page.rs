//! Extracts the commands of pages in `docs` for tests, and checks generated pages.

use std::path::{Path, PathBuf};

/// A command line such as `admin$ kvctl health`, with the machine that it runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Typed {
    /// `admin`, or the name of a node.
    pub at: String,
    /// The command line.
    pub line: String,
}

/// All commands in a chapter or section of a page in `docs`, in order.
///
/// # Panics
/// There is no such chapter, or no command in it.
#[must_use]
pub fn commands_of_chapter(file: &str, title: &str) -> Vec<Typed> {
    let typed = commands(&read(file), title);
    assert!(!typed.is_empty(), "no commands in the chapter {title}");
    typed
}

/// The commands of a page in `docs` before its first chapter, in order.
///
/// # Panics
/// There is no such page, or no command at its beginning.
#[must_use]
pub fn commands_of_opening(file: &str) -> Vec<Typed> {
    let typed = commands_in(read(file).lines().take_while(|it| heading(it).is_none()));
    assert!(!typed.is_empty(), "no commands at the beginning of {file}");
    typed
}

/// All commands of a page in `docs`, in order.
///
/// # Panics
/// There is no such page, or no command on it.
#[must_use]
pub fn commands_of_page(file: &str) -> Vec<Typed> {
    let typed = commands_in(read(file).lines());
    assert!(!typed.is_empty(), "no commands on {file}");
    typed
}

/// The commands of `testdata/examples.txt`, which runs the examples of the help texts.
///
/// # Panics
/// The file cannot be read.
#[must_use]
pub fn commands_of_examples() -> Vec<Typed> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/examples.txt");
    let text = std::fs::read_to_string(file).expect("the checkout can be read");
    let lines = text.lines().filter_map(|line| line.split_once("$ "));
    lines
        .map(|(at, line)| Typed {
            at: at.to_owned(),
            line: line.to_owned(),
        })
        .collect()
}

/// The blocks of code in this language on a page in `docs`, in order.
#[must_use]
pub fn code_blocks(file: &str, language: &str) -> Vec<String> {
    let text = read(file);
    let blocks = text.split("```").skip(1).step_by(2);
    let blocks = blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n'));
    blocks.map(str::to_owned).collect()
}

/// Checks that a generated page in `docs` has this text. With `UPDATE=1` it writes the page.
///
/// # Panics
/// The page differs.
pub fn assert_page_is_current(file: &str, text: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path(file), text).expect("the checkout is writable");
    }
    assert_eq!(read(file), text, "{file} is outdated; UPDATE=1 writes it");
}

fn path(file: &str) -> PathBuf {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    docs.join(file)
}

fn read(file: &str) -> String {
    std::fs::read_to_string(path(file)).expect("the checkout can be read")
}

fn commands(text: &str, title: &str) -> Vec<Typed> {
    let mut lines = text.lines();
    let found = lines.find_map(|line| heading(line).filter(|(_, name)| *name == title));
    let level = found.map_or(0, |(level, _)| level);
    commands_in(lines.take_while(|line| heading(line).is_none_or(|(next, _)| next > level)))
}

/// Level and title of a chapter or of a section in it.
fn heading(line: &str) -> Option<(usize, &str)> {
    let (marks, title) = line.split_once(' ')?;
    matches!(marks, "##" | "###").then_some((marks.len(), title))
}

/// As in a shell, a command goes on after a line that ends in `\` or `&&`.
fn commands_in<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<Typed> {
    let mut is_code = false;
    let mut typed = Vec::new();
    let mut lines = lines.map(str::trim);
    while let Some(line) = lines.next() {
        if line.starts_with("```") {
            is_code = line == "```text";
        } else if let Some((at, line)) = line.split_once("$ ").filter(|_| is_code) {
            let mut line = line.to_owned();
            while line.ends_with('\\') || line.ends_with("&&") {
                line.push('\n');
                line.push_str(lines.next().expect("the command goes on"));
            }
            let at = at.to_owned();
            typed.push(Typed { at, line });
        }
    }
    typed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_of_the_chapter_are_found() {
        let text = "## A\n```text\nadmin$ one\n```\n## B\nn1$ no\n  ```text\n  n1$ two $ x\n  ```\n```toml\na$ b\n```\n## C\n```text\nn1$ three\n```\n";
        let found = commands(text, "B");
        let (at, line) = ("n1".to_owned(), "two $ x".to_owned());
        assert_eq!(found, [Typed { at, line }]);
    }

    #[test]
    fn command_goes_on_in_the_next_line() {
        let text = "```text\nn1$ one \\\n  --flag &&\n  two\noutput\nn1$ three\n```\n";
        let found = commands_in(text.lines());
        let lines: Vec<_> = found.iter().map(|typed| &typed.line).collect();
        assert_eq!(lines, ["one \\\n--flag &&\ntwo", "three"]);
    }
}
