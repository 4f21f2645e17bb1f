//! `kvctl cert renew`: signs new certificates for the existing keys and names, and installs them on
//! the nodes.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_client::client::{CertificateFiles, Client, NodeError, NodeReport};
use kvd_client::durable_file;
use raft_net::pki::{
    Authority, Validity, plain_key, read_certificate, replace_certificate, replace_key,
};
use raft_net::{CertificateDer, Identity};
use serde_json::Value;

use super::{load_authorities, replace, shown};
use crate::cli::{Global, RenewArgs};
use crate::command::Answer;
use crate::command::admin::authorities::Authorities;
use crate::command::nodes::check_answered;
use crate::connect::{Session, certificate_files};
use crate::document::Document as _;
use crate::document::access::{Renewal, Renewals};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{View, record};

pub(super) async fn run(
    args: &RenewArgs,
    global: &Global,
    session: impl FnOnce() -> Result<Session, Fault>,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    let authorities = load_authorities(&files, args.ca_key.as_deref())?;
    if !args.file.is_empty() {
        let signer = Signer::new(&authorities, args.days);
        let renewed = args.file.iter().map(|file| signer.renew_file(file));
        return Ok(answer(renewed.collect()));
    }
    renew_all(authorities, args, &files, session).await
}

/// Renews the user's own certificate first: it may have expired, and the connections to the nodes
/// need it.
async fn renew_all(
    mut authorities: Authorities,
    args: &RenewArgs,
    files: &CertificateFiles,
    session: impl FnOnce() -> Result<Session, Fault>,
) -> Result<Answer, Fault> {
    let mut all = Vec::new();
    let mut renewed_ca = None;
    if args.same_key {
        renewed_ca = Some(authorities.renew_certificate()?);
        all.push(Renewed::authority(&authorities)?);
    }
    all.push(Signer::new(&authorities, args.days).renew_file(&files.cert));
    rewrite_key(&files.key)?;
    let session = session()?;
    let client = session.client();
    let cluster_status = client.cluster_status().await;
    check_answered(&cluster_status, session.options.timeout).map_err(|fault| {
        let done = all.iter().map(Renewed::sentence);
        done.fold(fault, Fault::with_known)
    })?;
    if args.authority && !args.same_key {
        replace::introduce(&mut authorities, &client, &cluster_status).await?;
        let own = Signer::new(&authorities, args.days).renew_file(&files.cert);
        all = vec![Renewed::authority(&authorities)?, own];
    }
    if !authorities.replaced().is_empty() {
        session.printer.note(replace::next_steps(&authorities));
    }
    let signer = Signer {
        renewed_ca,
        ..Signer::new(&authorities, args.days)
    };
    for node in &cluster_status.nodes {
        all.push(signer.renew_node(&client, node).await);
    }
    client.close().await;
    if cluster_status.nodes.iter().any(|node| node.status.is_err()) {
        session.printer.note(
            "Run the command again when all nodes can be reached. For a node that can never be reached from here: copy its node.pem here, \
             kvctl cert renew --file node.pem, and copy it back; the node loads it by itself.",
        );
    }
    Ok(answer(all))
}

fn answer(all: Vec<Renewed>) -> Answer {
    let is_whole = all.iter().all(|it| it.ends.is_ok());
    Answer {
        view: Some(Box::new(Report(all))),
        code: match is_whole {
            true => ExitCode::Done,
            false => ExitCode::No,
        },
    }
}

/// Signs certificates with the key of the cluster's CA.
pub(super) struct Signer<'a> {
    /// The candidates for the certificate of a node, the old one first. Never empty.
    for_nodes: &'a [Authority],
    for_clients: &'a Authority,
    days: Option<u32>,
    /// The CA certificate was renewed, so the nodes need this new `ca.pem` too.
    renewed_ca: Option<String>,
}

