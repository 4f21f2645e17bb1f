//! Defines the command line of `kvctl` with clap; the doc comments are the help texts.
//! [`help`] arranges them and adds the examples.

mod backup;
mod bench;
mod cert;
mod chart;
mod check;
mod coordination;
pub(crate) mod examples;
mod files;
pub(crate) mod help;
mod live;
mod node;
mod past;
mod records;
mod rights;
mod token;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use kvd_client::bootstrap::{EtcdAddress, Extras, FurtherHost};

use crate::moment::Moment;

pub(crate) use backup::{BackupFormat, BackupVerb};
pub(crate) use bench::{BenchArgs, Mix};
pub(crate) use cert::{AllowArgs, CertVerb, IssueArgs, RenewArgs, RetireArgs, RevokeArgs};
pub(crate) use chart::{ChartVerb, PrepareArgs};
pub(crate) use check::{CheckArgs, CheckVerb, Load, LoadArgs};
pub(crate) use coordination::{
    CompactArgs, ElectArgs, LeaseVerb, LockArgs, RegisterArgs, TxnArgs, WatchArgs,
};
pub(crate) use files::{
    ApplyArgs, EtcdAccessArgs, EtcdArgs, ExportArgs, FileFormat, ImportArgs, ImportFormat,
    ReadingArgs, TextEncoding, Treatment, TreeFormat,
};
pub(crate) use live::{LatencyArgs, PingArgs, StatusArgs, TopArgs};
pub(crate) use node::{NodeVerb, OutageArgs};
pub(crate) use past::{HistoryArgs, UndoArgs};
pub(crate) use records::{DebugArgs, SourceArgs, TimelineArgs, WhyVerb};
pub(crate) use rights::{
    AuthVerb, HttpDoor, LevelArgs, MembershipArgs, PasswordArgs, PermissionArgs, RoleVerb, UserVerb,
};
pub(crate) use token::BundleTokenArgs;

/// The command-line client of kvd, a replicated key-value store.
#[derive(Debug, Parser)]
#[command(name = "kvctl", version = env!("KVD_VERSION"), disable_help_subcommand = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// Flags that every command takes.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Addresses of nodes, HOST:PORT or unix:PATH, separated by commas; one reachable node is
    /// enough.
    #[arg(
        short,
        long,
        global = true,
        env = "KVCTL_ENDPOINTS",
        value_delimiter = ',',
        value_name = "ADDR,..."
    )]
    pub(crate) endpoints: Vec<String>,
    /// Certificate of this user, PEM.
    #[arg(long, global = true, env = "KVCTL_CERT", value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,
    /// Private key of this user, PEM, mode 0600.
    #[arg(
        long = "key",
        id = "tls_key",
        global = true,
        env = "KVCTL_KEY",
        hide_env_values = true,
        value_name = "FILE"
    )]
    pub(crate) tls_key: Option<PathBuf>,
    /// CA certificates of the cluster, PEM.
    #[arg(long, global = true, env = "KVCTL_CA", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// The cluster to talk to, by its name in `kvctl context list`.
    #[arg(long, global = true, env = "KVCTL_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Use the admin socket in this directory: that of a node, or the one given to `kvd etcd`.
    // `timeline` and `why` have an option of the same name and type, which takes its place.
    #[arg(long = "data-dir", global = true, value_name = "DIR")]
    pub(crate) dirs: Vec<PathBuf>,
    /// Output format; by default table on a terminal, and plain otherwise.
    #[arg(short, long, global = true, env = "KVCTL_OUTPUT", value_enum, default_value_t = Format::Auto, hide_default_value = true, value_name = "FORMAT")]
    pub(crate) output: Format,
    /// Time limit of a command: 500ms, 5s; a number without a unit is seconds.
    #[arg(long, global = true, env = "KVCTL_TIMEOUT", default_value = "5s", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) timeout: Duration,
    /// The timeout is not the default, but was given as a flag or a variable.
    #[arg(skip)]
    pub(crate) has_timeout: bool,
    /// A flag names the endpoints, and at most a variable the context.
    #[arg(skip)]
    pub(crate) overrides_context: bool,
    /// The command signs bundles, so it has a use for `--ca` even on an admin socket.
    #[arg(skip)]
    pub(crate) signs_bundles: bool,
    /// Consistency of reads; local reads the state of one node, which may be stale.
    #[arg(long, global = true, env = "KVCTL_CONSISTENCY", value_enum, default_value_t = Consistency::Linearizable)]
    pub(crate) consistency: Consistency,
    /// When to use colours.
    #[arg(long, global = true, env = "KVCTL_COLOR", value_enum, default_value_t = Colour::Auto, value_name = "WHEN")]
    pub(crate) color: Colour,
    /// Print only results and errors.
    #[arg(short, long, global = true, env = "KVCTL_QUIET", value_parser = clap::builder::BoolishValueParser::new(), action = clap::ArgAction::SetTrue)]
    pub(crate) quiet: bool,
    /// Print what kvctl does.
    #[arg(short, long, global = true, env = "KVCTL_VERBOSE", value_parser = clap::builder::BoolishValueParser::new(), action = clap::ArgAction::SetTrue, conflicts_with = "quiet")]
    pub(crate) verbose: bool,
    /// Never prompt, and never read a value from standard input.
    #[arg(long, global = true, env = "KVCTL_NO_INPUT", value_parser = clap::builder::BoolishValueParser::new(), action = clap::ArgAction::SetTrue)]
    pub(crate) no_input: bool,
    /// Answer yes to every question.
    #[arg(short, long, global = true, env = "KVCTL_YES", value_parser = clap::builder::BoolishValueParser::new(), action = clap::ArgAction::SetTrue)]
    pub(crate) yes: bool,
}

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Readable text on a terminal, plain otherwise.
    #[value(hide = true)]
    Auto,
    /// Readable text.
    Table,
    /// One record per line; fields are separated by tabs and escaped with \t \n \\ \xNN.
    Plain,
    /// One JSON object.
    Json,
    /// One JSON object per line, for each record.
    #[value(hide = true)]
    Jsonl,
    /// One field per line: its name, a tab and its value, escaped as in plain.
    #[value(hide = true)]
    Fields,
    /// Keys and values without escapes.
    Raw,
}

/// Consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Consistency {
    /// The read sees every write that was acknowledged before it began.
    Linearizable,
    /// The read sees the state of one node, which may be stale.
    Local,
}

/// When to use colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Colour {
    /// On a terminal, unless NO_COLOR is set.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Write a key.
    #[command(visible_alias = "put")]
    Set(SetArgs),
    /// Read a key, or several.
    Get(GetArgs),
    /// Delete keys.
    Del(DelArgs),
    /// List keys.
    Ls(LsArgs),
    /// Open a value in $EDITOR and write it back.
    Edit {
        /// The key; it is created if it does not exist. It keeps its lease.
        #[arg(value_parser = a_key())]
        key: OsString,
    },
    /// Write a key if it holds a certain value.
    Cas(CasArgs),
    /// Add to a number and print it.
    Incr(IncrArgs),
    /// Change several keys together, if all conditions hold.
    Txn(TxnArgs),
    /// Print changes as they happen, or run a command for each.
    Watch(WatchArgs),
    /// List the versions of a key, or the changes below a prefix.
    History(HistoryArgs),
    /// Take back a revision, or the changes below a prefix.
    Undo(UndoArgs),
    /// Drop past revisions, or set how many are kept.
    Compact(CompactArgs),
    /// Manage leases, whose keys disappear when they expire.
    #[command(subcommand)]
    Lease(LeaseVerb),
    /// Run a command while holding a lock.
    Lock(LockArgs),
    /// Keep a key while a command runs.
    Register(RegisterArgs),
    /// Lead among several clients until stopped.
    Elect(ElectArgs),
    /// Write many keys from a file, or from etcd.
    Import(ImportArgs),
    /// Make the keys below a prefix equal to files.
    Apply(ApplyArgs),
    /// Print many keys.
    Export(ExportArgs),
    /// Back up the whole cluster, or verify a backup.
    #[command(
        subcommand,
        after_help = "To make a new cluster from a backup, use kvd restore."
    )]
    Backup(BackupVerb),
    /// Show the cluster at a glance.
    Status(StatusArgs),
    /// Show members, writes, disks and events live.
    Top(TopArgs),
    /// Check whether the cluster serves.
    Health(HealthArgs),
    /// Test the cluster, with PASS or FAIL and numbers.
    Check(CheckArgs),
    /// Measure rate and latency under load, also beside an etcd.
    Bench(Box<BenchArgs>),
    /// Draw what each node did on one time axis, or list it.
    Timeline(TimelineArgs),
    /// Explain why the leader changed, or why writes were slow.
    Why {
        #[command(subcommand)]
        verb: Option<WhyVerb>,
    },
    /// Show the leader, or transfer leadership.
    Leader(LeaderArgs),
    /// Show or change the members.
    #[command(
        subcommand,
        after_help = "A learner becomes a voter by itself once it has caught up. If one does not, member promote NODE says why."
    )]
    Member(MemberCommand),
    /// The jobs of the Helm chart.
    #[command(subcommand, hide = true)]
    Chart(ChartVerb),
    /// Drain, stop or reload running nodes.
    #[command(subcommand)]
    Node(NodeVerb),
    /// Create a cluster: certificates, and one secret bundle per node.
    Init(InitArgs),
    /// Issue, renew or revoke certificates.
    #[command(subcommand)]
    Cert(CertVerb),
    /// Show who this client is, and what it may do.
    Whoami,
    /// Decide about callers that are not users.
    #[command(subcommand)]
    Auth(AuthVerb),
    /// Manage users, their roles and their passwords.
    #[command(subcommand)]
    User(UserVerb),
    /// Manage roles and their rights to keys.
    #[command(subcommand)]
    Role(RoleVerb),
    /// Collect what a bug report needs.
    Debug(DebugArgs),
    /// Manage the clusters this user knows.
    #[command(subcommand)]
    Context(ContextVerb),
    /// Type commands at a prompt, with history and completion.
    Shell,
    /// Print the completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Write the manual pages into a directory.
    Man {
        /// The directory; it is created if it does not exist.
        #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
        dir: PathBuf,
    },
    /// Print the JSON Schema of the output of all commands.
    Schema,
    /// Print the version.
    Version,
}

