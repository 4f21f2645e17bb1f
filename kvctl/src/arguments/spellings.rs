//! Rewrites older spellings of commands. They work for good, but they are not in the command tree,
//! so neither the help nor completion offers them.

use std::ffi::OsString;

use clap::Command;

use super::command_places;

/// Older spellings of one or two words, and what they stand for.
pub(crate) const OLDER: [(&str, &str); 8] = [
    ("cluster init", "init"),
    ("snapshot", "backup"),
    ("ping", "check ping"),
    ("latency", "check latency"),
    ("scrub", "check scrub"),
    ("events", "timeline --list"),
    ("log discard", "node discard-log"),
    ("debug bundle", "debug"),
];

/// The command line in the present spelling. `root` must be built.
pub(crate) fn current(root: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    let places = command_places(root, &words);
    let typed: Vec<&OsString> = places.iter().map(|at| &words[*at]).collect();
    let asks_for_help = words.last().is_some_and(|it| it == "-h" || it == "--help");
    let found = OLDER.iter().find_map(|(older, present)| {
        let older: Vec<&str> = older.split(' ').collect();
        let same = older
            .iter()
            .zip(&typed)
            .take_while(|(a, b)| **b == *a)
            .count();
        // A group of one, such as `log`, has the help of its command, but it never runs it.
        let is_help_of_group =
            same == 1 && places.len() == 1 && asks_for_help && !words.contains(&"--".into());
        (same == older.len() || is_help_of_group).then_some((same, present))
    });
    let Some((count, present)) = found else {
        return words;
    };
    for at in places[..count].iter().rev() {
        words.remove(*at);
    }
    words.splice(places[0]..places[0], present.split(' ').map(OsString::from));
    words
}
