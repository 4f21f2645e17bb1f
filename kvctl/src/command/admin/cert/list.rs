//! `kvctl cert list` and `kvctl cert inspect`: shows whose certificates there are, and when they end.

mod clients;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_client::client::ClusterHealth;
use raft_net::pki::CertificateFacts;
use serde_json::Value;

use self::clients::Clients;
use super::denials::name_of;
use super::files::read_facts;
use super::{shown, trusted};
use crate::command::Answer;
use crate::command::nodes::check_answered;
use crate::command::table::table;
use crate::command::trust::{Trust, certificate_of};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::access::{Certificate, Certificates};
use crate::escape::printable;
use crate::fault::Fault;
use crate::output::{Printer, View, record};

/// Certificates whose remaining time is shorter are marked.
const SOON_DAYS: u64 = 30;

/// Shows the certificates of the authority, of this user, of all nodes, and of the clients.
pub(super) async fn run(session: &Session) -> Result<Answer, Fault> {
    let mut all = Vec::new();
    for file in session.files().iter().flat_map(|it| [&it.ca, &it.cert]) {
        all.extend(read_file(file)?);
    }
    let client = session.client();
    let ClusterHealth { status, survey, .. } = client.cluster_health().await;
    let mut nodes = Vec::new();
    for node in &status.nodes {
        nodes.push(Found {
            place: name_of(node),
            facts: certificate_of(&client, node).await,
        });
    }
    if Trust::of(&survey).authorities().count() > 1 {
        note_signers(&nodes, &session.printer);
    }
    all.extend(nodes);
    let clients = Clients::ask(&client, &status, &session.printer).await;
    client.close().await;
    check_answered(&status, session.options.timeout)?;
    let list = Answer::done(List {
        found: all,
        clients,
    });
    Ok(trusted::beside(list, &survey, session))
}

/// Shows the certificates in files.
pub(super) fn inspect(files: &[PathBuf]) -> Result<Answer, Fault> {
    let read = files.iter().map(|file| read_file(file));
    let all = read.collect::<Result<Vec<_>, _>>()?;
    Ok(Answer::done(List {
        found: all.into_iter().flatten().collect(),
        clients: Clients::default(),
    }))
}

fn read_file(file: &Path) -> Result<Vec<Found>, Fault> {
    let all = read_facts(file)?;
    let found = |facts| Found {
        place: file.display().to_string(),
        facts: Ok(facts),
    };
    Ok(all.into_iter().map(found).collect())
}

/// While one CA or secret replaces another, says which of them has signed for each node.
fn note_signers(nodes: &[Found], printer: &Printer) {
    let mut signers = BTreeMap::<_, Vec<&str>>::new();
    for node in nodes {
        if let Ok(facts) = &node.facts {
            signers.entry(&facts.issuer).or_default().push(&node.place);
        }
    }
    for (issuer, nodes) in signers {
        printer.note(format_args!(
            "note: {issuer:?} signs for {}",
            nodes.join(", ")
        ));
    }
}

/// A certificate, or why it could not be read.
struct Found {
    /// The file, or the node that uses it.
    place: String,
    facts: Result<CertificateFacts, String>,
}

impl Found {
    fn fields(&self) -> [String; 5] {
        match &self.facts {
            Ok(facts) => [
                facts.name.clone(),
                facts.role().to_owned(),
                shown(facts.validity.not_after),
                facts.serial.clone(),
                self.place.clone(),
            ],
            Err(why) => {
                let unknown = || String::from("-");
                [
                    self.place.clone(),
                    unknown(),
                    unknown(),
                    unknown(),
                    why.clone(),
                ]
            }
        }
    }

    /// Whether the certificate has ended, or ends soon.
    fn mark(&self) -> &'static str {
        let Ok(facts) = &self.facts else { return "" };
        let left = facts.validity.not_after.duration_since(SystemTime::now());
        match left.map(|left| left.as_secs() / 86_400) {
            Err(_) => "  expired",
            Ok(days) if days < SOON_DAYS && facts.cluster_name().is_some() => "  expires soon",
            Ok(days) if days < SOON_DAYS => "  expires soon: kvctl cert renew",
            Ok(_) => "",
        }
    }
}

struct List {
    found: Vec<Found>,
    clients: Clients,
}

impl View for List {
    fn human(&self) -> Vec<u8> {
        let cells = |found: &Found| {
            let [name, role, until, serial, place] = found.fields();
            vec![
                printable(name.as_bytes()),
                role,
                until,
                serial,
                place + found.mark(),
            ]
        };
        let rows: Vec<_> = self.found.iter().map(cells).collect();
        let text = table(&["NAME", "ROLE", "VALID UNTIL", "SERIAL", "WHERE"], &rows);
        (text + &self.clients.human()).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |found: &Found| record(found.fields().iter().map(String::as_bytes));
        let found = self.found.iter().flat_map(line);
        found.chain(self.clients.plain()).collect()
    }

    fn json(&self) -> Value {
        let one = |found: &Found| {
            let facts = found.facts.as_ref().ok();
            Certificate {
                place: found.place.clone(),
                name: facts.map(|it| it.name.clone()),
                role: facts.map(CertificateFacts::role),
                identity: facts.and_then(|it| it.uri.clone()),
                issuer: facts.map(|it| it.issuer.clone()),
                serial: facts.map(|it| it.serial.clone()),
                valid_from: facts.map(|it| shown(it.validity.not_before)),
                expires: facts.map(|it| shown(it.validity.not_after)),
                hosts: facts.map(|it| it.hosts.clone()).unwrap_or_default(),
                error: found.facts.as_ref().err().cloned(),
            }
        };
        Certificates {
            certificates: self.found.iter().map(one).collect(),
            clients: self.clients.certificates.clone(),
            revoked: self.clients.revoked.clone(),
            trust: None,
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("certificates")
    }
}