/// `set`
#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The key.
    #[arg(value_parser = a_key())]
    pub(crate) key: OsString,
    /// The value; `-` reads standard input. Without VALUE, standard input is read too, unless it is
    /// empty, a terminal, or a file that was partly read.
    pub(crate) value: Option<OsString>,
    /// Read the value from a file.
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    pub(crate) file: Option<PathBuf>,
    /// Write only if the key does not exist.
    #[arg(long, conflicts_with_all = ["if_version", "if_value"])]
    pub(crate) if_absent: bool,
    /// Write only if the key has this version.
    #[arg(long, value_name = "N", conflicts_with = "if_value")]
    pub(crate) if_version: Option<u64>,
    /// Write only if the key holds this value.
    #[arg(long, value_name = "VALUE")]
    pub(crate) if_value: Option<OsString>,
    /// Print the previous value too.
    #[arg(long)]
    pub(crate) prev: bool,
    /// An id for this write: repeating the command with the same id within a minute has no further
    /// effect. 1 to 16 bytes of text, or 32 hex digits.
    #[arg(long, value_name = "ID", value_parser = parse_request_id)]
    pub(crate) request_id: Option<u128>,
    /// Delete the key when this lease expires or is revoked; see kvctl lease.
    #[arg(long, value_name = "ID")]
    pub(crate) lease: Option<u64>,
    /// Delete the key after this time, at least a second. A later set, cas or edit replaces or
    /// removes the time; incr keeps it.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "lease")]
    pub(crate) ttl: Option<Duration>,
    /// Write only while the lock with this fencing number is held; see kvctl lock.
    #[arg(long, value_name = "N")]
    pub(crate) fence: Option<u64>,
}

/// `get`
#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// The key; with --prefix the prefix, with --range the first key.
    pub(crate) key: OsString,
    /// Read all keys that begin with KEY.
    #[arg(long, conflicts_with = "range")]
    pub(crate) prefix: bool,
    /// Read all keys from KEY up to, but not including, END.
    #[arg(long, value_name = "END")]
    pub(crate) range: Option<OsString>,
    /// Maximum number of keys.
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// Print only the keys.
    #[arg(long, conflicts_with = "count")]
    pub(crate) keys: bool,
    /// Print only the number of keys.
    #[arg(long)]
    pub(crate) count: bool,
    /// Print versions, revisions and leases (0 for none) too.
    #[arg(long)]
    pub(crate) meta: bool,
    /// If the key is absent, print this value and succeed.
    #[arg(long, value_name = "VALUE", conflicts_with_all = ["prefix", "range"])]
    pub(crate) default: Option<OsString>,
    /// Send the request to this node; with --consistency local, read the node's own state.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
    /// Read the keys as they were at this revision.
    #[arg(long, value_name = "REV")]
    pub(crate) rev: Option<u64>,
    /// Read the keys as they were at this revision or time, such as 10:00 or "2 hours ago".
    #[arg(long, value_name = "WHEN", conflicts_with = "rev")]
    pub(crate) at: Option<Moment>,
}

