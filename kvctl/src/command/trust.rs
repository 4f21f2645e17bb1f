//! Compares the authorities that the nodes trust with each other, and with the user's `ca.pem`.

use std::collections::{BTreeMap, BTreeSet};

use kvd_api::health::{Contact, Survey, TrustedAuthority};
use kvd_api::wording::agreeing;
use kvd_client::authorities::described;
use kvd_client::client::{Client, NodeReport};
use raft_net::pki::CertificateFacts;

use super::table::table;
use crate::connect::Session;
use crate::document::trust::{AuthorityTrusted, TrustReport};
use crate::escape::printable;
use crate::output::record;

/// Authorities, each with the names of the nodes that trust it.
type Trusting = BTreeMap<TrustedAuthority, Vec<String>>;

/// What the nodes report about their authorities.
#[derive(Default)]
pub(crate) struct Trust {
    cluster: Trusting,
    etcd: Trusting,
    /// The nodes that have reported.
    known: Vec<String>,
    /// The nodes that run an older release, or did not answer.
    unknown: Vec<String>,
    /// The authorities in the user's `ca.pem`; `None` without that file.
    local: Option<BTreeSet<TrustedAuthority>>,
}

impl Trust {
    pub(crate) fn of(survey: &Survey) -> Trust {
        let mut trust = Trust::default();
        for (name, contact) in &survey.members {
            trust.add(name, contact);
        }
        trust
    }

    /// Compares with the `ca.pem` of a session too.
    pub(crate) fn seen_from(self, session: &Session) -> Trust {
        let credentials = session.options.credentials.as_ref();
        let local = credentials.map(|it| described(it.authorities()));
        Trust { local, ..self }
    }

    fn add(&mut self, name: &str, contact: &Contact) {
        let Some(vitals) = contact.vitals() else {
            return self.unknown.push(name.to_owned());
        };
        self.known.push(name.to_owned());
        for (trusting, authorities) in [
            (&mut self.cluster, &vitals.authorities),
            (&mut self.etcd, &vitals.etcd_authorities),
        ] {
            for authority in authorities {
                let nodes = trusting.entry(authority.clone()).or_default();
                nodes.push(name.to_owned());
            }
        }
    }

    /// Whether each node that has reported trusts this authority.
    pub(crate) fn is_common(&self, authority: &TrustedAuthority) -> bool {
        self.cluster.get(authority).map_or(0, Vec::len) == self.known.len()
    }

    /// The authorities of the cluster that some node trusts.
    pub(crate) fn authorities(&self) -> impl Iterator<Item = &TrustedAuthority> {
        self.cluster.keys()
    }

    /// The authorities in `etcd.client_ca`, each with the nodes that trust it.
    pub(crate) fn etcd_authorities(
        &self,
    ) -> impl Iterator<Item = (&TrustedAuthority, &Vec<String>)> {
        self.etcd.iter()
    }

    /// Where the nodes differ from each other.
    pub(crate) fn differences(&self) -> Vec<String> {
        let differing = self.cluster.iter().filter(|(it, _)| !self.is_common(it));
        let line = |(authority, nodes): (&TrustedAuthority, &Vec<String>)| {
            let verb = agreeing(nodes.len(), "trusts", "trust");
            let nodes = nodes.join(", ");
            format!("the nodes trust different CAs: only {nodes} {verb} {authority}")
        };
        differing.map(line).collect()
    }

    /// Where the nodes differ from the user's `ca.pem`.
    pub(crate) fn local_differences(&self) -> Vec<String> {
        let Some(local) = self.local.as_ref().filter(|_| !self.known.is_empty()) else {
            return Vec::new();
        };
        let lacking = self.authorities().filter(|it| !local.contains(it));
        let lacking = lacking.map(|it| format!("nodes trust {it}, which your ca.pem lacks"));
        let surplus = local.iter().filter(|it| !self.cluster.contains_key(it));
        let surplus = surplus.map(|it| format!("your ca.pem has {it}, which no node reports"));
        lacking.chain(surplus).collect()
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        [self.differences(), self.local_differences()].concat()
    }

    fn lines(&self) -> Vec<AuthorityTrusted> {
        let kinds = [("cluster", &self.cluster), ("etcd.client_ca", &self.etcd)];
        let lines = kinds.into_iter().flat_map(|(used_for, trusting)| {
            trusting.iter().map(move |(it, nodes)| AuthorityTrusted {
                name: it.name.clone(),
                fingerprint: it.fingerprint.clone(),
                used_for,
                nodes: nodes.clone(),
            })
        });
        lines.collect()
    }

    /// Name, use, fingerprint and nodes.
    fn rows(&self) -> Vec<[String; 4]> {
        let row = |it: AuthorityTrusted| {
            let nodes = it.nodes.join(",");
            [it.name, it.used_for.to_owned(), it.fingerprint, nodes]
        };
        let mut rows: Vec<_> = self.lines().into_iter().map(row).collect();
        if !self.unknown.is_empty() {
            let nodes = self.unknown.join(",");
            rows.push(["unknown", "cluster", "-", &nodes].map(str::to_owned));
        }
        rows
    }

    pub(crate) fn human(&self) -> String {
        let cells = |row: &[String; 4]| row.iter().map(|it| printable(it.as_bytes())).collect();
        let rows: Vec<Vec<String>> = self.rows().iter().map(cells).collect();
        table(&["CA", "FOR", "SHA-256 OF KEY", "TRUSTED BY"], &rows)
    }

    /// Records with the fields of a certificate. The fingerprint takes the place of the serial
    /// number.
    pub(crate) fn plain(&self) -> Vec<u8> {
        let line = |[name, used_for, fingerprint, nodes]: [String; 4]| {
            let role = format!("trusted:{used_for}");
            record([&*name, &role, "-", &fingerprint, &nodes].map(str::as_bytes))
        };
        self.rows().into_iter().flat_map(line).collect()
    }

    pub(crate) fn report(&self) -> TrustReport {
        TrustReport {
            authorities: self.lines(),
            unknown: self.unknown.clone(),
            warnings: self.warnings(),
        }
    }
}

/// The certificate that a node uses. Only the node knows its own name in it, and the end of its chain.
pub(crate) async fn certificate_of(
    client: &Client,
    node: &NodeReport,
) -> Result<CertificateFacts, String> {
    let status = node.status.as_ref().map_err(ToString::to_string)?;
    let der = client
        .certificate(node)
        .await
        .map_err(|why| why.to_string())?;
    let mut facts = CertificateFacts::of(&der[..].into()).map_err(|why| why.to_string())?;
    facts.name.clone_from(&status.name);
    // The status follows a renewal only after a moment. What kvctl signs ends with its chain.
    if let (Some(_), Ok(end)) = (
        facts.cluster_name(),
        humantime::parse_rfc3339(&status.certificate_expires),
    ) {
        facts.validity.not_after = end;
    }
    Ok(facts)
}
