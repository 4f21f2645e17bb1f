//! The complete command line of the program.
//!
//! [`Verb`] is public, and a new variant would break programs that match on it. So later commands
//! have an enum of their own.

mod help;
mod kvctl;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use crate::cli::args::{Cli, ConfigArgs, ConfigVerb, LogFormat, RecoverCommand, RestoreArgs, Verb};
use crate::cli::demo::DemoConditions;
use crate::config::unit::parse_duration;
use clap::builder::StyledStr;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{
    Arg, ArgMatches, Args as _, Command, CommandFactory as _, FromArgMatches as _, Subcommand,
};

/// The id of the argument that stands for `--config`.
const FILE: &str = "file";

/// The parsed command line.
#[derive(Debug)]
pub(crate) struct Program {
    /// The command.
    pub(crate) command: AnyVerb,
    /// Options of `kvd demo` that are not in its public struct.
    pub(crate) conditions: DemoConditions,
    /// `kvd run --wait-for-data`.
    pub(crate) wait_for_data: Duration,
    /// `kvd join --token`: the argument is a token, and not the name of a file.
    pub(crate) is_token: bool,
    /// `kvd wal dump --output`.
    pub(crate) dump_format: DumpFormat,
    /// As in [`Cli`].
    pub(crate) log: Option<String>,
    /// As in [`Cli`].
    pub(crate) log_format: LogFormat,
}

/// The format of `kvd wal dump`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DumpFormat {
    /// One JSON object for each entry.
    #[default]
    Json,
    /// The writes that took effect, one transaction a line, for kvctl txn --each.
    Txn,
}

/// A command of `kvd`.
#[derive(Debug, Subcommand)]
pub(crate) enum AnyVerb {
    /// A command of release `ed58980`.
    #[command(flatten)]
    First(Verb),
    /// A later command.
    #[command(flatten)]
    Later(LaterVerb),
}

// Commands that are not in `Verb`. This is no doc comment, because clap would use it as the
// description of the program.
#[derive(Debug, Subcommand)]
pub(crate) enum LaterVerb {
    /// Make a new cluster from a backup.
    Restore(RestoreArgs),
    /// Continue after a majority of the nodes was lost for good.
    #[command(subcommand)]
    Recover(RecoverCommand),
    /// Copy the programs to /usr/local/bin, and set up the service.
    Install,
    /// Print a script that completes commands in a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Write the manual pages into a directory.
    Man {
        /// The directory, which is created if needed.
        dir: PathBuf,
    },
    /// Print the help of a command.
    Help {
        /// The command, such as `wal dump`.
        #[arg(value_name = "COMMAND")]
        words: Vec<String>,
    },
}

impl AnyVerb {
    /// The value of `--config`, if the command reads the settings of a node.
    fn config_mut(&mut self) -> Option<&mut PathBuf> {
        match self {
            AnyVerb::First(
                Verb::Run(args)
                | Verb::Config(ConfigArgs {
                    verb: ConfigVerb::Check(args) | ConfigVerb::Show(args),
                }),
            ) => Some(&mut args.config),
            AnyVerb::First(_) | AnyVerb::Later(_) => None,
        }
    }
}

