//! Arguments of the jobs of the Helm chart. A chart may run with the image of a later release.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Subcommand};

/// `chart`
#[derive(Debug, Subcommand)]
pub(crate) enum ChartVerb {
    /// Refuse a revision that would harm the cluster, and make what must outlive all revisions.
    Prepare(PrepareArgs),
    /// Give each client a Secret with a certificate, and renew those that are due.
    Clients {
        /// Name of the stateful set.
        name: String,
        /// The clients, and the names of their Secrets.
        #[arg(value_name = "CLIENT=SECRET")]
        clients: Vec<String>,
        /// A client to revoke, unless it is revoked.
        #[arg(long, value_name = "CLIENT")]
        revoke: Vec<String>,
    },
    /// Save a backup, and remove the oldest ones of this cluster.
    Backup {
        /// Directory of the backups.
        dir: PathBuf,
        /// Number of backups to keep.
        #[arg(long, value_name = "N")]
        keep: NonZeroUsize,
    },
    /// Check the backup of a restore; if it is unusable, list the files beside it.
    Inspect {
        /// The backup.
        file: PathBuf,
    },
}

/// `chart prepare`: what the revision has.
#[derive(Debug, Args)]
pub(crate) struct PrepareArgs {
    /// Name of the stateful set.
    pub(crate) name: String,
    /// Labels that the stateful set has under any name.
    #[arg(long, value_name = "LABELS")]
    pub(crate) selector: String,
    /// Number of pods.
    #[arg(long, value_name = "N")]
    pub(crate) replicas: u64,
    /// Memory limit of a pod.
    #[arg(long, value_name = "QUANTITY")]
    pub(crate) memory: String,
    /// The Secret that the pods mount.
    #[arg(long, value_name = "NAME")]
    pub(crate) secret: String,
    /// Make that Secret for a new cluster, unless it exists.
    #[arg(long)]
    pub(crate) make_secret: bool,
    /// A volume claim to make, unless it exists.
    #[arg(long, value_name = "JSON", value_parser = str::parse::<serde_json::Value>)]
    pub(crate) make_claim: Option<serde_json::Value>,
    /// A volume claim that must exist.
    #[arg(long, value_name = "NAME")]
    pub(crate) need_claim: Option<String>,
    /// The CronJob that has the present clients among its arguments.
    #[arg(long, value_name = "NAME")]
    pub(crate) clients_job: Option<String>,
    /// A client that stays, or is new.
    #[arg(long, value_name = "CLIENT")]
    pub(crate) client: Vec<String>,
    /// A client that may be dropped, and is revoked then.
    #[arg(long, value_name = "CLIENT")]
    pub(crate) revoke: Vec<String>,
}
