//! Options of the commands for past revisions, watches, leases, locks and transactions.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{Args, Subcommand};

use super::{parse_duration, parse_request_id};

/// `watch`
#[derive(Debug, Args)]
#[command(
    after_help = "A command gets the new value on its standard input, and KVD_EVENT (put or delete), KVD_KEY and KVD_REVISION in its environment. With --batch it gets all keys as JSON, as get -o json prints them, and KVD_REVISION; a failed run is repeated.\n\nAfter a lost connection the watch continues on another node, without a gap or a repetition."
)]
pub(crate) struct WatchArgs {
    /// The key; with --prefix the prefix, with --range the first key.
    pub(crate) key: OsString,
    /// A command to run for each change.
    pub(crate) command: Vec<OsString>,
    /// Watch all keys that begin with KEY.
    #[arg(long, conflicts_with = "range")]
    pub(crate) prefix: bool,
    /// Watch all keys from KEY up to, but not including, END.
    #[arg(long, value_name = "END")]
    pub(crate) range: Option<OsString>,
    /// Begin with the changes of this revision.
    #[arg(long, value_name = "REV", conflicts_with = "initial")]
    pub(crate) rev: Option<u64>,
    /// Begin with the present values.
    #[arg(long)]
    pub(crate) initial: bool,
    /// Print the previous values too.
    #[arg(long)]
    pub(crate) prev: bool,
    /// Print the time and the author of each change too.
    #[arg(long)]
    pub(crate) authors: bool,
    /// Run the command at the start, and then once for all that has changed meanwhile.
    #[arg(long, requires = "command", conflicts_with_all = ["rev", "prev", "authors"])]
    pub(crate) batch: bool,
    /// With --batch, wait until nothing has changed for this time, but at most ten times as long.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "250ms", requires = "batch")]
    pub(crate) settle: Duration,
    /// End after this many changes; with --batch, after this many successful runs.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
}

/// `compact`
#[derive(Debug, Args)]
#[command(
    after_help = "On a terminal it asks first. A limit that is not given stays as it is. A new cluster keeps seven days, and at most a quarter of the size of the live data but at least 64 MiB. With the etcd API it keeps 512 MiB, of any age."
)]
pub(crate) struct CompactArgs {
    /// Drop everything before this revision; by default all past revisions.
    #[arg(conflicts_with_all = ["max_age", "max_bytes"])]
    pub(crate) revision: Option<u64>,
    /// Keep past revisions for this time from now on, instead of dropping them.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) max_age: Option<Duration>,
    /// Keep at most this many bytes of past revisions from now on, instead of dropping them.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) max_bytes: Option<u64>,
    /// Change nothing; print what would be dropped.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

fn parse_size(text: &str) -> Result<u64, String> {
    match kvd_client::text::size::parse_bytes(text) {
        Ok(0) => Err("must be more than zero".to_owned()),
        parsed => parsed.map_err(|why| format!("it {why}")),
    }
}

/// The subcommands of `lease`.
#[derive(Debug, Subcommand)]
pub(crate) enum LeaseVerb {
    /// Create a lease and print its id.
    Grant {
        /// Time after which the lease expires, unless it is renewed.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "60s")]
        ttl: Duration,
    },
    /// Renew a lease until this command is stopped.
    KeepAlive {
        /// The id of the lease.
        id: u64,
        /// Renew it once.
        #[arg(long)]
        once: bool,
    },
    /// Revoke a lease and delete its keys.
    Revoke {
        /// The id of the lease.
        #[arg(required_unless_present = "without_keys")]
        id: Option<u64>,
        /// Revoke all leases that have no keys, also those that a client still renews.
        #[arg(long, conflicts_with = "id")]
        without_keys: bool,
        /// Succeed if there is no such lease.
        #[arg(long, conflicts_with = "without_keys")]
        if_exists: bool,
        /// Change nothing; print how many keys would be deleted, or leases revoked.
        #[arg(long)]
        dry_run: bool,
    },
    /// List the leases.
    List,
    /// Show a lease.
    Show {
        /// The id of the lease.
        id: u64,
    },
}

/// `lock`
#[derive(Debug, Args)]
#[command(
    after_help = "The command gets the fencing number of the lock in KVD_LOCK_FENCE. A write with --fence $KVD_LOCK_FENCE has no effect once the lock is lost.\n\nExit code: that of COMMAND; 4 if the lock was not free within --timeout, or with --no-wait; 5 if it was lost while COMMAND ran."
)]
pub(crate) struct LockArgs {
    /// The name of the lock.
    #[arg(value_parser = a_name())]
    pub(crate) name: String,
    /// The command to run while the lock is held.
    #[arg(required = true)]
    pub(crate) command: Vec<OsString>,
    /// If this machine disappears, the lock is free again after this time.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Time between TERM and KILL when the command is stopped; by default a third of --ttl.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) grace: Option<Duration>,
    /// Do not wait if the lock is held. Otherwise only --timeout limits the waiting.
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// Leave the lock taken for this time from the start, even if the command ends earlier or this
    /// machine disappears. It implies --no-wait.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) at_least: Option<Duration>,
}

