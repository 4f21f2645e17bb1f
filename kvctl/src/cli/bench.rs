//! Options of `kvctl bench`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use kvd_api::limits::CommandLimits;
use kvd_client::text::size::{format_bytes, parse_bytes};

use super::{EtcdAccessArgs, parse_duration};

/// `bench`
#[derive(Debug, Args)]
#[command(after_help = "\
A run writes only below PREFIX and a random name, and removes its keys at the
end, also after Ctrl-C. The exit code is 1 if a request failed.

Without --rate a client waits for an answer before it sends again. That finds
the highest rate, but a stall delays only the requests in flight. With --rate
a request counts from the time at which it was due, as a user would see it.")]
#[command(mut_group("EtcdAccessArgs", |group| group.requires("etcd")))]
pub(crate) struct BenchArgs {
    /// The requests to send.
    #[arg(long, value_enum, default_value_t = Mix::Put)]
    pub(crate) mix: Mix,
    /// Requests in flight at most.
    #[arg(long, default_value_t = 64, value_parser = value_parser!(u32).range(1..=100_000), value_name = "N")]
    pub(crate) clients: u32,
    /// Connections that the clients share; by default one for each, up to 16.
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000), value_name = "N")]
    pub(crate) connections: Option<u32>,
    /// Requests per second; by default as many as are answered.
    #[arg(long, value_parser = value_parser!(u32).range(1..=100_000_000), value_name = "N")]
    pub(crate) rate: Option<u32>,
    /// How long a round lasts.
    #[arg(long, default_value = "5s", value_parser = parse_duration, value_name = "DURATION")]
    pub(crate) duration: Duration,
    /// How many rounds; by default 1, or 5 with --etcd.
    #[arg(long, value_parser = value_parser!(u32).range(1..=100), value_name = "N")]
    pub(crate) rounds: Option<u32>,
    /// Draw the rate and the percentiles into this file.
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,

    /// How many different keys.
    #[arg(long, help_heading = "Keys", default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=1_000_000_000_000), value_name = "N")]
    pub(crate) keys: u64,
    /// Size of a key; by default as short as possible.
    #[arg(long, help_heading = "Keys", value_parser = key_size, value_name = "SIZE")]
    pub(crate) key_bytes: Option<usize>,
    /// Size of a value: 256, 4KiB, 1MB.
    #[arg(long, help_heading = "Keys", default_value = "256", value_parser = value_size, value_name = "SIZE")]
    pub(crate) value_bytes: usize,
    /// What the keys begin with.
    #[arg(long, help_heading = "Keys", default_value = "kvctl-bench/")]
    pub(crate) prefix: OsString,
    /// Write all keys before the first round; a mix with gets always does.
    #[arg(long, help_heading = "Keys")]
    pub(crate) fill: bool,
    /// Do not remove the keys at the end.
    #[arg(long, help_heading = "Keys")]
    pub(crate) keep: bool,

    /// Put the same load on this etcd, in alternating rounds. Without --etcd-ca, https://HOST:PORT
    /// uses the certificates of the cluster.
    #[arg(long, help_heading = ETCD, value_delimiter = ',', value_name = "ADDR,...")]
    pub(crate) etcd: Vec<String>,
    /// Reach the cluster through its own etcd API, at these URLs.
    #[arg(long, help_heading = ETCD, value_delimiter = ',', value_name = "URL,...")]
    pub(crate) etcd_api: Vec<String>,
    #[command(flatten, next_help_heading = ETCD)]
    pub(crate) etcd_access: EtcdAccessArgs,
}

const ETCD: &str = "Comparing with etcd";

/// The requests of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mix {
    /// Only writes.
    Put,
    /// Only reads.
    Get,
    /// As many reads as writes.
    Mixed,
}

fn key_size(text: &str) -> Result<usize, String> {
    size_up_to(text, CommandLimits::CEILING.key_bytes)
}

fn value_size(text: &str) -> Result<usize, String> {
    size_up_to(text, CommandLimits::CEILING.value_bytes)
}

fn size_up_to(text: &str, max: usize) -> Result<usize, String> {
    let size = parse_bytes(text).map_err(|why| format!("it {why}"))?;
    let size = usize::try_from(size).ok().filter(|size| *size <= max);
    size.ok_or_else(|| format!("no cluster takes more than {}", format_bytes(max as u64)))
}