/// `del`
#[derive(Debug, Args)]
pub(crate) struct DelArgs {
    /// The keys, or the prefixes with --prefix.
    #[arg(required = true, value_parser = a_key())]
    pub(crate) keys: Vec<OsString>,
    /// Delete all keys that begin with KEY; asks for confirmation on a terminal.
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Delete only while the lock with this fencing number is held; see kvctl lock.
    #[arg(long, value_name = "N")]
    pub(crate) fence: Option<u64>,
    /// Delete nothing; print how many keys would be deleted.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// `ls`
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Only keys with this prefix.
    pub(crate) prefix: Option<OsString>,
    /// Maximum number of keys.
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
    /// Draw the keys as a tree, with folders that end with a slash.
    #[arg(long)]
    pub(crate) tree: bool,
    /// Read the keys as they were at this revision or time, such as 10:00 or "2 hours ago".
    #[arg(long, value_name = "WHEN")]
    pub(crate) at: Option<Moment>,
}

/// `cas`
#[derive(Debug, Args)]
pub(crate) struct CasArgs {
    /// The key.
    #[arg(value_parser = a_key())]
    pub(crate) key: OsString,
    /// The value that the key must hold.
    pub(crate) old: OsString,
    /// The new value.
    pub(crate) new: OsString,
}

/// `incr`
#[derive(Debug, Args)]
pub(crate) struct IncrArgs {
    /// The key; an absent key counts as 0.
    #[arg(value_parser = a_key())]
    pub(crate) key: OsString,
    /// The number to add.
    #[arg(default_value_t = 1)]
    pub(crate) by: i64,
    /// An id for this write: repeating the command with the same id within a minute has no further
    /// effect.
    #[arg(long, value_name = "ID", value_parser = parse_request_id)]
    pub(crate) request_id: Option<u128>,
}

/// `health`
#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// Wait up to this long until the check passes.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) wait: Option<Duration>,
    /// Require that every member answers and knows the leader, and that no replacement is pending.
    #[arg(long)]
    pub(crate) require_all: bool,
}

/// `leader`
#[derive(Debug, Args)]
pub(crate) struct LeaderArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<LeaderVerb>,
}

/// The subcommands of `leader`.
#[derive(Debug, Subcommand)]
pub(crate) enum LeaderVerb {
    /// Print the leader.
    Show,
    /// Transfer leadership, and wait for the new leader.
    Transfer {
        /// The new leader; by default the best suited node.
        node: Option<String>,
    },
}

/// The subcommands of `member`.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    #[command(flatten)]
    InCluster(MemberVerb),
    /// Print the bundle of a node that has not joined yet as a token.
    Token(BundleTokenArgs),
}

/// The subcommands of `member` that ask the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum MemberVerb {
    /// Show the members and the quorum.
    List {
        /// Show only the added nodes that have not joined, and when their tokens expire.
        #[arg(long)]
        tokens: bool,
    },
    /// Add nodes as learners, which become voters once they have caught up.
    Add {
        /// Names and addresses of the new nodes.
        #[arg(required = true, value_name = "NODE=ADDR")]
        nodes: Vec<String>,
        #[command(flatten)]
        identity: IdentityArgs,
        #[command(flatten)]
        new: NewNodeArgs,
    },
    /// Promote learners to voters now, or say why that is not possible yet.
    #[command(hide = true)]
    Promote {
        /// The learners.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        /// Change nothing; print what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove members for good, all in one step.
    Remove {
        /// The members.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        /// Repeat the node's name instead of answering a prompt; once for each node.
        #[arg(long, value_name = "NODE")]
        confirm: Vec<String>,
        /// Pass over names that no member has.
        #[arg(long)]
        if_exists: bool,
        /// Change nothing; print what would change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Replace a member by a new node once the new node has caught up.
    #[command(
        after_help = "After a lost disk, the new node may have the name or the address of the member. The member is removed first then, and must not run."
    )]
    Replace {
        /// The member that is removed for good.
        #[arg(value_name = "NODE")]
        old: String,
        /// Name and address of the new node.
        #[arg(value_name = "NODE=ADDR")]
        node: String,
        #[command(flatten)]
        identity: IdentityArgs,
        #[command(flatten)]
        new: NewNodeArgs,
    },
    /// Change the addresses of members.
    Update {
        /// Names and new addresses of the members.
        #[arg(required = true, value_name = "NODE=ADDR")]
        nodes: Vec<String>,
        /// Tell the new addresses only to the node that kvctl connects to, which works without a
        /// quorum.
        #[arg(long, conflicts_with = "dry_run")]
        local: bool,
        /// Change nothing; print what would change.
        #[arg(long)]
        dry_run: bool,
    },
}

