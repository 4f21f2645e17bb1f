//! Completes commands, options, keys, members, contexts, users and roles.
//!
//! The script of `kvctl completions` runs this program at each press of the tab key, with the words
//! typed so far. A cluster that does not answer gives no candidates, and no message either: it would
//! destroy the line that is being typed.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::process::exit;

use clap::{Arg, Command, CommandFactory as _};
use clap_complete::env::Shells;
use clap_complete::{ArgValueCompleter, CompleteEnv, CompletionCandidate, Shell};

use crate::cli::{Cli, help};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{self, output_fault};
use crate::subprocess::Inherited;

/// Set by the script: to `words` or `line` by ours, and to the name of its shell by one of clap.
const VARIABLE: &str = "KVCTL_COMPLETE";
/// How long a press of the tab key may wait for the cluster.
const TIMEOUT: &str = "2s";
/// Keys that one press reads.
const KEYS_MAX: usize = 5000;

/// Our scripts. Those of clap split words at `:` and `=` in bash, miss the first tab in zsh, and
/// offer hidden commands.
const SCRIPTS: [(Shell, &str); 3] = [
    (Shell::Bash, include_str!("complete/kvctl.bash")),
    (Shell::Zsh, include_str!("complete/kvctl.zsh")),
    (Shell::Fish, include_str!("complete/kvctl.fish")),
];

/// The script that makes a shell ask this program.
pub(crate) fn script(shell: Shell) -> Result<Vec<u8>, Fault> {
    if let Some((_, script)) = SCRIPTS.iter().find(|(name, _)| *name == shell) {
        return Ok(script.as_bytes().to_vec());
    }
    let shells = Shells::builtins();
    let completer = shells.completer(&shell.to_string());
    let completer = completer.ok_or_else(|| Fault::usage(format!("{shell} is not supported")))?;
    let mut script = Vec::new();
    let written = completer.write_registration(VARIABLE, "kvctl", "kvctl", "kvctl", &mut script);
    written.map_err(|error| output_fault(&error))?;
    Ok(script)
}

/// If a shell asks for candidates, prints them and ends the process.
pub(crate) fn answer_shell() {
    let typed = || std::env::args_os().skip_while(|word| word != "--").skip(1);
    let answer = match std::env::var(VARIABLE).as_deref() {
        Ok("words") => answer_words(typed().collect()),
        Ok("line") => answer_line(&typed().collect::<Vec<_>>()),
        _ => {
            let command = || with_names(Cli::command(), "", &Inherited::default().with(typed()));
            return CompleteEnv::with_factory(command).var(VARIABLE).complete();
        }
    };
    exit(output::write(answer.as_bytes()).map_or_else(|fault| fault.code.number().into(), |()| 0));
}

/// A line for each candidate for the last word, with its description behind a tab.
fn answer_words(words: Vec<OsString>) -> String {
    let found = candidates(words, Inherited::default()).into_iter();
    found
        .map(|it| format!("{}\t{}\n", it.word, it.about))
        .collect()
}

/// For bash, which gives the line up to the cursor, and the part of its last word that it will
/// replace: that behind the last `:` or `=`. A line for each replacement.
fn answer_line(arguments: &[OsString]) -> String {
    let [line, replaced] = arguments else {
        return String::new();
    };
    let words = split_unfinished(&line.to_string_lossy());
    let last = words.last().map_or("", String::as_str);
    let replaced = replaced.to_string_lossy();
    let kept = last.strip_suffix(&*replaced);
    let kept = kept.or_else(|| last.strip_suffix(&replaced.replace('\\', "")));
    let kept = kept.unwrap_or_default();
    let found = candidates(
        words.iter().map(OsString::from).collect(),
        Inherited::default(),
    );
    let ends = found.iter().filter_map(|it| it.word.strip_prefix(kept));
    ends.map(|end| format!("{end}\n")).collect()
}

