//! Separates options from values before clap parses the command line.
//!
//! clap either refuses every value that begins with a dash, or reads options as values once a list
//! of keys has begun. So this module moves the values behind a `--`, where clap accepts any text,
//! and options may stand anywhere. A word that begins with a dash is a value only if no option can
//! look like it: a number, `-----BEGIN ...`, a text with spaces.

mod export_format;
mod ignored;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use kvd_client::node_dir;

use crate::cli::{Cli, Global, Verb, help};

/// Names of commands in other tools, and the commands of `kvctl` that they may stand for.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("write", &["set"]),
    ("read", &["get"]),
    ("rm", &["del", "remove"]),
    ("delete", &["del", "remove"]),
    ("remove", &["del"]),
    ("unset", &["del"]),
    ("keys", &["ls"]),
    ("list", &["ls"]),
    ("scan", &["ls"]),
    ("inc", &["incr"]),
    ("load", &["import"]),
    ("dump", &["export"]),
    ("endpoint", &["status", "health"]),
    ("move-leader", &["leader"]),
    ("compaction", &["compact"]),
    ("cluster", &["init", "status", "member"]),
    ("log", &["timeline", "node"]),
    ("events", &["timeline"]),
    ("snapshot", &["backup"]),
    ("ping", &["check"]),
    ("latency", &["check"]),
    ("scrub", &["check"]),
    ("token", &["member"]),
    ("members", &["member"]),
    ("nodes", &["member"]),
];

/// The commands of `kvd` that `kvctl` does not have, besides `restore`.
const OF_KVD: [&str; 9] = [
    "config", "demo", "dev", "etcd", "install", "join", "recover", "run", "wal",
];

/// Parses a command line, whose first word is the program's name. `warn` is told if the line may
/// not do what it seems to.
pub(crate) fn parse(
    words: impl IntoIterator<Item = OsString>,
    mut warn: impl FnMut(&str),
) -> Result<Cli, clap::Error> {
    let words: Vec<OsString> = words.into_iter().collect();
    let mut root = named_commands(&words);
    let mut warnings = Vec::new();
    let matches = match matches(&mut root, words.clone(), |text| {
        warnings.push(text.to_owned())
    }) {
        Ok(matches) => {
            warnings.iter().for_each(|text| warn(text));
            matches
        }
        // Help and suggestions need all commands.
        Err(_) => {
            root = help::command();
            matches(&mut root, words, &mut warn)?
        }
    };
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut root))?;
    cli.global.has_timeout = matches.value_source("timeout") != Some(ValueSource::DefaultValue);
    if matches.value_source("output") == Some(ValueSource::EnvVariable) {
        export_format::override_variable(&mut cli);
    }
    let is_typed = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
    let is_inherited = std::env::var_os(crate::subprocess::TYPED_ENDPOINTS).is_some();
    cli.global.overrides_context = overrides_context(&matches, is_inherited);
    cli.global.signs_bundles = matches!(
        matches
            .subcommand()
            .map(|(name, rest)| (name, rest.subcommand_name())),
        Some(("member", Some("add" | "replace")))
    );
    // These two read the files in the directories.
    if !cli.global.dirs.is_empty() && !matches!(matches.subcommand_name(), Some("timeline" | "why"))
    {
        if is_typed("endpoints") || is_typed("context") {
            return Err(root.error(
                ErrorKind::ArgumentConflict,
                "--data-dir excludes --endpoints and --context",
            ));
        }
        cli.global.endpoints = cli.global.dirs.iter().map(|dir| socket_in(dir)).collect();
    }
    if let Some(warning) = ignored::warning(&root, &matches, &cli) {
        warn(&warning);
    }
    Ok(cli)
}

/// A tree without help, and with only the commands whose names are among the words. To build the whole
/// tree takes as long as a request with its handshake.
fn named_commands(words: &[OsString]) -> Command {
    let is_named = |verb: &&Command| {
        let mut names = verb.get_all_aliases().chain([verb.get_name()]);
        names.any(|name| words.iter().any(|word| word == name))
    };
    let verbs = Verb::augment_subcommands(Command::new("kvctl"));
    Global::augment_args(Command::new("kvctl"))
        .subcommand_required(true)
        .disable_help_subcommand(true)
        .subcommands(verbs.get_subcommands().filter(is_named).cloned())
}

/// Whether an option names the endpoints, and at most a variable the context. `is_inherited` says that
/// the endpoints were an option of the `kvctl` that has started this one.
pub(crate) fn overrides_context(matches: &ArgMatches, is_inherited: bool) -> bool {
    let is_typed = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
    (is_typed("endpoints") || is_typed("dirs") || is_inherited) && !is_typed("context")
}

/// The endpoint that `--data-dir` stands for.
pub(crate) fn socket_in(dir: &Path) -> String {
    format!("unix:{}", dir.join(node_dir::SOCKET).display())
}

