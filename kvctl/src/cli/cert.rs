//! The command line of `cert`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use kvd_client::bootstrap::FurtherHost;

use super::LevelArgs;

/// The subcommands of `cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum CertVerb {
    /// Make a certificate for a person or a program.
    Issue(IssueArgs),
    /// List the certificates of the CA, of the nodes and of clients, and who is revoked.
    List,
    /// Show the certificates in files.
    Inspect {
        /// The files, PEM or DER.
        #[arg(required = true, value_name = "FILE", value_parser = OsStringValueParser::new().map(PathBuf::from))]
        files: Vec<PathBuf>,
    },
    /// Let all nodes refuse a person or a program, and close their connections.
    Revoke(RevokeArgs),
    /// Free a revoked name for new certificates, or undo the revocation of a serial number.
    Allow(AllowArgs),
    /// Renew the certificates of all nodes and of this user with the key of the CA.
    Renew(RenewArgs),
    /// Stop trusting a CA that was replaced.
    Retire(RetireArgs),
}

/// `cert issue`
#[derive(Debug, Args)]
#[command(
    after_help = "Writes NAME.pem and NAME.key. With KVD_CLUSTER_SECRET_FILE, the shared secret signs, and NAME.pem has the CA too. A client that is no user may read and write all keys until kvctl auth enable; --prefix and --role make it a user. --prefix and --role need a running cluster, and add to the rights of all certificates with this name."
)]
pub(crate) struct IssueArgs {
    /// Name of the person or program.
    pub(crate) name: String,
    /// The certificate may also administer the cluster.
    #[arg(long, conflicts_with_all = ["prefixes", "roles", "read", "write"])]
    pub(crate) admin: bool,
    /// Let it use the keys with this prefix, by a role of its own; repeated for several prefixes.
    #[arg(long = "prefix", value_name = "PREFIX")]
    pub(crate) prefixes: Vec<OsString>,
    #[command(flatten)]
    pub(crate) level: LevelArgs,
    /// Give it this role, which must exist; repeated for several roles.
    #[arg(long = "role", value_name = "ROLE")]
    pub(crate) roles: Vec<String>,
    /// Validity of the certificate, in days.
    #[arg(long, value_name = "N", default_value_t = raft_net::pki::CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Private key of the cluster's CA; by default ca.key beside the CA certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_key: Option<PathBuf>,
    /// Directory for the files; by default the current one.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Write no file; print the certificate, the CA and the key as one PEM text.
    #[arg(long, conflicts_with_all = ["dir", "if_not_exists"])]
    pub(crate) stdout: bool,
    /// Succeed if the files have such a certificate, and leave it and its rights as they are.
    #[arg(long)]
    pub(crate) if_not_exists: bool,
}

/// `cert revoke`
#[derive(Debug, Args)]
#[command(
    after_help = "A name refuses all certificates with this name, a serial number those for one key. The command ends with code 1 if it may not know the key; a client of your own CA needs --file. The revocation is replicated, so it also holds on nodes that are away or join later. Without a quorum it goes into the deny file of each node that answers."
)]
pub(crate) struct RevokeArgs {
    /// Name of the person or program, or the serial number of a certificate.
    #[arg(value_name = "NAME|SERIAL")]
    pub(crate) who: String,
    /// Also revoke the key of this certificate. Clients of another CA need it. Without it, NAME.pem
    /// and NAME.crt are read, here and beside the CA certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Succeed although no key is known, or a node serves callers without a certificate.
    #[arg(long)]
    pub(crate) force: bool,
    /// Change nothing; print which nodes would refuse it.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// `cert allow`
#[derive(Debug, Args)]
#[command(
    after_help = "Takes the entry from the replicated list, and from the deny file of each node. kvctl cert list shows the entries."
)]
pub(crate) struct AllowArgs {
    /// The name or the serial number that was revoked.
    #[arg(value_name = "NAME|SERIAL")]
    pub(crate) who: String,
    /// A certificate of the name with a new key. It counts even if its CA has dated it before the
    /// revocation.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Change nothing; print which nodes would allow it.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// `cert renew`
#[derive(Debug, Args)]
#[command(
    after_help = "Each node gets the hosts of its addresses, and Ed25519 keys of the nodes and of this user become P-256 keys. No private key is sent. The nodes use their new certificates at once, without a restart."
)]
pub(crate) struct RenewArgs {
    /// Validity of the new certificates, in days; by default the same as that of the present ones.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: Option<u32>,
    /// Private key of the cluster's CA; by default ca.key beside the CA certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_key: Option<PathBuf>,
    /// Replace the CA by one with a new key, valid for ten years; both are trusted until `cert
    /// retire`.
    #[arg(long, conflicts_with = "file")]
    pub(crate) authority: bool,
    /// Keep the key of the CA and renew only its certificate; there is nothing to retire then.
    #[arg(long, requires = "authority")]
    pub(crate) same_key: bool,
    /// Renew only the certificate in this file, which needs no running node; repeated for several
    /// files.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Vec<PathBuf>,
    /// Give each node a new P-256 key; with --file, each NAME.pem one that replaces NAME.key. The old key
    /// of a client is revoked.
    #[arg(long)]
    pub(crate) new_key: bool,
    /// Renew only this node, and this user; repeated for several nodes.
    #[arg(long, value_name = "NODE", conflicts_with_all = ["file", "authority"])]
    pub(crate) node: Vec<String>,
    /// A further DNS name or IP address for the certificate of a node, or of every node.
    #[arg(long, value_name = "[NODE=]HOST")]
    pub(crate) host: Vec<FurtherHost>,
}

/// `cert retire`
#[derive(Debug, Args)]
#[command(
    after_help = "Ends the replacement that cert renew --authority began. Each node gets a new \
        key, and trusts only the new CA. Clients that lack the new ca.pem or a certificate of the \
        new CA are shut out. The command names each valid certificate of the old CA whose client \
        has not connected with a renewed one, and refuses while there is any."
)]
pub(crate) struct RetireArgs {
    /// Private keys of both CAs; by default ca.key beside the CA certificate.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_key: Option<PathBuf>,
    /// Leave the nodes their keys. Whoever has the bundle of a node keeps its key then.
    #[arg(long)]
    pub(crate) keep_keys: bool,
    /// Go on although valid certificates of the old CA lose access.
    #[arg(long)]
    pub(crate) force: bool,
    /// Succeed if there is no CA to retire.
    #[arg(long)]
    pub(crate) if_exists: bool,
    /// Change nothing; print which CA would be retired on which nodes.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
