//! What the commands for certificates and contexts print.

use std::collections::BTreeMap;

use kvd_client::contexts::Context;
use schemars::JsonSchema;
use serde::Serialize;

use super::rights::ClientRights;

/// A new certificate.
#[derive(Serialize, JsonSchema)]
pub(crate) struct CertificateIssued {
    /// Always true.
    pub(crate) ok: bool,
    /// The name of its owner.
    pub(crate) name: String,
    /// The owner is an administrator.
    pub(crate) admin: bool,
    /// Its serial number.
    pub(crate) serial: String,
    /// When it expires, as RFC 3339 in UTC.
    pub(crate) expires: String,
    /// The path of the certificate.
    pub(crate) certificate: String,
    /// The path of its private key.
    pub(crate) key: String,
    /// The path of the certificates of the CA.
    pub(crate) ca: String,
    /// What its owner may do; null if the cluster could not be told of the certificate.
    pub(crate) rights: Option<ClientRights>,
}

/// Certificates.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Certificates {
    /// Those of the files first, then those of the nodes.
    pub(crate) certificates: Vec<Certificate>,
    /// The CAs that the nodes trust; null for `cert inspect`.
    pub(crate) trust: Option<super::trust::TrustReport>,
    /// The certificates of clients that were issued or seen. Only `cert list` shows them, to
    /// administrators.
    pub(crate) clients: Vec<ClientCertificate>,
    /// The revocations, shown likewise.
    pub(crate) revoked: Vec<RevokedClient>,
}

/// A certificate. If there is an `error`, all other fields but `where` are null.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Certificate {
    /// The file, or the node that uses it.
    #[serde(rename = "where")]
    pub(crate) place: String,
    /// The name of its owner.
    pub(crate) name: Option<String>,
    /// `authority`, `node`, `admin`, `client` or `other`.
    pub(crate) role: Option<&'static str>,
    /// The identity in it; null if it has none.
    pub(crate) identity: Option<String>,
    /// The common name of its CA.
    pub(crate) issuer: Option<String>,
    /// Its serial number.
    pub(crate) serial: Option<String>,
    /// When it begins to be valid, as RFC 3339 in UTC.
    pub(crate) valid_from: Option<String>,
    /// When it expires, as RFC 3339 in UTC.
    pub(crate) expires: Option<String>,
    /// The DNS names and IP addresses under which other programs accept it.
    pub(crate) hosts: Vec<String>,
    /// Why it could not be read.
    pub(crate) error: Option<String>,
}

/// The certificate of a client. Times are RFC 3339 in UTC.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct ClientCertificate {
    /// The name of its owner.
    pub(crate) name: String,
    /// `admin` or `client`.
    pub(crate) role: &'static str,
    /// Its serial number.
    pub(crate) serial: String,
    /// When it expires; null if only an older node has seen it.
    pub(crate) expires: Option<String>,
    /// It has less than 30 days left.
    pub(crate) ends_soon: bool,
    /// The administrator who issued it; null if it was only seen.
    pub(crate) issued_by: Option<String>,
    /// When it was issued; null if that is unknown.
    pub(crate) issued_at: Option<String>,
    /// When it last had a connection; null if no node that answers has seen it since its start.
    pub(crate) last_seen: Option<String>,
    /// It is revoked, at least on one node.
    pub(crate) revoked: bool,
}

/// A name or a serial number that is revoked.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct RevokedClient {
    /// The name or the serial number.
    pub(crate) who: String,
    /// It is in the replicated table, and so holds on every node.
    pub(crate) replicated: bool,
    /// The administrator who put it into the table.
    pub(crate) by: Option<String>,
    /// When that was, as RFC 3339 in UTC.
    pub(crate) at: Option<String>,
    /// The nodes whose file `deny` has it.
    pub(crate) files: Vec<String>,
}

/// Certificates were renewed. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Renewals {
    /// The result for each certificate.
    pub(crate) certificates: Vec<Renewal>,
}

