//! Completes commands, options, keys, members and contexts.
//!
//! The script of `kvctl completions` runs this program at each press of the tab key, with the words
//! typed so far. A cluster that does not answer gives no candidates, and no message either: it would
//! destroy the line that is being typed.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};

use clap::{Arg, Command, CommandFactory as _};
use clap_complete::env::Shells;
use clap_complete::{ArgValueCompleter, CompleteEnv, CompletionCandidate, Shell};

use crate::cli::Cli;
use crate::fault::Fault;
use crate::output::output_fault;
use crate::subprocess::Inherited;

/// Set by the script, to the name of its shell.
const VARIABLE: &str = "KVCTL_COMPLETE";
/// How long a press of the tab key may wait for the cluster.
const TIMEOUT: &str = "2s";
/// Keys that one press reads.
const KEYS_MAX: usize = 5000;

/// The script that makes a shell ask this program.
pub(crate) fn script(shell: Shell) -> Result<Vec<u8>, Fault> {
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
    let command = || {
        let typed = std::env::args_os().skip_while(|word| word != "--").skip(1);
        with_names(Cli::command(), "", &Inherited::default().with(typed))
    };
    CompleteEnv::with_factory(command).var(VARIABLE).complete();
}

/// The candidates for the last word of a command line.
pub(crate) fn last_word(words: Vec<OsString>, options: Inherited) -> Vec<String> {
    let mut command = with_names(Cli::command(), "", &options.with(words.clone()));
    let (last, dir) = (words.len() - 1, std::env::current_dir().ok());
    let found = clap_complete::engine::complete(&mut command, words, last, dir.as_deref());
    let text = |it: CompletionCandidate| it.get_value().to_str().map(str::to_owned);
    found.into_iter().flatten().filter_map(text).collect()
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
}

impl Names {
    fn of(arg: &Arg, parent: &str, command: &str) -> Option<Names> {
        let is_node = arg.get_value_names().is_some_and(|names| names == ["NODE"]);
        match arg.get_id().as_str() {
            "key" | "keys" | "prefix" if arg.is_positional() => Some(Names::Keys),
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
        };
        let listed = options.kvctl().and_then(|mut kvctl| {
            kvctl
                .args(["-o", "plain", "--timeout", TIMEOUT])
                .args(words)
                .output()
        });
        let listed = listed.map(|output| output.stdout).unwrap_or_default();
        let listed = String::from_utf8_lossy(&listed);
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

/// Keys are completed one folder at a time, as paths are.
fn up_to_next_slash<'a>(name: &'a str, typed: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(typed)?;
    Some(rest.find('/').map_or(name, |at| &name[..=typed.len() + at]))
}

/// Bash inserts a candidate without quotes, and any client can choose a key.
fn is_plain(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-:@+".contains(letter);
    !name.starts_with('-') && name.chars().all(is_plain)
}
