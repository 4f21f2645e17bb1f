//! The command line of `kvd`.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::config::key::{KEYS, Key};

/// The default path of the configuration file.
pub const DEFAULT_CONFIG: &str = "/etc/kvd/kvd.toml";

/// A replicated, strongly consistent key-value store.
#[derive(Debug, Parser)]
#[command(
    name = "kvd",
    version = env!("KVD_VERSION"),
    disable_help_subcommand = true
)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Verb,
    /// What to log: error, warn, info, debug, trace, or a filter like raft_net=debug [default:
    /// info; in a demo: warn].
    #[arg(long, global = true, env = "KVD_LOG", value_name = "FILTER")]
    pub log: Option<String>,
    /// Format of log lines.
    #[arg(long, global = true, env = "KVD_LOG_FORMAT", value_name = "FORMAT", value_enum, default_value_t = LogFormat::Auto)]
    pub log_format: LogFormat,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Text, coloured on a terminal, without time below systemd.
    Auto,
    /// Text without colour.
    Text,
    /// One JSON object per line.
    Json,
}

/// The commands of release `ed58980`. Later commands are defined in the program only: a new variant
/// here would break programs that match on this enum.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Run a node that has joined, in the foreground.
    Run(RunArgs),
    /// Run a whole cluster in this process, with a shell.
    Demo(DemoArgs),
    /// Run one node without a shell, to develop against.
    Dev(DevArgs),
    /// Make this machine a member, from its bundle.
    Join(JoinArgs),
    /// Check or print the configuration.
    Config(ConfigArgs),
    /// Read a log, also while the node runs.
    Wal(WalArgs),
    /// Print the version.
    Version,
}

/// The commands of `kvd recover`. A directory is the data directory of a node, or one made by
/// `kvd join --dir`. Its node must not run.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum RecoverCommand {
    /// Ask the members, compare the surviving directories, and report what may be missing; changes
    /// nothing.
    #[non_exhaustive]
    Plan {
        /// Directories or data directories of nodes that are stopped.
        #[arg(value_name = "DIR", required = true)]
        dirs: Vec<PathBuf>,
        /// Format of the plan.
        #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = PlanFormat::Text)]
        output: PlanFormat,
        /// Where the key is.
        #[command(flatten)]
        key: AskingKey,
    },
    /// Continue with the newest directory alone, and exclude all other members.
    #[non_exhaustive]
    Apply {
        /// Directories or data directories of nodes that are stopped.
        #[arg(value_name = "DIR", required = true)]
        dirs: Vec<PathBuf>,
        /// Name of the cluster, for scripts; without it the program asks.
        #[arg(long, value_name = "NAME")]
        confirm: Option<String>,
        /// Give up these members although they answer or could not be asked; what only they have
        /// is lost.
        #[arg(long, value_name = "NAMES", value_delimiter = ',')]
        abandon: Vec<String>,
        /// Where the key is.
        #[command(flatten)]
        key: AskingKey,
    },
    /// Let a node start again that a mistaken recovery has excluded.
    #[non_exhaustive]
    Readmit {
        /// The node's directory, or its data directory.
        #[arg(value_name = "DIR")]
        dir: PathBuf,
        /// Go on although these members could not be asked.
        #[arg(long, value_name = "NAMES", value_delimiter = ',')]
        abandon: Vec<String>,
        /// Where the key is.
        #[command(flatten)]
        key: AskingKey,
    },
}

/// The key with which `kvd recover` asks the members.
#[derive(Debug, Default, clap::Args)]
#[non_exhaustive]
pub struct AskingKey {
    /// Configuration of a node, whose key is used to ask the members [default: kvd.toml beside DIR,
    /// or /etc/kvd/kvd.toml].
    #[arg(short, long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// The arguments of `kvd recover` in release `b645346`.
#[derive(Debug, clap::Args)]
pub struct RecoverArgs {
    /// The command.
    #[command(subcommand)]
    pub verb: RecoverVerb,
}

/// The commands of `kvd recover` in release `b645346`.
#[derive(Debug, Subcommand)]
pub enum RecoverVerb {
    /// Compare the surviving directories.
    Plan {
        /// Directories or data directories of nodes that are stopped.
        #[arg(value_name = "DIR", required = true)]
        dirs: Vec<PathBuf>,
        /// Format of the plan.
        #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = PlanFormat::Text)]
        output: PlanFormat,
    },
    /// Continue with the newest directory alone.
    Apply {
        /// Directories or data directories of nodes that are stopped.
        #[arg(value_name = "DIR", required = true)]
        dirs: Vec<PathBuf>,
        /// Name of the cluster, for scripts; without it the program asks.
        #[arg(long, value_name = "NAME")]
        confirm: Option<String>,
    },
}

impl From<RecoverVerb> for RecoverCommand {
    fn from(verb: RecoverVerb) -> RecoverCommand {
        let key = AskingKey::default();
        match verb {
            RecoverVerb::Plan { dirs, output } => RecoverCommand::Plan { dirs, output, key },
            RecoverVerb::Apply { dirs, confirm } => RecoverCommand::Apply {
                dirs,
                confirm,
                abandon: Vec::new(),
                key,
            },
        }
    }
}

/// The format of a recovery plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum PlanFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
}

