//! A number stands before its noun only through `counted`, so that nothing prints "1 keys".

use super::{assert_none, sources};

/// Plurals that are no verbs: "{name} writes" is a sentence.
const NOUNS: &str = "backups certificates clients columns connections days entries failures fields \
    files hours keys learners leases lines members minutes nodes operations packets pages peers \
    requests revisions rows seconds segments snapshots steps transactions voters watchers words";

/// Words that may stand between the number and the noun.
const ATTRIBUTES: [&str; 6] = ["damaged", "log", "more", "new", "old", "other"];

/// Whether a placeholder of a format string stands before a plural. Constants are exempt: whoever
/// writes the sentence knows their value.
fn has_bare_plural(line: &str) -> bool {
    let is_variable = |name: &str| {
        let is_part = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
        name.chars().all(is_part)
    };
    let begins_with_plural = |text: &str| {
        let mut words = text.split(|c: char| !c.is_ascii_alphabetic() && c != '_');
        let noun = words.find(|word| !ATTRIBUTES.contains(word));
        NOUNS.split(' ').any(|it| Some(it) == noun)
    };
    let mut placeholders = line.split('{').skip(1).filter_map(|it| it.split_once("} "));
    placeholders.any(|(name, rest)| is_variable(name) && begins_with_plural(rest))
}

#[test]
fn no_message_puts_a_number_before_a_fixed_plural() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs"]) {
        let is_product = file.starts_with("kvd/") || file.starts_with("kvctl/");
        if !is_product || !file.contains("/src/") || file.contains("tests") {
            continue;
        }
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        for (number, line) in code.lines().enumerate() {
            if !line.trim_start().starts_with("//") && has_bare_plural(line) {
                found.push(format!("{file}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert_none("use kvd_api::wording::counted", &found);
}

#[test]
fn plurals_are_found_only_behind_variables() {
    for line in ["imported {count} keys", "there are {} new nodes\""] {
        assert!(has_bare_plural(line), "{line}");
    }
    for line in [
        "{KEYS_MAX} keys",
        "{name} writes",
        "{one}, keys",
        "{count} key",
    ] {
        assert!(!has_bare_plural(line), "{line}");
    }
}
