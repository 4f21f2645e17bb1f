//! Signs the successor of one certificate, and stores it in its file or installs it on its node.

use std::path::Path;

use kvd_api::protocol::MemberAddress;
use kvd_client::bootstrap::{Extras, node_hosts};
use kvd_client::client::{Client, NodeReport};
use kvd_client::key_pair;
use raft_net::pki::{Authority, CertificateFacts, Changes, NewKey, Validity, read_certificate};
use raft_net::{CertificateDer, Identity};

use super::report::{Outcome, Owner, Renewed};
use crate::command::admin::authorities::Authorities;
use crate::command::admin::cert::shown;

/// Signs certificates with the key of the cluster's CA.
pub(in crate::command::admin::cert) struct Signer<'a> {
    /// The candidates for the certificate of a node, the old one first. Never empty.
    for_nodes: &'a [Authority],
    for_clients: &'a Authority,
    days: Option<u32>,
    /// The CA certificate was renewed, so the nodes need this new `ca.pem` too.
    pub(in crate::command::admin::cert) renewed_ca: Option<String>,
    /// The hosts that the user wants in the certificates of nodes.
    pub(super) extras: Extras,
    /// Each node gets a new key, not only one that has an Ed25519 key.
    pub(in crate::command::admin::cert) replaces_keys: bool,
}

/// A certificate that is to be renewed.
struct Present {
    certificate: CertificateDer<'static>,
    facts: CertificateFacts,
}

impl Present {
    fn of(certificate: CertificateDer<'static>) -> Result<Present, String> {
        let facts = CertificateFacts::of(&certificate).map_err(text)?;
        Ok(Present { certificate, facts })
    }

    fn in_file(file: &Path) -> Result<Present, String> {
        let pem = raft_net::pem::read_to_string(file).map_err(text)?;
        Present::of(read_certificate(&pem).map_err(text)?)
    }

    async fn of_node(client: &Client, node: &NodeReport) -> Result<Present, String> {
        node.status.as_ref().map_err(text)?;
        let der = client.certificate(node).await.map_err(text)?;
        Present::of(CertificateDer::from(der.to_vec()))
    }

    fn node_name(&self) -> Option<&str> {
        match &self.facts.identity {
            Some(Identity::Node { name, .. }) => Some(name),
            _ => None,
        }
    }
}