/// How nodes that are added get their certificates.
#[derive(Debug, Args)]
pub(crate) struct IdentityArgs {
    /// Write the secret bundle for `kvd join` into this new file, by default NODE.kvd; repeated for
    /// several nodes.
    #[arg(long, value_name = "FILE")]
    pub(crate) bundle: Vec<PathBuf>,
    /// Node id of a certificate that was issued elsewhere, 16 hex digits; repeated for several
    /// nodes.
    #[arg(long, value_name = "ID", conflicts_with = "bundle", value_parser = parse_node_id)]
    pub(crate) id: Vec<u64>,
    /// Print the bundle of one node as a line of text, for a machine to which no file can be
    /// copied. Run `kvd join --token - --start` there, and paste it. A token contains the private
    /// key of its node, also after it has expired: remove the member if it is not used.
    #[arg(long, conflicts_with_all = ["bundle", "id"])]
    pub(crate) token: bool,
    /// Time in which the node must reach the cluster; otherwise it is removed.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h", requires = "token", conflicts_with_all = ["bundle", "id"])]
    pub(crate) ttl: Duration,
    /// Succeed if a new node is a member at its address already, and give it no bundle.
    #[arg(long)]
    pub(crate) if_not_exists: bool,
}

/// Options for nodes that are added.
#[derive(Debug, Args)]
pub(crate) struct NewNodeArgs {
    /// Private key of the cluster's CA; by default ca.key beside the CA certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_key: Option<PathBuf>,
    /// Address of a node's HTTP endpoint; by default the one that the members share, or else
    /// 127.0.0.1:7480. Nodes of one host get different ports.
    #[arg(long, value_name = "NODE=ADDR")]
    pub(crate) http: Vec<String>,
    #[command(flatten)]
    pub(crate) extras: ExtraArgs,
    /// Validity of the certificate, in days.
    #[arg(long, value_name = "N", default_value_t = raft_net::pki::CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Change nothing and write no bundle; print what would change.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Options of new nodes for clients of other kinds than `kvctl`.
#[derive(Debug, Args)]
pub(crate) struct ExtraArgs {
    /// Address on which a node serves the etcd API, such as n1=0.0.0.0:2379; by default the one
    /// that existing members share, if any.
    #[arg(long, value_name = "NODE=ADDR")]
    pub(crate) etcd: Vec<EtcdAddress>,
    /// A further DNS name or IP address for the certificate of a node, or of every node.
    #[arg(long, value_name = "[NODE=]HOST")]
    pub(crate) host: Vec<FurtherHost>,
}

impl ExtraArgs {
    pub(crate) fn to_extras(&self) -> Extras {
        Extras::new(self.etcd.clone(), self.host.clone())
    }
}

/// `init`
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Name of the cluster.
    pub(crate) name: String,
    /// Names and addresses of the nodes.
    #[arg(required = true, value_name = "NODE=ADDR")]
    pub(crate) nodes: Vec<String>,
    /// Directory for the files; by default a new one, named after the cluster.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Address of a node's HTTP endpoint; by default 127.0.0.1:7480, and the next ports for further
    /// nodes of the same host.
    #[arg(long, value_name = "NODE=ADDR")]
    pub(crate) http: Vec<String>,
    /// Serve only probes, status and metrics over plain HTTP without a login; the default if a
    /// node or its --etcd is beyond loopback.
    #[arg(long)]
    pub(crate) close_http: bool,
    #[command(flatten)]
    pub(crate) extras: ExtraArgs,
    /// Validity of the certificates, in days.
    #[arg(long, value_name = "N", default_value_t = raft_net::pki::CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Do not add a context.
    #[arg(long)]
    pub(crate) no_context: bool,
    /// Sign with this private key of an existing CA. --ca has its certificate, and may have those
    /// above it; the nodes trust the highest one.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_key: Option<PathBuf>,
    /// Succeed if the directory has this cluster already.
    #[arg(long)]
    pub(crate) if_not_exists: bool,
}

