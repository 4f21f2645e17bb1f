//! Arranges the help: the commands in groups, their examples, and what stands only once.

use clap::builder::Styles;
use clap::{Args as _, Command, CommandFactory as _};

use super::{Cli, Global, examples};

/// Commands under one heading.
struct Group {
    title: &'static str,
    everyday: &'static [&'static str],
    /// `-h` only names these, so that it fits on a screen.
    rare: &'static [&'static str],
}

const GROUPS: [Group; 6] = [
    Group {
        title: "Keys",
        everyday: &[
            "set", "get", "del", "ls", "incr", "txn", "watch", "import", "export",
        ],
        rare: &["apply", "cas", "edit", "history", "undo", "compact"],
    },
    Group {
        title: "Locks and leases",
        everyday: &["lock", "lease"],
        rare: &["register", "elect"],
    },
    Group {
        title: "State of the cluster",
        everyday: &["status", "top", "health", "check", "timeline", "why"],
        rare: &["bench", "debug"],
    },
    Group {
        title: "Users and rights",
        everyday: &[],
        rare: &["auth", "user", "role", "whoami"],
    },
    Group {
        title: "Administration",
        everyday: &["init", "context", "member", "node", "backup", "cert"],
        rare: &["leader"],
    },
    Group {
        title: "This program",
        everyday: &[],
        rare: &["shell", "completions", "man", "schema", "version"],
    },
];

/// The topics of `kvctl help`, beside the commands.
pub(crate) const TOPICS: [&str; 2] = ["options", "exit-codes"];

/// Wider lines are hard to read.
const COLUMNS_MAX: usize = 100;
/// Names of rare commands in one line of `-h`.
const NAMES_PER_LINE: usize = 10;

const LEARN_MORE: &str = "\
Run 'kvctl help COMMAND' for examples, 'kvctl help options' for global options
such as -e and -o, 'kvctl help exit-codes', or 'kvctl --help' for all of it.";

const SEE_OPTIONS: &str = "Run 'kvctl help options' for the global options, such as -e and -o.";

const PLACE_OF_OPTIONS: &str = "\
Options may stand anywhere. A value that looks like an option goes after --:
  kvctl set flags -- --fast";

const EXIT_CODES: &str = "  0    done, found; the cluster serves
  1    the answer is no: absent, comparison failed, unavailable
  2    wrong usage
  3    no node could be reached
  4    no leader or quorum in time; nothing was written
  5    outcome unknown: the write may have taken effect
  6    not authorised
  7    refused: too large, overloaded, no space
  70   a bug, or this machine failed
  130  a backup was interrupted
  141  the reader of the output closed it early";

const MORE_FORMATS: &str = "  auto    the default: table on a terminal, otherwise plain
  jsonl   one JSON object per line, for each record
  fields  one field per line: its name, a tab and its value, escaped as in plain";

/// The command tree with its help. The global options are hidden in it, and listed once as text.
pub(crate) fn command() -> Command {
    let root = Cli::command();
    let short = format!("{}\n\n{LEARN_MORE}", short_list(&root));
    let long = [long_list(&root), options(), exit_codes()].join("\n\n");
    root.help_template("{about}\n\n{usage-heading} {usage}{after-help}")
        .override_usage("kvctl [OPTIONS] <COMMAND>")
        .max_term_width(COLUMNS_MAX)
        .after_help(short)
        .after_long_help(long)
        .mut_args(|arg| arg.hide(true))
        .mut_subcommands(|verb| with_examples(verb, "kvctl"))
}

/// A command whose help is the text of one of the [`TOPICS`].
pub(crate) fn topic(name: &str) -> Option<Command> {
    let text = match name {
        "options" => options(),
        "exit-codes" => exit_codes(),
        _ => return None,
    };
    Some(Command::new("kvctl").override_help(text))
}

/// The command for the manual page `kvctl.1`, which also has what the help leaves out.
pub(crate) fn first_page() -> Command {
    Cli::command().after_help(format!(
        "{PLACE_OF_OPTIONS}\n\nEach option is also an environment variable, such as KVCTL_ENDPOINTS or KVCTL_NO_INPUT.\n\n\
         More output formats:\n{MORE_FORMATS}\n\nExit codes:\n{EXIT_CODES}"
    ))
}

fn short_list(root: &Command) -> String {
    let groups = GROUPS.iter().filter(|group| !group.everyday.is_empty());
    let mut parts: Vec<String> = groups
        .map(|group| list(root, group.title, group.everyday))
        .collect();
    let rare: Vec<&str> = GROUPS
        .iter()
        .flat_map(|group| group.rare)
        .copied()
        .collect();
    let lines: Vec<String> = rare
        .chunks(NAMES_PER_LINE)
        .map(|names| names.join(", "))
        .collect();
    parts.push(format!("{} {}", heading("More"), lines.join(",\n      ")));
    parts.join("\n\n")
}

fn long_list(root: &Command) -> String {
    let lists = GROUPS.map(|group| list(root, group.title, &[group.everyday, group.rare].concat()));
    lists.join("\n\n")
}

/// A heading, and below it a line for each of these commands.
fn list(root: &Command, title: &str, names: &[&str]) -> String {
    let literal = *Styles::default().get_literal();
    let mut lines = vec![heading(title)];
    for name in names {
        let verb = root.find_subcommand(name).expect("groups name commands");
        let names: Vec<&str> = [*name]
            .into_iter()
            .chain(verb.get_visible_aliases())
            .collect();
        let about = verb.get_about().expect("commands have doc comments");
        lines.push(format!(
            "  {literal}{:13}{literal:#}{about}",
            names.join(", ")
        ));
    }
    lines.join("\n")
}

fn options() -> String {
    let mut globals = Global::augment_args(Command::new("kvctl"))
        .mut_args(|arg| arg.hide_env_values(true))
        .disable_help_flag(true)
        .max_term_width(COLUMNS_MAX)
        .help_template("{options}");
    let options = globals.render_help();
    format!(
        "{}\n{}\n{PLACE_OF_OPTIONS}",
        heading("Global options"),
        options.ansi()
    )
}

fn exit_codes() -> String {
    format!("{}\n{EXIT_CODES}", heading("Exit codes"))
}

/// Ends the help of a command, and of those below it, with its examples.
fn with_examples(command: Command, parent: &str) -> Command {
    let path = format!("{parent} {}", command.get_name());
    let mut parts: Vec<String> = command
        .get_after_help()
        .iter()
        .map(ToString::to_string)
        .collect();
    let examples = examples::of(&path, &command);
    if !examples.is_empty() {
        parts.push(format!(
            "{}\n  {}",
            heading("Examples"),
            examples.join("\n  ")
        ));
    }
    parts.push(SEE_OPTIONS.to_owned());
    command
        .after_help(parts.join("\n\n"))
        .mut_subcommands(|verb| with_examples(verb, &path))
}

/// A heading that looks like those of clap, which removes the style where it is not wanted.
fn heading(title: &str) -> String {
    let style = *Styles::default().get_header();
    format!("{style}{title}:{style:#}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let root = Cli::command();
        let shown = root.get_subcommands().filter(|verb| !verb.is_hide_set());
        let mut shown: Vec<&str> = shown.map(Command::get_name).collect();
        let mut grouped = GROUPS
            .map(|group| [group.everyday, group.rare].concat())
            .concat();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, shown);
    }

    #[test]
    fn every_topic_has_a_text() {
        assert!(TOPICS.iter().all(|name| topic(name).is_some()));
    }
}