impl Signer<'_> {
    pub(super) fn new(authorities: &Authorities, days: Option<u32>) -> Signer<'_> {
        Signer {
            for_nodes: authorities.all(),
            days,
            ..Signer::of(authorities.newest())
        }
    }

    /// Signs everything with one authority.
    pub(in crate::command::admin::cert) fn of(authority: &Authority) -> Signer<'_> {
        Signer {
            for_nodes: std::slice::from_ref(authority),
            for_clients: authority,
            days: None,
            renewed_ca: None,
            extras: Extras::default(),
            replaces_keys: false,
        }
    }

    pub(super) fn for_days(self, days: Option<u32>) -> Self {
        Signer { days, ..self }
    }

    /// A node stays with the authority of its certificate. After an interrupted `retire` that may be
    /// the new one, and its peers may have dropped the old one.
    fn authority_of(&self, present: &Present) -> &Authority {
        if present.node_name().is_none() {
            return self.for_clients;
        }
        let mut all = self.for_nodes.iter();
        let issuer = all.find(|authority| authority.is_issuer_of(&present.certificate));
        issuer.unwrap_or(&self.for_nodes[0])
    }

    /// Signs a new certificate for the same owner; returns it as PEM.
    fn sign(&self, present: &Present, changes: &Changes) -> Result<(String, Outcome), String> {
        let old = present.facts.validity;
        let validity = self.days.map_or_else(|| old.again(), Validity::days);
        let authority = self.authority_of(present);
        let validity = authority.limit(validity).map_err(text)?;
        if validity.not_after < old.not_after {
            let ends = shown(old.not_after);
            return Err(format!("it is valid until {ends}, which is later"));
        }

        let renewed = authority.renew_with(&present.certificate, validity, changes);
        let outcome = Outcome::of(&present.facts, changes, validity.not_after);
        Ok((renewed.map_err(text)?, outcome))
    }

    /// Renews the certificate in a file, in place. Its key stays.
    pub(super) fn renew_file(&self, file: &Path) -> Renewed {
        let renew = || {
            let present = Present::in_file(file)?;
            let (renewed, outcome) = self.sign(&present, &self.changes_of_file(&present))?;
            let stored = key_pair::store_certificate(file, &renewed);
            stored.map_err(|error| text(error.source))?;
            Ok(outcome)
        };
        Renewed::new(Owner::File(file.to_owned()), renew())
    }

    /// Renews the certificate in a file for a new key, which replaces the one in `key_file`.
    pub(super) fn renew_file_and_key(&self, file: &Path, key_file: &Path) -> Renewed {
        let renew = || {
            let present = Present::in_file(file)?;
            let key = NewKey::generate().map_err(text)?;
            let mut changes = self.changes_of_file(&present);
            changes.key = Some(key.public().to_vec());
            let (renewed, outcome) = self.sign(&present, &changes)?;
            key_pair::store_with_key(file, key_file, &renewed, &key).map_err(text)?;
            Ok(outcome.with_key_in(key_file))
        };
        Renewed::new(Owner::File(file.to_owned()), renew())
    }

    /// Renews the user's own certificate. If the key file can be written, an Ed25519 key is
    /// replaced. So is the key at a change of the authority: it lies beside the old `ca.key`.
    pub(in crate::command::admin::cert) fn renew_own(
        &self,
        file: &Path,
        key_file: &Path,
    ) -> Renewed {
        let note = match Present::in_file(file) {
            Ok(it) if !self.for_clients.is_issuer_of(&it.certificate) => old_key_stays,
            Ok(it) if it.facts.has_ed25519_key => key_stays,
            _ => return self.renew_file(file),
        };
        let renewed = self.renew_file_and_key(file, key_file);
        match renewed.error() {
            Some(why) => self.renew_file(file).with_note(note(why)),
            None => renewed,
        }
    }

    /// A file has no address, so a node in it gets only the hosts that the user names.
    fn changes_of_file(&self, present: &Present) -> Changes {
        let mut changes = Changes::default();
        changes.hosts = present.node_name().map(|name| {
            let mut hosts = present.facts.hosts.clone();
            for host in self.extras.hosts_of(name) {
                if !hosts.contains(&host) {
                    hosts.push(host);
                }
            }
            hosts
        });
        changes.hosts.take_if(|hosts| *hosts == present.facts.hosts);
        changes
    }

    /// Renews the certificate that a node uses. Its hosts stay.
    pub(in crate::command::admin::cert) async fn renew_node(
        &self,
        client: &Client,
        node: &NodeReport,
    ) -> Renewed {
        let renew = async {
            let present = Present::of_node(client, node).await?;
            let mut changes = Changes::default();
            let prepared = client.prepare_renewal(node, self.replaces_keys).await;
            changes.key = prepared.map_err(text)?.key.map(Vec::from);
            self.deliver(client, node, &present, &changes).await
        };
        Renewed::new(Owner::of(node), renew.await)
    }

    /// Renews the certificate that a node uses, with its present hosts, and replaces an Ed25519 key.
    pub(super) async fn update_node(
        &self,
        client: &Client,
        node: &NodeReport,
        members: &[MemberAddress],
    ) -> Renewed {
        Renewed::new(Owner::of(node), self.update(client, node, members).await)
    }

    async fn update(
        &self,
        client: &Client,
        node: &NodeReport,
        members: &[MemberAddress],
    ) -> Result<Outcome, String> {
        let present = Present::of_node(client, node).await?;
        let prepared =
            client.prepare_renewal(node, self.replaces_keys || present.facts.has_ed25519_key);
        let prepared = prepared.await.map_err(text)?;
        let listeners = prepared.listeners.iter().map(ToString::to_string);
        let further = present.facts.hosts.iter().cloned().chain(listeners);
        let further = further.chain(self.extras.hosts_of(&present.facts.name));
        let mut changes = Changes::default();
        changes.hosts = Some(node_hosts(&node.address, further, members));
        changes.key = prepared.key.map(Vec::from);
        match self.deliver(client, node, &present, &changes).await {
            // A node may be unable to write its key file, and its certificate must not expire for it.
            Err(why) if changes.key.is_some() && !self.replaces_keys => {
                changes.key = None;
                let outcome = self.deliver(client, node, &present, &changes).await;
                Ok(outcome.map_err(|_| why.clone())?.with_note(key_stays(&why)))
            }
            delivered => delivered,
        }
    }

    async fn deliver(
        &self,
        client: &Client,
        node: &NodeReport,
        present: &Present,
        changes: &Changes,
    ) -> Result<Outcome, String> {
        let (renewed, outcome) = self.sign(present, changes)?;
        let authorities = self.renewed_ca.clone();
        let taken = client.renew_certificate(node, renewed, authorities).await;
        taken.map_err(text)?;
        Ok(outcome)
    }
}

fn key_stays(why: &str) -> String {
    format!("its Ed25519 key, which some gRPC clients refuse, could not be replaced: {why}")
}

fn old_key_stays(why: &str) -> String {
    format!(
        "it keeps its key, so each copy of that key stays of use ({why}). Replace the CA \
         once more when that is fixed"
    )
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