/// `register`
#[derive(Debug, Args)]
#[command(
    after_help = "The key is removed when the command ends or kvctl is stopped, and put back if it was lost. While another owner has it, kvctl waits for it. Neither that nor an outage of the cluster stops the command. HUP, USR1 and USR2 are passed on to it.\n\nExit code: that of COMMAND."
)]
pub(crate) struct RegisterArgs {
    /// The key.
    #[arg(value_parser = super::a_key())]
    pub(crate) key: OsString,
    /// Its value, such as the address of a service.
    pub(crate) value: OsString,
    /// The command to run.
    #[arg(required = true)]
    pub(crate) command: Vec<OsString>,
    /// If this machine disappears, the key is removed after this time.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Time between TERM and KILL when the command is stopped.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "90s")]
    pub(crate) grace: Duration,
}

/// `elect`
#[derive(Debug, Args)]
pub(crate) struct ElectArgs {
    /// The name of the election.
    #[arg(value_parser = a_name())]
    pub(crate) name: String,
    /// A text that others can read while this client leads, such as its address.
    #[arg(default_value = "")]
    pub(crate) value: OsString,
    /// If this machine disappears, another client can lead after this time.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Print who leads, and take no part.
    #[arg(long, conflicts_with = "value")]
    pub(crate) show: bool,
}

/// `txn`
#[derive(Debug, Args)]
#[command(after_help = super::coordination::TXN_HELP)]
pub(crate) struct TxnArgs {
    /// The file; `-` or nothing reads standard input.
    #[arg(value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) file: Option<PathBuf>,
    /// Run each line as a transaction of its own, as `kvd wal dump -o txn` prints them.
    #[arg(long, conflicts_with_all = ["explain", "request_id"])]
    pub(crate) each: bool,
    /// Run nothing; print how the transaction was understood.
    #[arg(long)]
    pub(crate) explain: bool,
    /// An id for this transaction: repeating the command with the same id within a minute has no
    /// further effect. It prints the first result, unless the cluster has dropped a large one.
    #[arg(long, value_name = "ID", value_parser = parse_request_id)]
    pub(crate) request_id: Option<u128>,
}

/// The text form of a transaction.
pub(crate) const TXN_HELP: &str = r#"One condition or step a line; # begins a comment, and a ; between spaces ends a line too. The steps run if all conditions hold, those after else if one does not. All changes are made together, or none.

  if value KEY = VALUE        also != < >; all are false if KEY is absent
  if version KEY = N          also created, modified, lease; 0 if KEY is absent
  if exists KEY               if absent KEY
  if held FENCE               the lock with this fencing number is still held
  put KEY VALUE [LEASE]       set is the same
  incr KEY [BY]
  del KEY                     del KEY*           all keys with this prefix
  get KEY                     get KEY*
  del-range START END         the keys from START up to, but without, END
  get-range START END
  del-all                     deletes all keys; del * is refused
  else

A word stands in quotes if it has spaces, begins with # or ends with ;. In double quotes \n \t \" \\ \xNN are escapes, in single quotes nothing is. "KEY*" is one key, and "two words"* is a prefix.

This file sells an item if it is free, and otherwise prints its state:

  if value stock/1 = free
  put stock/1 sold
  else
  get stock/1"#;

fn a_name() -> impl clap::builder::TypedValueParser<Value = String> {
    clap::builder::NonEmptyStringValueParser::new()
}
