//! Groups of arguments that releases have made public. They cannot grow, so a new option goes into
//! the command that contains the group.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::config::key::{KEYS, Key};

/// The default path of the configuration file.
pub const DEFAULT_CONFIG: &str = "/etc/kvd/kvd.toml";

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

/// The format of a recovery plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum PlanFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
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
    /// The backup, made by `kvctl backup save`, by a node's `[backup]`, or by `etcdctl snapshot save`.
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
                    .value_name(match key.is_switch() {
                        true => "true|false",
                        false => key.kind.placeholder(),
                    })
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