/// `kvd wal`
#[derive(Debug, clap::Args)]
pub struct WalArgs {
    /// The command.
    #[command(subcommand)]
    pub verb: WalVerb,
}

/// The commands of `kvd wal`. The output is JSON lines; nothing is written to the directory.
#[derive(Debug, Subcommand)]
pub enum WalVerb {
    /// Print segments, floor, watermark, term and vote.
    Inspect(WalDir),
    /// Read every record; exit code 65 if anything is damaged.
    Verify(WalDir),
    /// Print entries.
    Dump {
        /// The directory.
        #[command(flatten)]
        dir: WalDir,
        /// First index.
        #[arg(long, value_name = "INDEX", default_value_t = 0)]
        from: u64,
        /// Last index.
        #[arg(long, value_name = "INDEX", default_value_t = u64::MAX, hide_default_value = true)]
        to: u64,
    },
}

/// The directory of a log.
#[derive(Debug, clap::Args)]
pub struct WalDir {
    /// A node's directory, its data directory, or the directory of its log.
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
}

/// `kvd run`
#[derive(Debug, clap::Args)]
pub struct RunArgs {
    /// Configuration file, or a node's directory.
    #[arg(long, env = "KVD_CONFIG", default_value = DEFAULT_CONFIG, value_name = "FILE")]
    pub config: PathBuf,
    /// Settings that override the file.
    #[command(flatten)]
    pub settings: SettingFlags,
}

/// `kvd demo`
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub nodes: u8,
    /// Directory for the data; without it a temporary directory is used and removed.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Execute the lines of a file (`-`: standard input) and stop at the first failure.
    #[arg(long, value_name = "FILE")]
    pub script: Option<PathBuf>,
    /// Serve until a signal, without the shell.
    #[arg(long, conflicts_with = "script")]
    pub no_shell: bool,
}

/// `kvd dev`
#[derive(Debug, clap::Args)]
pub struct DevArgs {
    /// Directory for the data; without it a temporary directory is used and removed.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `kvd join`
#[derive(Debug, clap::Args)]
pub struct JoinArgs {
    /// Secret bundle of the node, made by `kvctl init`.
    #[arg(value_name = "BUNDLE")]
    pub bundle: PathBuf,
    /// Put configuration, certificates, data and admin socket below this directory.
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Enable and start the systemd unit afterwards.
    #[arg(long, conflicts_with = "dir")]
    pub start: bool,
}

/// `kvd restore`
#[derive(Debug, clap::Args)]
pub struct RestoreArgs {
    /// The backup, made by `kvctl backup save` or by `[backup]` in a node's configuration.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// New or empty directory for the keys and bundles of the new cluster.
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// A node of the new cluster and its address; repeat this for each node.
    #[arg(long = "member", required = true, value_name = "NODE=ADDR")]
    pub members: Vec<String>,
    /// Name of the new cluster; default: the name of the old one.
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Address of a node's HTTP endpoint; default: 127.0.0.1:7480, and the next ports for further
    /// nodes on the same host.
    #[arg(long, value_name = "NODE=ADDR")]
    pub http: Vec<String>,
    /// Validity of the certificates in days.
    #[arg(long, value_name = "N", default_value_t = raft_net::pki::CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub days: u32,
    /// Do not add a context for kvctl.
    #[arg(long)]
    pub no_context: bool,
}

/// `kvd config`
#[derive(Debug, clap::Args)]
pub struct ConfigArgs {
    /// The command.
    #[command(subcommand)]
    pub verb: ConfigVerb,
}

/// The commands of `kvd config`.
#[derive(Debug, Subcommand)]
pub enum ConfigVerb {
    /// Report all problems at once.
    Check(RunArgs),
    /// Print every value and its origin.
    Show(RunArgs),
    /// Print a file with every key at its default.
    Default,
}

/// One flag per configuration key, made from the table of keys.
#[derive(Clone, Debug, Default)]
pub struct SettingFlags {
    /// The flags that were given.
    pub given: Vec<(&'static Key, String)>,
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = KEYS
            .iter()
            .filter_map(|key| Some((key, matches.get_one::<String>(&key.flag())?.clone())))
            .collect();
        Ok(SettingFlags { given })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = SettingFlags::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        KEYS.iter().fold(command, |command, key| {
            command.arg(
                Arg::new(key.flag())
                    .long(key.flag())
                    .value_name(key.kind.placeholder())
                    .help(format!("{} [env: {}]", key.doc, key.variable()))
                    .help_heading("Settings (over the file)")
                    .hide_short_help(true)
                    .allow_hyphen_values(true)
                    .action(ArgAction::Set),
            )
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        SettingFlags::augment_args(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_of_the_configuration_is_a_flag_of_run() {
        let cli = Cli::try_parse_from(["kvd", "run", "--raft-election-timeout", "1s"]).unwrap();
        let Verb::Run(run) = cli.command else {
            panic!("not run");
        };
        let given: Vec<(String, String)> = run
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
        let error = Cli::try_parse_from(["kvd", "join", "n1.kvd", "--dir", "d", "--start"]);
        assert_eq!(error.unwrap_err().exit_code(), 2);
    }
}
