//! The manual stays short enough to be read to its end.

use crate::{assert_none, sources};

const GUIDE_WORDS_MAX: usize = 1_000;
const ALL_GUIDES_WORDS_MAX: usize = 14_000;
const REFERENCE_WORDS_MAX: usize = 8_000;

fn pages(folder: &str) -> Vec<(String, String)> {
    let mut pages = sources(&["md"]);
    pages.retain(|(file, _)| file.starts_with(folder));
    assert!(!pages.is_empty(), "no pages in {folder}");
    pages
}

/// Counts as `wc -w` does.
fn words(text: &str) -> usize {
    text.split_whitespace().count()
}

#[test]
fn guides_and_reference_are_short() {
    let guides = ["docs/guides/", "docs/README.md", "README.md"].map(pages);
    let mut all = 0;
    for (file, text) in guides.concat() {
        assert!(words(&text) <= GUIDE_WORDS_MAX, "{file}: {}", words(&text));
        all += words(&text);
    }
    assert!(all <= ALL_GUIDES_WORDS_MAX, "the guides have {all} words");

    let mut reference = pages("docs/reference/");
    reference.retain(|(_, text)| !text.starts_with("<!-- Generated"));
    let all: usize = reference.iter().map(|(_, text)| words(text)).sum();
    assert!(all <= REFERENCE_WORDS_MAX, "the reference has {all} words");
}

#[test]
fn index_lists_every_guide_and_reference_page() {
    let index = include_str!("../../../docs/README.md");
    let pages = ["docs/guides/", "docs/reference/"].map(pages).concat();
    let mut missing: Vec<String> = pages.into_iter().map(|(file, _)| file).collect();
    missing.retain(|file| !index.contains(&file.replace("docs/", "](")));
    assert_none("not in the index", &missing);
}

#[test]
fn only_the_upgrade_guide_names_releases() {
    let mut guides = pages("docs/guides/");
    let names = [
        " 0.1.",
        "ed58980",
        "b645346",
        "349aa18",
        "a511d44a",
        "older release",
    ];
    guides.retain(|(_, text)| names.iter().any(|name| text.contains(name)));
    let files: Vec<&str> = guides.iter().map(|(file, _)| file.as_str()).collect();
    assert_eq!(files, ["docs/guides/upgrade.md"]);
}