impl Program {
    /// The command line, as clap describes it.
    pub(crate) fn command() -> Command {
        let command = LaterVerb::augment_subcommands(Cli::command());
        let wait = Arg::new("wait_for_data")
            .long("wait-for-data")
            .value_name("DURATION")
            .value_parser(parse_duration)
            .help("Wait this long for a disk, if the data directory is empty or missing");
        let token = Arg::new("token")
            .long("token")
            .action(clap::ArgAction::SetTrue)
            .help("BUNDLE is a token from `kvctl member add --token`; `-` reads it from standard input");
        let output = Arg::new("output")
            .short('o')
            .long("output")
            .value_name("FORMAT")
            .value_parser(clap::value_parser!(DumpFormat))
            .default_value("json")
            .help("Format of the entries");
        let file = Arg::new(FILE)
            .value_name("FILE")
            .value_parser(clap::value_parser!(PathBuf))
            .help("Configuration file, or a node's directory; the same as --config");
        let command = command
            .mut_subcommand("wal", |wal| {
                wal.mut_subcommand("dump", |dump| dump.arg(output))
            })
            .mut_subcommand("config", |config| {
                config
                    .mut_subcommand("check", |check| check.arg(&file))
                    .mut_subcommand("show", |show| show.arg(&file))
            })
            .mut_subcommand("run", |run| run.arg(wait).arg(&file))
            .mut_subcommand("join", |join| join.arg(token))
            .mut_subcommand("demo", |demo| {
                let about = demo.get_about().cloned().unwrap_or_default();
                DemoConditions::augment_args(demo).about(about)
            });
        help::arrange(command)
    }

    /// The help of the command that these words name. Ends this process with a message if there is
    /// no such command.
    pub(crate) fn help(words: &[String]) -> StyledStr {
        let mut root = Program::command();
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
        match words.is_empty() {
            true => command.render_help(),
            false => command.render_long_help(),
        }
    }

    /// Parses the arguments of this process. Ends it with a message if they are invalid or ask for
    /// help.
    pub(crate) fn parse() -> Program {
        let root = Program::command();
        let words = with_help_first(&root, std::env::args_os().collect());
        let matches = root.try_get_matches_from(words).unwrap_or_else(|error| {
            if error.kind() == ErrorKind::InvalidSubcommand {
                let first = std::env::args_os().nth(1);
                kvctl::refer(first.and_then(|word| word.into_string().ok()).as_ref());
            }
            error.exit()
        });
        let mut command = AnyVerb::from_arg_matches(&matches).unwrap_or_else(fail);
        if let Some(config) = command.config_mut()
            && let Some(file) = file_of(&matches).unwrap_or_else(fail)
        {
            *config = file;
        }
        let conditions = match matches.subcommand_matches("demo") {
            Some(demo) => DemoConditions::from_arg_matches(demo).unwrap_or_else(fail),
            None => DemoConditions::default(),
        };
        let format = matches.get_one("log_format").copied();
        let run = matches.subcommand_matches("run");
        let wait_for_data = run.and_then(|run| run.get_one("wait_for_data").copied());
        let join = matches.subcommand_matches("join");
        let wal = matches.subcommand_matches("wal");
        let dump = wal.and_then(|wal| wal.subcommand_matches("dump"));
        let dump_format = dump.and_then(|dump| dump.get_one("output").copied());
        Program {
            dump_format: dump_format.unwrap_or_default(),
            command,
            conditions,
            wait_for_data: wait_for_data.unwrap_or_default(),
            is_token: join.is_some_and(|join| join.get_flag("token")),
            log: matches.get_one("log").cloned(),
            log_format: format.expect("it has a default"),
        }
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

/// The argument `FILE` of a command that has one. It overrides `KVD_CONFIG`, as `--config` does.
fn file_of(mut matches: &ArgMatches) -> Result<Option<PathBuf>, clap::Error> {
    while let Some((_, below)) = matches.subcommand() {
        matches = below;
    }
    let file = matches.get_one::<PathBuf>(FILE).cloned();
    if file.is_some() && matches.value_source("config") == Some(ValueSource::CommandLine) {
        let message = "the configuration is named twice: give either FILE or --config";
        return Err(clap::Error::raw(ErrorKind::ArgumentConflict, message));
    }
    Ok(file)
}

/// Ends this process with a message about its arguments.
fn fail<T>(error: clap::Error) -> T {
    error.format(&mut Program::command()).exit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_tree_is_consistent() {
        Program::command().debug_assert();
        let about = Program::command().get_about().map(ToString::to_string);
        let of_cli = Cli::command().get_about().map(ToString::to_string);
        assert_eq!(about, of_cli);
    }
}
