//! Checks that the argument of `kvctl cert revoke` can be a client, before any node is told.

use std::path::Path;

use kvd_api::names::is_certificate_file_name;
use kvd_client::client::{CertificateFiles, Client, ClusterStatus};
use raft_net::pki::CertificateFacts;

use crate::command::admin::cert::denials::name_of;
use crate::command::admin::cert::files::{all_in, read_facts};
use crate::command::rights::known::Certificate;
use crate::command::trust::certificate_of;
use crate::fault::Fault;

/// Refuses the certificate of this command, because nobody could undo that with it, and the
/// authorities.
pub(super) fn check_not_own(who: &str, files: Option<&CertificateFiles>) -> Result<(), Fault> {
    let Some(files) = files else { return Ok(()) };
    let own = read_facts(&files.cert)?;
    if own.first().is_some_and(|own| stands_for(who, own)) {
        return Err(refusal(
            format!("{who} is the certificate that this command uses"),
            "revoke it with the certificate of another administrator",
        ));
    }
    if !read_facts(&files.ca)?.iter().any(|it| it.has_serial(who)) {
        Ok(())
    } else {
        Err(refusal(
            format!("{who} is the serial number of the CA"),
            "kvctl cert renew --authority replaces it",
        ))
    }
}

/// Refuses members and the names of files. Returns whether a node has seen the client, or `None` if
/// no node can tell.
pub(super) async fn check_is_client(
    who: &str,
    is_known: bool,
    client: &Client,
    status: &ClusterStatus,
) -> Result<Option<bool>, Fault> {
    Members::ask(client, status).await.check(who)?;
    if is_known {
        return Ok(Some(true));
    }
    let seen = ask_nodes(who, client, status).await;
    if seen != Some(true) {
        check_not_a_file(who)?;
    }
    Ok(seen)
}

/// The names of the members, and the certificates of those that answer.
pub(super) struct Members(Vec<(String, Option<CertificateFacts>)>);

impl Members {
    pub(super) async fn ask(client: &Client, status: &ClusterStatus) -> Members {
        let mut members = Vec::new();
        for node in &status.nodes {
            // The table never refuses a node, and a node checks what goes into its file.
            members.push((name_of(node), certificate_of(client, node).await.ok()));
        }
        Members(members)
    }

    /// Refuses the name and the serial number of a member.
    pub(super) fn check(&self, who: &str) -> Result<(), Fault> {
        for (name, certificate) in &self.0 {
            let help = format!("kvctl member remove {name}");
            if name == who {
                return Err(refusal(format!("{who} is a member of the cluster"), &help));
            }
            if certificate.as_ref().is_some_and(|it| it.has_serial(who)) {
                let what = format!("{who} is the serial number of the member {name}");
                return Err(refusal(what, &help));
            }
        }
        Ok(())
    }
}

/// Whether any node has seen the client. `None` if no node tells.
async fn ask_nodes(who: &str, client: &Client, status: &ClusterStatus) -> Option<bool> {
    let mut seen = None;
    for node in status.nodes.iter().filter(|node| node.status.is_ok()) {
        seen = seen.max(client.has_seen(node, who).await.ok());
    }
    seen
}

fn check_not_a_file(who: &str) -> Result<(), Fault> {
    let owner = all_in(Path::new(who)).into_iter().next();
    let help = match owner.filter(|it| Certificate::of(it).is_some()) {
        // Its owner has named the file after itself.
        Some(facts) if facts.name == who => return Ok(()),
        Some(CertificateFacts { name, serial, .. }) => {
            let is_word = who
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it));
            let file = if is_word { who } else { "FILE" };
            format!(
                "kvctl cert revoke {name} --file {file}; for only its key, give {serial:0>4} in place of the name"
            )
        }
        None if is_certificate_file_name(who) => {
            "give the name or the serial number that kvctl cert inspect FILE shows".to_owned()
        }
        None => return Ok(()),
    };
    let what = format!("{who} is the name of a file, not of a client");
    Err(refusal(what, &help))
}

fn stands_for(who: &str, certificate: &CertificateFacts) -> bool {
    let key = Certificate::of(certificate).and_then(|it| it.key_entry());
    certificate.name == who || certificate.has_serial(who) || key.is_some_and(|key| key == who)
}

fn refusal(what: String, help: &str) -> Fault {
    Fault::usage(what)
        .with_known("nothing was changed")
        .with_help(help)
}
