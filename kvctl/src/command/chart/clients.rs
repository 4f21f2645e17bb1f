//! Keeps a valid certificate in the Secret of each declared client.

use std::time::{Duration, SystemTime};

use kvd_api::protocol::Consistency;
use kvd_api::rights::{Denials, RightsTable};
use raft_net::Credentials;
use raft_net::pki::{CERTIFICATE_DAYS, CertificateFacts, SharedSecret};
use serde_json::Value;

use super::kubernetes::{SECRETS, file_in, is_owned, new_secret};
use super::{access, revocation};
use crate::cli::Global;
use crate::command::admin::cert::{announce, secret};
use crate::command::rights::known::Certificate;
use crate::command::rights::table;
use crate::connect::Session;
use crate::fault::Fault;

/// The validity that is left at a renewal. A program that reads its files once has this long to restart.
const LEFT_MIN: Duration = Duration::from_secs(CERTIFICATE_DAYS as u64 * 2 / 3 * 86_400);

struct Issuer<'a> {
    /// Name of the stateful set.
    owner: &'a str,
    shared: SharedSecret,
    rights: RightsTable,
    session: Session,
    global: &'a Global,
}

/// What a Secret is good for.
struct Contents {
    certificate: CertificateFacts,
    /// The fingerprints of the keys of the CAs.
    trusted: Vec<String>,
}

pub(super) async fn run(
    owner: &str,
    clients: &[String],
    revoked: &[String],
    global: &Global,
) -> Result<(), Fault> {
    let file = secret::file(None).ok_or_else(|| Fault::usage("there is no shared secret"))?;
    let session = access::session(global).await?;
    let shared = secret::load(&file, &session).await?;
    let client = session.client();
    let rights = table::read(&client, Consistency::Linearizable).await?;
    client.close().await;
    let issuer = Issuer {
        owner,
        shared,
        rights,
        session,
        global,
    };
    // One wrong entry must not let the other certificates expire.
    let mut outcome = Ok(());
    for name in revoked {
        if let Err(fault) = revocation::revoke(name, global, &issuer.session).await {
            issuer.session.printer.report(&fault);
            outcome = Err(Fault::no("not all of revokedClients are revoked"));
        }
    }
    for entry in clients {
        if let Err(fault) = issuer.provide(entry).await {
            issuer.session.printer.report(&fault);
            outcome = Err(Fault::no("not all clients have a current certificate"));
        }
    }
    outcome
}

impl Issuer<'_> {
    async fn provide(&self, entry: &str) -> Result<(), Fault> {
        let (client, name) = entry
            .rsplit_once('=')
            .ok_or_else(|| Fault::usage("expected CLIENT=SECRET"))?;
        if self.rights.denied.contains_key(client) {
            let help = format!("take it off the list, or run kvctl cert allow {client}");
            return Err(Fault::no(format!("the client of {name} is revoked")).with_help(help));
        }
        let new = issue(&self.shared, client, name, self.owner)?;
        let wanted =
            Contents::of(&new).ok_or_else(|| Fault::no("the new certificate is not valid"))?;
        if let Some(old) = SECRETS.get(name).await? {
            if !is_owned(&old, self.owner) {
                let what = format!("the Secret {name} was not made for {}", self.owner);
                return Err(Fault::no(what).with_help("delete it, or choose another secretName"));
            }
            let present = Contents::of(&old);
            // A renewal would let the readers of this Secret in again after a revocation.
            let certificate = present
                .as_ref()
                .and_then(|it| Certificate::of(&it.certificate));
            let denials = Denials::of(self.rights.denial_entries());
            if certificate.is_some_and(|it| it.denial(&denials).is_some()) {
                let what = format!("the certificate in {name} is revoked");
                let help = "take the client off the list, or delete the Secret for a new one";
                return Err(Fault::no(what).with_help(help));
            }
            if present.is_some_and(|it| it.serves_as(&wanted, SystemTime::now())) {
                return Ok(());
            }
        }
        // The cluster must know of the key before anybody has it, or a revocation would miss it.
        announce::issue(&wanted.certificate, self.global, Ok(self.session.clone())).await?;
        SECRETS.apply(&new).await?;
        self.session
            .printer
            .note(format_args!("{name} has a new certificate for {client}"));
        Ok(())
    }
}

fn issue(shared: &SharedSecret, client: &str, name: &str, owner: &str) -> Result<Value, Fault> {
    let issued = shared.signer().issue_client(client, CERTIFICATE_DAYS)?;
    let files = [
        ("ca.crt", &shared.ca_pem()[..]),
        ("tls.crt", &issued.cert_pem),
        ("tls.key", &issued.key_pem),
    ];
    Ok(new_secret(name, owner, "kubernetes.io/tls", &files))
}

impl Contents {
    /// `None` if a client could not use the files.
    fn of(secret: &Value) -> Option<Contents> {
        let [ca, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|it| file_in(secret, it));
        let credentials = Credentials::from_pem(&ca?, &certificate?, &key?).ok()?;
        let trusted = credentials
            .authorities()
            .iter()
            .map(|it| Some(CertificateFacts::of(it).ok()?.key_fingerprint));
        Some(Contents {
            certificate: CertificateFacts::of(credentials.certificate()).ok()?,
            trusted: trusted.collect::<Option<_>>()?,
        })
    }

    fn serves_as(&self, wanted: &Contents, now: SystemTime) -> bool {
        let (own, new) = (&self.certificate, &wanted.certificate);
        own.identity == new.identity
            && own.issuer == new.issuer
            && self.trusted == wanted.trusted
            && now + LEFT_MIN < own.validity.not_after
    }
}

#[cfg(test)]
mod tests {
    use raft_net::{Access, ClusterId};

    use super::*;

    fn contents(lines: &[&str], cluster: u32, client: &str) -> Contents {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, lines.concat()).unwrap();
        let shared = SharedSecret::load(file.path(), Access::Group, ClusterId(cluster)).unwrap();
        Contents::of(&issue(&shared, client, "name", "kvd").unwrap()).unwrap()
    }

    #[test]
    fn certificate_is_renewed_after_four_months_and_after_each_change() {
        let [old, new] = &[(); 2].map(|()| SharedSecret::generate());
        let after = |days: u64| SystemTime::now() + Duration::from_secs(days * 86_400);
        let [present, same] = [(); 2].map(|()| contents(&[old, new], 1, "app"));
        assert!(present.serves_as(&same, after(120)));
        assert!(!present.serves_as(&same, after(125)));
        for other in [
            contents(&[old], 1, "app"),
            contents(&[new, old], 1, "app"),
            contents(&[old, new], 2, "app"),
            contents(&[old, new], 1, "web"),
        ] {
            assert!(!present.serves_as(&other, after(0)));
        }
    }
}