fn matches(
    root: &mut Command,
    words: Vec<OsString>,
    warn: impl FnOnce(&str),
) -> Result<ArgMatches, clap::Error> {
    // The subcommands know the global options only once the tree is built.
    root.build();
    let words = without_help_command(root, with_help_first(root, words))?;
    let first = command_places(root, &words)
        .first()
        .map(|at| words[*at].clone());
    let sorted = sort(root, export_format::from_output(root, words));
    if let Some(warning) = &sorted.warning {
        warn(warning);
    }
    root.try_get_matches_from_mut(sorted.words)
        .map_err(|error| with_advice(error, first.as_deref(), &sorted.suggestions))
}

/// Turns `member help` into `help member`. A command that takes a key keeps `help` as that key.
fn with_help_first(root: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    if let [group, help] = command_places(root, &words)[..]
        && words[help] == "help"
    {
        let command = root.find_subcommand(&words[group]);
        if command.is_some_and(Command::has_subcommands) {
            words.swap(group, help);
        }
    }
    words
}

/// Turns `help COMMAND` into `COMMAND --help`. The help of a topic is returned as clap returns any
/// help: as an error.
fn without_help_command(
    root: &Command,
    mut words: Vec<OsString>,
) -> Result<Vec<OsString>, clap::Error> {
    let places = command_places(root, &words);
    let Some(&at) = places.first().filter(|at| words[**at] == "help") else {
        return Ok(words);
    };
    let subject = places.get(1).map(|at| &words[*at]);
    if let Some(topic) = subject.and_then(|name| help::topic(name.to_str()?)) {
        topic.try_get_matches_from(["kvctl", "--help"])?;
    }
    let has_subject = subject.is_some_and(|name| name != "help");
    words.remove(at);
    // Behind `--` the option would be a value, and the command would run.
    let end = words.iter().position(|word| word == "--");
    words.truncate(if has_subject {
        end.unwrap_or(words.len())
    } else {
        at
    });
    words.push(if has_subject { "--help" } else { "-h" }.into());
    Ok(words)
}

/// The places of the first two words that can name a command: only global options precede them.
fn command_places(root: &Command, words: &[OsString]) -> Vec<usize> {
    let mut places = Vec::new();
    let mut words = words.iter().enumerate().skip(1).peekable();
    while let Some((at, word)) = words.next_if(|(_, word)| *word != "--" && places.len() < 2) {
        match kind(word, root) {
            Kind::Value => places.push(at),
            Kind::Option => {}
            Kind::OptionWithoutValue => {
                words.next_if(|(_, next)| is_value_of_option(next, root));
            }
            Kind::Unknown => break,
        }
    }
    places
}

/// Replaces clap's guess for an unknown command where the user's intent is known. `first` is the
/// first word of the command.
fn with_advice(mut error: clap::Error, first: Option<&OsStr>, suggestions: &[&str]) -> clap::Error {
    if first == Some(OsStr::new("user")) && has_stray_value(&error) {
        let message = "there is an argument too many; it is not shown, because it may be a password\n\n  \
            tip: a password is never an argument: --password asks for it, and --password-stdin reads it\n";
        return clap::Error::raw(error.kind(), message);
    }
    if error.kind() != ErrorKind::InvalidSubcommand {
        return error;
    }
    let unknown = error.get(ContextKind::InvalidSubcommand);
    let tip = match unknown.map(ToString::to_string).as_deref() {
        Some("restore") => {
            Some("kvd restore makes a new cluster from a backup: kvd help restore".to_owned())
        }
        Some(name) if OF_KVD.contains(&name) && first == Some(OsStr::new(name)) => Some(format!(
            "{name} is a command of kvd, not of kvctl: kvd help {name}"
        )),
        Some(_) | None => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    } else if !suggestions.is_empty() {
        let names = suggestions.iter().map(ToString::to_string).collect();
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(names),
        );
    }
    error
}

/// Whether the error would repeat a value that the command does not take.
fn has_stray_value(error: &clap::Error) -> bool {
    let word = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let is_option = word.is_some_and(|word| word.starts_with("--"));
    error.kind() == ErrorKind::TooManyValues
        || error.kind() == ErrorKind::UnknownArgument && !is_option
}

/// A command line with its values behind a `--`.
struct Sorted {
    words: Vec<OsString>,
    /// Commands to suggest for an unknown one.
    suggestions: Vec<&'static str>,
    warning: Option<String>,
}

