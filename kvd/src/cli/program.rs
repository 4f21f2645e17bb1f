//! Parses the command line of the program.

mod etcd_flags;
mod help;
mod kvctl;

use std::ffi::OsString;

use clap::builder::StyledStr;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory as _, FromArgMatches as _, Parser};

use crate::cli::commands;
use crate::cli::logging::LogFormat;

/// A replicated, strongly consistent key-value store.
#[derive(Debug, Parser)]
#[command(
    name = "kvd",
    version = env!("KVD_VERSION"),
    disable_help_subcommand = true
)]
pub(crate) struct Program {
    #[command(subcommand)]
    pub(crate) command: commands::Command,
    /// What to log: error, warn, info, debug, trace, or a filter like raft_net=debug [default:
    /// info; in a demo: warn].
    #[arg(long, global = true, env = "KVD_LOG", value_name = "FILTER")]
    pub(crate) log: Option<String>,
    /// Format of log lines.
    #[arg(long, global = true, env = "KVD_LOG_FORMAT", value_name = "FORMAT")]
    #[arg(value_enum, default_value_t = LogFormat::Auto)]
    pub(crate) log_format: LogFormat,
}

impl Program {
    /// The command line with the layout and the examples of its help.
    pub(crate) fn with_help() -> Command {
        help::arrange(Program::command())
    }

    /// The help of the command that these words name. Ends this process with a message if there is
    /// no such command.
    pub(crate) fn help(words: &[String]) -> StyledStr {
        let mut root = Program::with_help();
        root.build();
        let mut command = &mut root;
        for word in words {
            if command.find_subcommand(word).is_none() {
                kvctl::refer(words.first());
                let message = format!("{} has no command {word:?}", help::name_of(command));
                command.error(ErrorKind::InvalidSubcommand, message).exit();
            }
            command = command.find_subcommand_mut(word).expect("it was found");
        }
        if words.is_empty() {
            command.render_help()
        } else {
            command.render_long_help()
        }
    }

    /// Parses the arguments of this process. Ends it with a message if they are invalid or ask for
    /// help.
    pub(crate) fn from_process() -> Program {
        let root = Program::with_help();
        let words = with_help_first(&root, std::env::args_os().collect());
        let matches = root.try_get_matches_from(words).unwrap_or_else(|error| {
            if error.kind() == ErrorKind::InvalidSubcommand {
                let first = std::env::args_os().nth(1);
                kvctl::refer(first.and_then(|word| word.into_string().ok()).as_ref());
            }
            etcd_flags::explain(error).exit()
        });
        let program = Program::from_arg_matches(&matches).unwrap_or_else(fail);
        let settings = program.command.node_settings();
        if settings.is_some_and(|it| it.file.is_some()) && has_config_flag(&matches) {
            let message = "the configuration is named twice: give either FILE or --config";
            return fail(clap::Error::raw(ErrorKind::ArgumentConflict, message));
        }
        program
    }
}

/// Turns `kvd wal help` into `kvd help wal`.
fn with_help_first(root: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    if let [_, group, help, ..] = &mut words[..]
        && *help == "help"
        && root
            .find_subcommand(&*group)
            .is_some_and(Command::has_subcommands)
    {
        std::mem::swap(group, help);
    }
    words
}

/// Whether `--config` was typed. A conflict declared in clap would also refuse `KVD_CONFIG`.
fn has_config_flag(mut matches: &ArgMatches) -> bool {
    while let Some((_, below)) = matches.subcommand() {
        matches = below;
    }
    matches.value_source("config") == Some(ValueSource::CommandLine)
}

/// Ends this process with a message about its arguments.
fn fail<T>(error: clap::Error) -> T {
    error.format(&mut Program::with_help()).exit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_tree_is_consistent() {
        Program::with_help().debug_assert();
    }

    #[test]
    fn every_key_of_the_configuration_is_a_flag_of_run() {
        let cli = Program::try_parse_from(["kvd", "run", "--raft-election-timeout", "1s"]).unwrap();
        let commands::Command::Run { node, .. } = cli.command else {
            panic!("not run");
        };
        let given: Vec<(String, String)> = node
            .settings
            .given
            .into_iter()
            .map(|(key, value)| (key.path(), value))
            .collect();
        assert_eq!(
            given,
            [("raft.election_timeout".to_owned(), "1s".to_owned())]
        );
    }

    #[test]
    fn start_and_dir_exclude_each_other() {
        let error = Program::try_parse_from(["kvd", "join", "n1.kvd", "--dir", "d", "--start"]);
        assert_eq!(error.unwrap_err().exit_code(), 2);
    }
}