/// The result for one certificate.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Renewal {
    /// The node that uses it; null for a file.
    pub(crate) node: Option<String>,
    /// The path of its file; null for a node.
    pub(crate) file: Option<String>,
    /// It was renewed.
    pub(crate) renewed: bool,
    /// When the new one expires, as RFC 3339 in UTC.
    pub(crate) expires: Option<String>,
    /// Its private key was replaced by a new P-256 key.
    pub(crate) new_key: bool,
    /// The DNS names and IP addresses that it has gained.
    pub(crate) added_hosts: Vec<String>,
    /// Those that it has lost, because another member runs there.
    pub(crate) removed_hosts: Vec<String>,
    /// Why it was not renewed.
    pub(crate) error: Option<String>,
}

/// The nodes refuse the certificates of replaced CAs.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AuthoritiesRetired {
    /// Always true.
    pub(crate) ok: bool,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The names of these CAs.
    pub(crate) retired: Vec<String>,
    /// The names of the nodes.
    pub(crate) nodes: Vec<String>,
}

/// A client was revoked. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Revocation {
    /// The name or serial number that was given.
    pub(crate) revoked: String,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// Such a client has connected since the nodes started; null if no node can tell.
    pub(crate) seen: Option<bool>,
    /// It is in the replicated table, so a node that was not told learns it when it catches up.
    pub(crate) replicated: bool,
    /// The entries of the `deny` files that were put into the table too.
    pub(crate) copied: Vec<String>,
    /// Why the client may still get in; null if nothing but the nodes below suggests that.
    pub(crate) incomplete: Option<String>,
    /// The result on each node.
    pub(crate) nodes: Vec<NodeRevocation>,
}

/// The result of a revocation on one node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeRevocation {
    /// The name of the node.
    pub(crate) name: String,
    /// The node refuses the client.
    pub(crate) ok: bool,
    /// Why the node was not told.
    pub(crate) error: Option<String>,
}

/// A revocation was undone. It is printed with exit code 1 too.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Allowance {
    /// The name or serial number that was given.
    pub(crate) allowed: String,
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The replicated table had it.
    pub(crate) in_table: bool,
    /// Why the table could not be read, and stays as it was.
    pub(crate) table_error: Option<String>,
    /// Other entries of the table that refuse a certificate of the same client.
    pub(crate) still_revoked: Vec<String>,
    /// The certificate with this serial number stays refused for its name or its key.
    pub(crate) still_refused: bool,
    /// The result on each node.
    pub(crate) nodes: Vec<NodeAllowance>,
}

/// The result of `cert allow` on one node.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodeAllowance {
    /// The name of the node.
    pub(crate) name: String,
    /// The node was told.
    pub(crate) ok: bool,
    /// An entry was taken from its file `deny`.
    pub(crate) in_file: bool,
    /// Why the node was not told.
    pub(crate) error: Option<String>,
}

/// The contexts of this user.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextList {
    /// The name of the default context, if there is one.
    pub(crate) default: Option<String>,
    /// The contexts by name.
    pub(crate) contexts: BTreeMap<String, ContextFacts>,
}

/// One context.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextShown {
    /// Its name.
    pub(crate) name: String,
    /// Its content.
    pub(crate) context: ContextFacts,
}

/// How to reach one cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextFacts {
    #[serde(flatten)]
    pub(crate) context: Context,
    /// The addresses of the members, as `kvctl` learned them from the cluster.
    pub(crate) members: Vec<String>,
}

/// A context was made the default, or removed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextChanged {
    /// Always true.
    pub(crate) ok: bool,
    /// Its name.
    pub(crate) context: String,
}

/// What `--dry-run` found.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WouldRemoveContext {
    /// Nothing was changed, because of `--dry-run`.
    pub(crate) dry_run: bool,
    /// The name of the context that would be removed.
    pub(crate) context: String,
}

/// A new context.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextAdded {
    /// Always true.
    pub(crate) ok: bool,
    /// Its name.
    pub(crate) context: String,
    /// It is the default context.
    pub(crate) default: bool,
    /// The identity in its certificate.
    pub(crate) identity: String,
}

/// A context was written to a file.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ContextExported {
    /// Always true.
    pub(crate) ok: bool,
    /// Its name.
    pub(crate) context: String,
    /// The path of the file, which holds a secret key.
    pub(crate) file: String,
}