/// The subcommands of `context`.
#[derive(Debug, Subcommand)]
pub(crate) enum ContextVerb {
    /// List the contexts.
    List,
    /// Set the default context.
    Use {
        /// Its name.
        name: String,
    },
    /// Show a context, by default the default one.
    Show {
        /// Its name.
        name: Option<String>,
    },
    /// Remove a context, but not its certificate files.
    Remove {
        /// Its name.
        name: String,
        /// Succeed if there is no such context.
        #[arg(long)]
        if_exists: bool,
        /// Remove nothing; print what would be removed.
        #[arg(long)]
        dry_run: bool,
    },
    /// Add a cluster with its addresses and certificates.
    Add {
        /// Name of the new context.
        name: String,
        /// Succeed if the context exists with these addresses and files.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Write a context with its certificates and private key to one file, for another machine.
    Export {
        /// Its name.
        name: String,
        /// A new file, by default NAME.kvctl; `-` writes to standard output.
        #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
        file: Option<PathBuf>,
        /// Succeed if the file has this context already.
        #[arg(long)]
        if_not_exists: bool,
    },
    /// Add a cluster from a file that `context export` wrote.
    Import {
        /// The file; `-` reads standard input.
        #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
        file: PathBuf,
        /// Name of the context, instead of the one in the file.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        /// Succeed if the context exists for the same user and cluster.
        #[arg(long)]
        if_not_exists: bool,
    },
}

/// Longest time limit: adding a much longer one to the clock would overflow.
const DURATION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Parses a duration with its unit, or a number of seconds.
fn parse_duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::try_from_secs_f64);
    let duration = match seconds {
        Some(seconds) => seconds.ok(),
        None => kvd_client::text::duration::parse_duration(text).ok(),
    };
    let duration = duration.ok_or("expected a duration like 500ms or 5s")?;
    if duration.is_zero() {
        return Err("must be longer than zero".to_owned());
    }
    Ok(duration.min(DURATION_MAX))
}

fn parse_node_id(text: &str) -> Result<u64, String> {
    let id = u64::from_str_radix(text, 16).ok();
    id.filter(|id| text.len() == 16 && *id != 0)
        .ok_or_else(|| "expected 16 hex digits".to_owned())
}

/// Parses 32 hex digits (also as a UUID) as a number, and a shorter text as its bytes; both are 128
/// bits.
fn parse_request_id(text: &str) -> Result<u128, String> {
    let digits: String = text.chars().filter(|c| *c != '-').collect();
    if digits.len() == 32
        && let Ok(id) = u128::from_str_radix(&digits, 16)
    {
        return Ok(id);
    }
    if text.is_empty() || text.len() > 16 {
        return Err("expected 1 to 16 bytes of text, or 32 hex digits".to_owned());
    }
    let mut bytes = [0; 16];
    bytes[..text.len()].copy_from_slice(text.as_bytes());
    Ok(u128::from_le_bytes(bytes))
}

/// Refuses an empty key before anything is sent: a key has at least one byte.
fn a_key() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new().try_map(|key| {
        if key.is_empty() {
            Err("a key has at least one byte")
        } else {
            Ok(key)
        }
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_tree_is_consistent() {
        Cli::command().debug_assert();
        help::command().debug_assert();
    }

    #[test]
    fn unknown_formats_and_verbs_are_usage_errors() {
        for arguments in [
            ["kvctl", "-oyaml", "status"],
            ["kvctl", "-ojson", "frobnicate"],
        ] {
            assert_eq!(Cli::try_parse_from(arguments).unwrap_err().exit_code(), 2);
        }
    }

    #[test]
    fn a_request_id_is_text_or_hex_digits() {
        assert_eq!(parse_request_id("job-17"), parse_request_id("job-17"));
        assert_ne!(parse_request_id("job-17"), parse_request_id("job-18"));
        assert_eq!(
            parse_request_id("000000000000000000000000000000ff"),
            Ok(255)
        );
        assert!(parse_request_id("").is_err());
        assert!(parse_request_id("more than sixteen bytes").is_err());
    }
}