impl Signer<'_> {
    fn new(authorities: &Authorities, days: Option<u32>) -> Signer<'_> {
        Signer {
            for_nodes: authorities.all(),
            days,
            ..Signer::of(authorities.newest())
        }
    }

    /// Signs everything with one authority.
    pub(super) fn of(authority: &Authority) -> Signer<'_> {
        Signer {
            for_nodes: std::slice::from_ref(authority),
            for_clients: authority,
            days: None,
            renewed_ca: None,
        }
    }

    /// A node stays with the authority of its certificate. After an interrupted `retire` that may be
    /// the new one, and its peers may have dropped the old one.
    fn for_node(&self, certificate: &CertificateDer<'_>) -> &Authority {
        let mut all = self.for_nodes.iter();
        let issuer = all.find(|authority| authority.is_issuer_of(certificate));
        issuer.unwrap_or(&self.for_nodes[0])
    }

    /// Signs a new certificate for the same owner and key; returns it as PEM with its expiry time.
    fn renew(&self, certificate: &CertificateDer<'_>) -> Result<(String, SystemTime), String> {
        let present = Validity::of(certificate).map_err(|error| error.to_string())?;
        let validity = self.days.map_or_else(|| present.again(), Validity::days);
        if validity.not_after < present.not_after {
            let ends = shown(present.not_after);
            return Err(format!("it is valid until {ends}, which is later"));
        }
        let sign = || {
            let authority = match Identity::from_certificate(certificate)? {
                Identity::Node { .. } => self.for_node(certificate),
                Identity::Client { .. } | Identity::Admin { .. } => self.for_clients,
            };
            authority.renew(certificate, validity)
        };
        let renewed = sign().map_err(|error| error.to_string())?;
        Ok((renewed, validity.not_after))
    }

    /// Renews the certificate in a file, in place.
    pub(super) fn renew_file(&self, file: &Path) -> Renewed {
        let renew = || -> Result<SystemTime, String> {
            let failed = |error: std::io::Error| error.to_string();
            let text = fs::read_to_string(file).map_err(failed)?;
            let present = read_certificate(&text).map_err(|error| error.to_string())?;
            let (renewed, ends) = self.renew(&present)?;
            let text = replace_certificate(&text, &renewed).unwrap_or(renewed);
            durable_file::update(file, text.as_bytes(), 0o644).map_err(failed)?;
            Ok(ends)
        };
        Renewed {
            what: Owner::File(file.to_owned()),
            ends: renew(),
        }
    }

    /// Renews the certificate that a node uses.
    pub(super) async fn renew_node(&self, client: &Client, node: &NodeReport) -> Renewed {
        let ends = match &node.status {
            Ok(_) => self.deliver(client, node).await,
            Err(found) => Err(found.to_string()),
        };
        let name = node.name.as_ref().unwrap_or(&node.address);
        Renewed {
            what: Owner::Node(name.clone()),
            ends,
        }
    }

    async fn deliver(&self, client: &Client, node: &NodeReport) -> Result<SystemTime, String> {
        let failed = |error: NodeError| error.to_string();
        let present = client.certificate(node).await.map_err(failed)?;
        let (renewed, ends) = self.renew(&CertificateDer::from(&*present))?;
        let authorities = self.renewed_ca.clone();
        let taken = client.renew_certificate(node, renewed, authorities).await;
        taken.map_err(failed)?;
        Ok(ends)
    }
}

/// Converts the key file if other tools cannot read its format. The key itself stays the same.
fn rewrite_key(file: &Path) -> Result<(), Fault> {
    let rewrite = || {
        let text = fs::read_to_string(file)?;
        match plain_key(&text).and_then(|plain| replace_key(&text, &plain)) {
            Some(text) => durable_file::update(file, text.as_bytes(), 0o600),
            None => Ok(()),
        }
    };
    let failed = |error| Fault::new(ExitCode::Internal, format!("{}: {error}", file.display()));
    rewrite().map_err(failed)
}

/// Whose certificate it is.
enum Owner {
    Node(String),
    File(PathBuf),
}

/// The result for one certificate: its new expiry time, or why it was not renewed.
pub(super) struct Renewed {
    what: Owner,
    ends: Result<SystemTime, String>,
}

impl Renewed {
    fn authority(authorities: &Authorities) -> Result<Renewed, Fault> {
        let certificate = read_certificate(authorities.newest().ca_pem())?;
        Ok(Renewed {
            what: Owner::File(authorities.ca_file.clone()),
            ends: Ok(Validity::of(&certificate)?.not_after),
        })
    }

    /// Fails unless the certificate was renewed.
    pub(super) fn check(&self) -> Result<(), Fault> {
        match self.ends {
            Ok(_) => Ok(()),
            Err(_) => Err(Fault::no(self.sentence())),
        }
    }

    fn name(&self) -> String {
        match &self.what {
            Owner::Node(name) => name.clone(),
            Owner::File(file) => file.display().to_string(),
        }
    }

    fn sentence(&self) -> String {
        match &self.ends {
            Ok(ends) => format!("{}: renewed until {}", self.name(), shown(*ends)),
            Err(why) => format!("{}: not renewed: {why}", self.name()),
        }
    }
}

struct Report(Vec<Renewed>);

impl View for Report {
    fn human(&self) -> Vec<u8> {
        let line = |it: &Renewed| format!("{}\n", it.sentence());
        self.0.iter().map(line).collect::<String>().into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |it: &Renewed| {
            let (word, rest) = match &it.ends {
                Ok(ends) => ("renewed", shown(*ends)),
                Err(why) => ("failed", why.clone()),
            };
            record([it.name().as_bytes(), word.as_bytes(), rest.as_bytes()])
        };
        self.0.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        let one = |it: &Renewed| {
            let (node, file) = match &it.what {
                Owner::Node(name) => (Some(name.clone()), None),
                Owner::File(file) => (None, Some(file.display().to_string())),
            };
            Renewal {
                node,
                file,
                renewed: it.ends.is_ok(),
                expires: it.ends.as_ref().ok().map(|ends| shown(*ends)),
                error: it.ends.clone().err(),
            }
        };
        let certificates = self.0.iter().map(one).collect();
        Renewals { certificates }.to_json()
    }
}
