//! Links in Markdown, and pages that other files name, lead somewhere.

use std::path::Path;

use crate::{assert_none, root, sources};

/// Lines of Markdown outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The file and the anchor of each link within the checkout: `a.md` and `b` in `[a](a.md#b)`.
fn links(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let targets = line.split("](").skip(1);
    let targets = targets.filter_map(|after| after.split(')').next());
    let targets = targets.filter(|target| !target.contains("://"));
    targets.map(|target| target.split_once('#').unwrap_or((target, "")))
}

/// The anchor that GitHub makes of a heading.
fn anchor_of(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    Some(anchor)
}

fn has_anchor(page: &Path, anchor: &str) -> bool {
    std::fs::read_to_string(page)
        .is_ok_and(|text| prose(&text).any(|(_, line)| anchor_of(line).as_deref() == Some(anchor)))
}

#[test]
fn links_in_markdown_lead_to_files_and_headings() {
    let mut found = Vec::new();
    for (file, text) in sources(&["md"]) {
        let page = root().join(&file);
        for (number, line) in prose(&text) {
            for (name, anchor) in links(line) {
                let target = match name {
                    "" => page.clone(),
                    _ => page.with_file_name(name),
                };
                if !target.exists() || !(anchor.is_empty() || has_anchor(&target, anchor)) {
                    found.push(format!("{file}:{number}: {name}#{anchor}"));
                }
            }
        }
    }
    assert_none("links to nothing", &found);
}

/// Messages, alerts and comments name pages from the root of the checkout.
#[test]
fn pages_that_other_files_name_exist() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs", "yml", "toml", "service"]) {
        let words = text.split(|it: char| !(it.is_alphanumeric() || "/-_.".contains(it)));
        let pages = words.map(|word| word.trim_end_matches('.'));
        let pages = pages.filter(|word| word.starts_with("docs/") && word.ends_with(".md"));
        let missing = pages.filter(|page| !root().join(page).exists());
        found.extend(missing.map(|page| format!("{file}: {page}")));
    }
    assert_none("names of missing pages", &found);
}

#[test]
fn links_and_anchors_are_read() {
    let line = "See [a](a.md#b), [below](#c), [the web](https://example.org) and [d](../d).";
    let found: Vec<_> = links(line).collect();
    assert_eq!(found, [("a.md", "b"), ("", "c"), ("../d", "")]);
    assert_eq!(anchor_of("## 7. From `a.b`").as_deref(), Some("7-from-ab"));
}
