//! Rewrites older spellings of commands. They work for good, but they are not in the command tree,
//! so neither the help nor completion offers them.

use std::ffi::{OsStr, OsString};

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
    // A group of one, such as `log`, has the help of its command, but never runs it.
    let is_help_of_group = typed.len() == 1 && asks_for_help(&words);
    let found = OLDER.iter().find_map(|(older, present)| {
        let mut older: Vec<&str> = older.split(' ').collect();
        if is_help_of_group {
            older.truncate(1);
        }
        let is_typed = typed.iter().take(older.len()).copied().eq(&older);
        is_typed.then_some((older.len(), present))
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

/// Whether `word` begins an older spelling of two words, or stands for a group of commands.
pub(super) fn was_group(word: &OsStr) -> bool {
    let mut groups = OLDER.iter().filter_map(|(older, _)| older.split_once(' '));
    word == "snapshot" || groups.any(|(group, _)| word == group)
}

fn asks_for_help(words: &[OsString]) -> bool {
    let mut options = words.iter().take_while(|word| *word != "--");
    options.any(|word| word == "-h" || word == "--help")
}
