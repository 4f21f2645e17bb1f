//! The layout of the help: groups of commands, examples, and the global options in one place.

use std::fmt::Write as _;

use clap::builder::styling::Styles;
use clap::{Arg, Command};

/// The help is wrapped here, also on a wider terminal.
const COLUMNS_MAX: usize = 80;

/// All commands, in the order of the help.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Try it", &["demo", "dev"]),
    (
        "Run a node",
        &["join", "secret", "run", "etcd", "config", "install"],
    ),
    ("Inspect and recover", &["wal", "restore", "recover"]),
    ("Other", &["help", "version", "completions", "man"]),
];

const FIRST_STEPS: [&str; 3] = [
    "kvctl init prod n1=10.0.0.1:7400 n2=10.0.0.2:7400 n3=10.0.0.3:7400",
    "kvd join n1.kvd --start   on each machine, with its own bundle",
    "kvctl set color red       kvctl reads and writes keys, and manages the cluster",
];

/// The help of a command shows the examples that begin with its name.
const EXAMPLES: &[&str] = &[
    "kvd demo",
    "kvd demo --nodes 3",
    "kvd demo --latency 20ms --loss 1%",
    "kvd dev",
    "kvd dev --data-dir dev",
    "kvd join n1.kvd --start",
    "kvd join n1.kvd --dir n1",
    "kvd secret prod.secret",
    "kvd run n1",
    "kvd run --config /etc/kvd/kvd.toml",
    "kvd etcd --data-dir etcd-data",
    "kvd config check",
    "kvd config check n1/kvd.toml",
    "kvd config show",
    "kvd config show n1",
    "kvd config default",
    "kvd install",
    "kvd wal inspect /var/lib/kvd",
    "kvd wal verify /var/lib/kvd",
    "kvd wal verify n1",
    "kvd wal dump /var/lib/kvd --from 100 --to 120",
    "kvd wal dump n1 -o txn",
    "kvd restore prod.kvdbackup --dir restored --member n1=10.0.0.1:7400",
    "kvd recover plan /var/lib/kvd",
    "kvd recover apply /var/lib/kvd",
    "kvd recover readmit /var/lib/kvd",
    "kvd help join",
    "kvd help wal dump",
    "kvd version",
    "kvd completions bash",
    "kvd man /usr/local/share/man/man8",
];

/// Gives the complete command line its help.
pub(super) fn arrange(root: Command) -> Command {
    // A command that has an option of the same name does not inherit the visible one.
    let globals = root.get_arguments().filter(|it| it.is_global_set());
    let hidden: Vec<Arg> = globals.map(|it| it.clone().hide(true)).collect();
    let template = template(&root);
    root.max_term_width(COLUMNS_MAX)
        .help_template(template)
        .after_help(section("First steps on servers", FIRST_STEPS))
        .mut_arg("log_format", |format| {
            format
                .help("Format of log lines: auto, text or json")
                .hide_possible_values(true)
        })
        .mut_subcommands(|command| with_examples(command.args(&hidden), "kvd"))
}

/// The words that call a command, such as `kvd wal dump`. The command line must be built.
pub(super) fn name_of(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

fn template(root: &Command) -> String {
    let styles = Styles::default();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let line = |name: &&str| {
        let about = root.find_subcommand(name).and_then(Command::get_about);
        let about = about.expect("the groups name commands, and each has a description");
        format!("{literal}{name:13}{literal:#}{about}")
    };
    let groups = GROUPS.map(|(title, names)| section(title, names.iter().map(line)));
    format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{}\n\
         {header}Options of all commands:{header:#}\n{{options}}{{after-help}}",
        groups.join("\n")
    )
}

fn with_examples(command: Command, above: &str) -> Command {
    let name = format!("{above} {}", command.get_name());
    let examples = section("Examples", examples_of(&name));
    command
        .after_help(examples)
        .mut_subcommands(|below| with_examples(below, &name))
}

fn examples_of(name: &str) -> impl Iterator<Item = &'static str> {
    EXAMPLES.iter().copied().filter(move |example| {
        let rest = example.strip_prefix(name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

fn section(title: &str, lines: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let header = *Styles::default().get_header();
    let mut text = format!("{header}{title}:{header:#}\n");
    for line in lines {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {}", line.as_ref());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::program::Program;

    fn check_examples(command: &Command) {
        for below in command.get_subcommands() {
            let name = name_of(below);
            assert_ne!(examples_of(name).count(), 0, "{name} has no example");
            check_examples(below);
        }
    }

    #[test]
    fn every_command_has_examples_that_parse() {
        let mut root = Program::with_help();
        root.build();
        check_examples(&root);
        for example in EXAMPLES {
            let parsed = Program::with_help().try_get_matches_from(example.split(' '));
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
        }
    }

    #[test]
    fn every_command_is_in_one_group() {
        let root = Program::with_help();
        let mut all: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(all, grouped);
    }
}