fn sort(root: &Command, words: impl IntoIterator<Item = OsString>) -> Sorted {
    let mut words = words.into_iter();
    let mut command = root;
    let mut head: Vec<OsString> = words.next().into_iter().collect();
    let mut values: Vec<OsString> = Vec::new();
    let mut suggestions = Vec::new();
    let mut words = words.peekable();
    // The values before any `--`, and the words after the program that are no values.
    let (mut bare_values, mut taken) = (0, Vec::new());
    let program_at = |verb: &Command| if verb.get_name() == "register" { 2 } else { 1 };
    while let Some(word) = words.next() {
        if bare_values > program_at(command)
            && (word == "--" || kind(&word, command) != Kind::Value)
        {
            taken.push(word.display().to_string());
        }
        if word == "--" {
            values.extend(words.by_ref());
            break;
        }
        match kind(&word, command) {
            Kind::Value => {
                if !values.is_empty() || !command.has_subcommands() {
                    values.push(word);
                    bare_values += 1;
                    continue;
                }
                if let Some(verb) = command.find_subcommand(&word) {
                    command = verb;
                } else if suggestions.is_empty() {
                    suggestions.extend(synonyms(&word, command));
                }
                head.push(word);
            }
            Kind::OptionWithoutValue => {
                let next = words.next_if(|next| is_value_of_option(next, command));
                head.extend(joined(word, next));
            }
            Kind::Option | Kind::Unknown => head.push(word),
        }
    }
    let program = values[..bare_values].get(program_at(command));
    let warning = program.and_then(|program| about_bare_command(command, program, &taken));
    if !values.is_empty() {
        head.push("--".into());
        head.extend(values);
    }
    Sorted {
        words: head,
        suggestions,
        warning,
    }
}

/// The warning about a command that `lock`, `register` or `watch` is given without `--`. `kvctl` takes these of
/// its words for itself.
fn about_bare_command(verb: &Command, program: &OsStr, taken: &[String]) -> Option<String> {
    let (verb, program) = (verb.get_name(), program.display());
    match (verb, taken) {
        ("lock" | "register" | "watch", [_, ..]) => Some(format!(
            "kvctl takes {} for itself, not for {program}; write -- before the command",
            taken.join(", ")
        )),
        ("watch", []) => Some(format!(
            "{program} is run as a command, not watched as a key; write -- before a command"
        )),
        _ => None,
    }
}

/// Whether the word can be the value of the option before it. Another option cannot: it would
/// silently be lost.
fn is_value_of_option(next: &OsStr, command: &Command) -> bool {
    next != "--" && matches!(kind(next, command), Kind::Value | Kind::Unknown)
}

/// An option and its value, as one word if clap would read the value as an option.
fn joined(option: OsString, value: Option<OsString>) -> Vec<OsString> {
    match value {
        Some(value) if value.as_bytes().starts_with(b"-") => {
            let is_long = option.as_bytes().starts_with(b"--");
            let mut word = option;
            word.push(if is_long { "=" } else { "" });
            word.push(value);
            vec![word]
        }
        value => std::iter::once(option).chain(value).collect(),
    }
}

/// What a word is, by its first characters and the options that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A flag, or an option with its value in the same word.
    Option,
    /// An option whose value is the next word.
    OptionWithoutValue,
    /// Begins like an option, but no such option exists.
    Unknown,
    Value,
}

fn kind(word: &OsStr, command: &Command) -> Kind {
    let bytes = word.as_bytes();
    let has_spaces = bytes.iter().any(u8::is_ascii_whitespace);
    let begins_with_letter = |rest: &[u8]| rest.first().is_some_and(u8::is_ascii_alphabetic);
    if let Some(rest) = bytes.strip_prefix(b"--") {
        let end = rest.iter().position(|byte| *byte == b'=');
        let name = std::str::from_utf8(&rest[..end.unwrap_or(rest.len())]).ok();
        let known = command.get_arguments().find(|arg| {
            let names = arg.get_long_and_visible_aliases().unwrap_or_default();
            name.is_some_and(|name| names.contains(&name))
        });
        return match known {
            Some(arg) if end.is_none() && takes_value(arg) => Kind::OptionWithoutValue,
            Some(_) => Kind::Option,
            None if begins_with_letter(rest) && !has_spaces => Kind::Unknown,
            None => Kind::Value,
        };
    }
    match bytes.strip_prefix(b"-") {
        Some(rest) if begins_with_letter(rest) && !has_spaces => short_flags(rest, command),
        _ => Kind::Value,
    }
}

/// One or more short options behind one dash; the first that takes a value takes the rest of the
/// word.
fn short_flags(letters: &[u8], command: &Command) -> Kind {
    for (at, letter) in letters.iter().enumerate() {
        let known = command
            .get_arguments()
            .find(|arg| arg.get_short() == Some(char::from(*letter)));
        match known {
            None => return Kind::Unknown,
            Some(arg) if takes_value(arg) && at + 1 == letters.len() => {
                return Kind::OptionWithoutValue;
            }
            Some(arg) if takes_value(arg) => return Kind::Option,
            Some(_) => {}
        }
    }
    Kind::Option
}

fn takes_value(arg: &Arg) -> bool {
    arg.get_action().takes_values()
}

fn synonyms<'a>(word: &'a OsStr, command: &'a Command) -> impl Iterator<Item = &'static str> + 'a {
    let here = SYNONYMS.iter().filter(move |(other, _)| word == *other);
    here.flat_map(|(_, names)| names.iter().copied())
        .filter(|name| command.find_subcommand(name).is_some())
}