/// The words of a line of bash that is being typed. The last one may be empty, or lack its closing
/// quote.
fn split_unfinished(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = line.chars();
    while let Some(next) = chars.next() {
        if quote.is_none() && next.is_whitespace() {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match (quote, next) {
            (None, '"' | '\'') => quote = Some(next),
            (Some(open), _) if open == next => quote = None,
            (None | Some('"'), '\\') => word.extend(chars.next()),
            _ => word.push(next),
        }
    }
    words.push(word.unwrap_or_default());
    words
}

/// A word that may be meant.
pub(crate) struct Candidate {
    pub(crate) word: String,
    /// One line; empty for a key or a name.
    about: String,
}

/// The candidates for the last word of a command line.
pub(crate) fn candidates(words: Vec<OsString>, options: Inherited) -> Vec<Candidate> {
    let Some(last) = words.last().cloned() else {
        return Vec::new();
    };
    let root = with_names(Cli::command(), "", &options.with(words.clone()));
    let (at, dir) = (words.len() - 1, std::env::current_dir().ok());
    let found = clap_complete::engine::complete(&mut with_help(root), words, at, dir.as_deref());
    let offered = found.into_iter().flatten().filter(|it| !it.is_hide_set());
    // Options would bury the keys and commands, so they wait for their dash.
    let is_wanted = |it: &Candidate| !last.is_empty() || !it.word.starts_with('-');
    offered.filter_map(candidate).filter(is_wanted).collect()
}

/// `None` for the name of a file that no line of an answer can carry.
fn candidate(found: CompletionCandidate) -> Option<Candidate> {
    let word = found.get_value().to_str()?.to_owned();
    let about = found
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let about = about.lines().next().unwrap_or_default().to_owned();
    (!word.contains(char::is_control)).then_some(Candidate { word, about })
}

/// Adds `help`, which is followed by a command or a topic.
fn with_help(root: Command) -> Command {
    let help = Command::new("help")
        .about("Show the help of a command or of a topic")
        .subcommands(root.get_subcommands().cloned())
        .subcommands(help::TOPICS.map(Command::new));
    root.subcommand(help)
}

/// Lets the arguments of a command and of all below it look up their candidates.
fn with_names(command: Command, parent: &str, options: &Inherited) -> Command {
    let name = command.get_name().to_owned();
    let add = |arg: Arg| {
        let Some(names) = Names::of(&arg, parent, &name) else {
            return arg;
        };
        let options = options.clone();
        arg.add(ArgValueCompleter::new(move |typed: &OsStr| {
            let found = names.beginning_with(&typed.to_string_lossy(), &options);
            found.into_iter().map(CompletionCandidate::new).collect()
        }))
    };
    command
        .mut_args(add)
        .mut_subcommands(|verb| with_names(verb, &name, options))
}

/// What an argument names.
#[derive(Clone, Copy)]
enum Names {
    Keys,
    Members,
    Contexts,
    Users,
    Roles,
}

impl Names {
    fn of(arg: &Arg, parent: &str, command: &str) -> Option<Names> {
        let is_node = arg.get_value_names().is_some_and(|names| names == ["NODE"]);
        match arg.get_id().as_str() {
            "key" | "keys" | "prefix" if arg.is_positional() => Some(Names::Keys),
            "user" => Some(Names::Users),
            "role" | "roles" => Some(Names::Roles),
            "context" => Some(Names::Contexts),
            "name" if parent == "context" && !["add", "import"].contains(&command) => {
                Some(Names::Contexts)
            }
            _ if is_node || arg.get_long() == Some("node") => Some(Names::Members),
            _ => None,
        }
    }

    fn beginning_with(self, typed: &str, options: &Inherited) -> BTreeSet<String> {
        let limit = KEYS_MAX.to_string();
        let (words, column): (&[&str], _) = match self {
            Names::Keys => (&["ls", "--limit", &limit, "--", typed], 0),
            Names::Members => (&["member", "list"], 0),
            Names::Contexts => (&["context", "list"], 1),
            Names::Users => (&["user", "list"], 0),
            Names::Roles => (&["role", "list"], 0),
        };
        let (listed, column) = match (ask(options, words), self) {
            // A client that may read only some keys is led to them: `whoami` has them in this column.
            (None, Names::Keys) => (ask(options, &["whoami"]).unwrap_or_default(), 3),
            (listed, _) => (listed.unwrap_or_default(), column),
        };
        let names = listed
            .lines()
            .filter_map(|line| line.split('\t').nth(column));
        let names = names.filter_map(|name| up_to_next_slash(name, typed));
        // Keeps the shell from completing to a prefix that only the listed keys share.
        let unlisted = (listed.lines().count() == KEYS_MAX).then_some(typed);
        names
            .filter(|name| is_plain(name))
            .chain(unlisted)
            .map(str::to_owned)
            .collect()
    }
}

/// The plain output of a command. It is empty after an error, and `None` if a right is missing.
fn ask(options: &Inherited, words: &[&str]) -> Option<String> {
    let ran = options.kvctl().and_then(|mut kvctl| {
        kvctl
            .env_remove(VARIABLE)
            .args(["-o", "plain", "--timeout", TIMEOUT])
            .args(words)
            .output()
    });
    let Ok(output) = ran else {
        return Some(String::new());
    };
    let is_refused = output.status.code() == Some(ExitCode::NotAuthorised.number().into());
    (!is_refused).then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Keys are completed one folder at a time, as paths are.
fn up_to_next_slash<'a>(name: &'a str, typed: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(typed)?;
    Some(rest.find('/').map_or(name, |at| &name[..=typed.len() + at]))
}

/// Bash inserts a candidate without quotes, and any client can choose a key.
fn is_plain(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-:@+".contains(letter);
    !name.is_empty() && !name.starts_with('-') && name.chars().all(is_plain)
}
