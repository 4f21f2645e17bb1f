//! The commands of `kvd` and their arguments. The doc comments are the help.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use kvd_client::bootstrap::{EtcdAddress, FurtherHost};

use crate::cli::demo::DemoArgs;
use crate::cli::setting_flags::SettingFlags;
use crate::config::unit::parse_duration;

/// A command of `kvd`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node in the foreground.
    Run {
        #[command(flatten)]
        node: NodeSettings,
        /// Wait this long for a disk, if the data directory is empty or missing.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        wait_for_data: Option<Duration>,
        /// Print what the start would do, or why it would refuse, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Run a node with etcd's flags, variables and defaults.
    Etcd {
        /// `kvd etcd --help` lists them.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        flags: Vec<String>,
    },
    /// Run a whole cluster in this process, with a shell.
    Demo(DemoArgs),
    /// Run one node without a shell, to develop against.
    Dev(DevArgs),
    /// Make this machine a member, from its bundle.
    Join(JoinArgs),
    /// Make a shared secret for the nodes, unless its file exists.
    Secret {
        /// The file, for cluster.secret_file.
        file: PathBuf,
    },
    /// Check or print the configuration.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Read a log, also while the node runs.
    #[command(subcommand)]
    Wal(WalCommand),
    /// Print the version.
    Version,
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

impl Command {
    /// Where the settings of a node come from, if the command reads them.
    pub(crate) fn node_settings(&self) -> Option<&NodeSettings> {
        if let Command::Run { node, .. }
        | Command::Config(ConfigCommand::Check(node) | ConfigCommand::Show(node)) = self
        {
            return Some(node);
        }
        None
    }
}

/// Where the settings of a node come from.
#[derive(Debug, Args)]
pub(crate) struct NodeSettings {
    /// Configuration file, or a node's directory.
    #[arg(
        long,
        env = "KVD_CONFIG",
        default_value = "/etc/kvd/kvd.toml",
        value_name = "FILE"
    )]
    pub(crate) config: PathBuf,
    /// Settings that override the file.
    #[command(flatten)]
    pub(crate) settings: SettingFlags,
    /// Configuration file, or a node's directory; the same as --config.
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

impl NodeSettings {
    /// The file or directory. `FILE` overrides `KVD_CONFIG`, as `--config` does.
    pub(crate) fn path(&self) -> &Path {
        self.file.as_ref().unwrap_or(&self.config)
    }
}

/// `kvd dev`
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Directory for the data; without it a temporary directory is used and removed.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Serve the etcd API at 0.0.0.0:2379 to anybody, without TLS; for a container.
    #[arg(long)]
    pub(crate) open: bool,
}

/// `kvd join`
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// Secret bundle of the node, made by `kvctl init`.
    #[arg(value_name = "BUNDLE")]
    pub(crate) bundle: PathBuf,
    /// Put configuration, certificates, data and admin socket below this directory.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Enable and start the systemd unit afterwards.
    #[arg(long, conflicts_with = "dir")]
    pub(crate) start: bool,
    /// BUNDLE is a token from `kvctl member add --token`; `-` reads it from standard input.
    #[arg(long)]
    pub(crate) token: bool,
}

/// `kvd restore`
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The backup, made by `kvctl backup save`, by a node's `[backup]`, or by `etcdctl snapshot save`.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// New or empty directory for the keys and bundles of the new cluster.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// A node of the new cluster and its address; repeat this for each node.
    #[arg(long = "member", required = true, value_name = "NODE=ADDR")]
    pub(crate) members: Vec<String>,
    /// Name of the new cluster; default: the name of the old one.
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Address of a node's HTTP endpoint; default: 127.0.0.1:7480, and the next ports for further
    /// nodes on the same host.
    #[arg(long, value_name = "NODE=ADDR")]
    pub(crate) http: Vec<String>,
    /// Validity of the certificates in days.
    #[arg(long, value_name = "N", default_value_t = raft_net::pki::CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Do not add a context for kvctl.
    #[arg(long)]
    pub(crate) no_context: bool,
    /// Address on which a node serves the etcd API, such as n1=0.0.0.0:2379; default: that of
    /// the former configuration on its machine, or none.
    #[arg(long, value_name = "NODE=ADDR")]
    pub(crate) etcd: Vec<EtcdAddress>,
    /// A further DNS name or IP address for the certificate of a node, or of every node.
    #[arg(long, value_name = "[NODE=]HOST")]
    pub(crate) host: Vec<FurtherHost>,
    /// Serve only probes, status and metrics over plain HTTP without a login; default: as an
    /// administrator has decided in the backup, or else closed if a node is beyond loopback.
    #[arg(long)]
    pub(crate) close_http: bool,
}

/// The commands of `kvd config`.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Report all problems at once.
    Check(NodeSettings),
    /// Print every value and its origin.
    Show(NodeSettings),
    /// Print a file with every key at its default.
    Default,
}

/// The commands of `kvd wal`. They write nothing to the directory.
#[derive(Debug, Subcommand)]
pub(crate) enum WalCommand {
    /// Print segments, floor, watermark, term and vote.
    Inspect(WalDir),
    /// Read every record; exit code 65 if anything is damaged.
    Verify(WalDir),
    /// Print entries.
    Dump {
        #[command(flatten)]
        dir: WalDir,
        /// First index.
        #[arg(long, value_name = "INDEX", default_value_t = 0)]
        from: u64,
        /// Last index.
        #[arg(long, value_name = "INDEX", default_value_t = u64::MAX, hide_default_value = true)]
        to: u64,
        /// Format of the entries.
        #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = DumpFormat::Json)]
        output: DumpFormat,
    },
}

/// The directory of a log.
#[derive(Debug, Args)]
pub(crate) struct WalDir {
    /// A node's directory, its data directory, or the directory of its log.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

/// The format of `kvd wal dump`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DumpFormat {
    /// One JSON object for each entry.
    Json,
    /// The writes that took effect, one transaction a line, for kvctl txn --each.
    Txn,
}

/// The commands of `kvd recover`. A directory is the data directory of a node, or one made by
/// `kvd join --dir`. Its node must not run.
#[derive(Debug, Subcommand)]
pub(crate) enum RecoverCommand {
    /// Ask the members, compare the surviving directories, and report what may be missing; changes
    /// nothing.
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
        /// Refuse unless each other member answers, or an empty node in its place.
        #[arg(long, conflicts_with = "abandon")]
        require_all: bool,
        /// Where the key is.
        #[command(flatten)]
        key: AskingKey,
    },
    /// Let a node start again that a mistaken recovery has excluded.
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

/// The format of a recovery plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PlanFormat {
    /// For people.
    Text,
    /// One JSON object.
    Json,
}

/// The key with which `kvd recover` asks the members.
#[derive(Debug, Default, Args)]
pub(crate) struct AskingKey {
    /// Configuration of a node, whose key is used to ask the members [default: kvd.toml beside DIR,
    /// or /etc/kvd/kvd.toml].
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}
