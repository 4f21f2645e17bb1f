//! `kvctl cert retire`: ends a replacement, so that the nodes trust only the new authority.
//!
//! Whoever has a copy of the old key may have added authorities, and may go on doing so. So each
//! node drops all others in one step, and the result is read back. See `docs/dev/design/016`.

use std::collections::BTreeSet;
use std::time::SystemTime;

use kvd_api::control::TrustChange;
use kvd_api::health::TrustedAuthority;
use kvd_api::protocol::Consistency;
use kvd_api::rights::{CHANGES_MAX, RightsChange};
use kvd_client::client::{
    CertificateFiles, Client, ClusterHealth, ClusterStatus, NodeReport, Reachability,
};
use raft_net::Credentials;
use raft_net::pki::{CertificateFacts, Validity, read_certificate};

use super::announce;
use super::denials::newest_table;
use super::load_authorities;
use super::renew::Signer;
use super::replace::{Members, again, check_all_answer, not_noted, note, tell_all, trusting};
use crate::cli::{Global, RetireArgs};
use crate::command::Answer;
use crate::command::admin::authorities::{Authorities, describe};
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::{check_answered, chosen, fault_of};
use crate::command::rights::known::{Certificate, Known, time};
use crate::command::rights::table;
use crate::command::trust::Trust;
use crate::connect::{Session, certificate_files, credential_fault};
use crate::document::access::AuthoritiesRetired;
use crate::escape::printable;
use crate::fault::Fault;
use crate::output::Sentence;

/// How long before its signing a certificate begins.
const BACKDATED_MS: u64 = 3_600_000;

/// How to reach a node that the holder of another authority has given a certificate.
const FOREIGN_NODES: &str = "if the nodes have certificates of another CA, append the \
    tls/ca.pem of one to your ca.pem";

const KEPT_KEYS: &str = "note: the nodes keep their keys. Whoever has the bundle of a node can \
    pose as that node, until the CA is replaced without --keep-keys.";

pub(super) async fn run(
    args: &RetireArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    let mut authorities = load_authorities(&files, args.ca_key.as_deref())?;
    if authorities.replaced().is_empty() {
        let why = format!("{}: no CA was replaced", files.ca.display());
        if args.if_exists {
            let facts = AuthoritiesRetired {
                ok: true,
                dry_run: args.dry_run,
                retired: Vec::new(),
                nodes: Vec::new(),
            };
            return Ok(Answer::already(why, facts, &session.printer));
        }
        return Err(Fault::no(why).with_help("kvctl cert renew --authority begins a replacement"));
    }
    let client = session.client();
    let cluster = survey(&client, &authorities, session).await?;
    let answered = check_answered(&cluster.status, session.options.timeout);
    answered.map_err(|fault| fault.with_known(FOREIGN_NODES))?;
    let members = chosen(&cluster.status, &[])?;
    check_all_answer(&members, &cluster.status)?;
    let old = old_authorities(&authorities, &Trust::of(&cluster.survey))?;
    check_etcd_ports(&authorities, &old, &cluster)
        .map_err(|it| it.with_known("nothing was changed"))?;
    let nodes: Vec<String> = members.iter().map(|(name, _)| name.to_string()).collect();
    check_losers(&client, &cluster.status, &authorities, session, args.force).await?;
    if !args.dry_run {
        name_cluster(&client, &session.printer, "retiring the old CA").await?;
        confirm(&question(&nodes), global)?;
        let retirement = Retirement {
            authorities: &authorities,
            client: &client,
            members: &members,
            session,
            global,
        };
        retirement.carry_out(&files, args.keep_keys).await?;
        check_etcd_ports(&authorities, &old, &client.cluster_health().await)?;
        let retired = authorities.forget_replaced()?;
        session.printer.note(format_args!(
            "The old key is in {}. No node trusts it, so you may remove that file.",
            retired.display()
        ));
    }
    client.close().await;
    Ok(answer(old, nodes, args.dry_run))
}

/// Asks all nodes. The user's certificate is of the new authority, which the holder of a copy of the
/// old key may have removed. A certificate of the old one serves then, until the new one is back.
async fn survey(
    client: &Client,
    authorities: &Authorities,
    session: &Session,
) -> Result<ClusterHealth, Fault> {
    let cluster = client.cluster_health().await;
    let refuses =
        |node: &NodeReport| matches!(node.status, Err(Reachability::CertificateRejected(_)));
    let own = session.options.credentials.as_ref();
    let Some(own) = own.filter(|_| cluster.status.nodes.iter().any(refuses)) else {
        return Ok(cluster);
    };
    let old = authorities.oldest();
    let issued = old.issue(own.identity(), Validity::days(1), &[])?;
    let [ca, cert, key] = [old.ca_pem(), &issued.cert_pem, &issued.key_pem].map(str::as_bytes);
    client.use_credentials(Credentials::from_pem(ca, cert, key).map_err(credential_fault)?);
    Ok(client.cluster_health().await)
}

/// All authorities but the new one, whether the user or a node knows them.
fn old_authorities(
    authorities: &Authorities,
    trust: &Trust,
) -> Result<BTreeSet<TrustedAuthority>, Fault> {
    let mut old: BTreeSet<_> = authorities.others()?.into_keys().collect();
    old.extend(trust.authorities().cloned());
    old.remove(&describe(&authorities.newest().own_pem())?);
    Ok(old)
}

/// Refuses while `etcd.client_ca` has an old authority, or the CA above one. kvd never writes that file.
fn check_etcd_ports(
    authorities: &Authorities,
    old: &BTreeSet<TrustedAuthority>,
    cluster: &ClusterHealth,
) -> Result<(), Fault> {
    let own = CertificateFacts::of_pem(
        authorities
            .others()?
            .into_values()
            .collect::<String>()
            .as_bytes(),
    )?;
    let new = describe(&authorities.newest().own_pem())?;
    let is_old = |trusted: &TrustedAuthority| {
        old.iter().any(|it| it.fingerprint == trusted.fingerprint)
            || own
                .iter()
                .any(|it| it.issuer != it.common_name && it.issuer == trusted.name)
    };
    let trust = Trust::of(&cluster.survey);
    let Some((trusted, nodes)) = trust.etcd_authorities().find(|(it, _)| is_old(it)) else {
        return Ok(());
    };
    let what = format!("etcd.client_ca of {} has {trusted}", nodes.join(", "));
    let help = format!("replace it there by {new} from your ca.pem, and wait a few seconds");
    Err(Fault::no(what)
        .with_known("the etcd port would still serve the old certificates")
        .with_help(help))
}

/// Names the valid certificates of old authorities whose clients have not connected with a
/// successor, and refuses for them unless `is_forced`.
async fn check_losers(
    client: &Client,
    status: &ClusterStatus,
    authorities: &Authorities,
    session: &Session,
    is_forced: bool,
) -> Result<(), Fault> {
    let printer = &session.printer;
    let new = CertificateFacts::of(&read_certificate(&authorities.newest().own_pem())?)?;
    let known = Known::ask(&newest_table(client, status, printer).await, client, status).await;
    known.note_gaps(printer);
    let user = session
        .options
        .credentials
        .as_ref()
        .map(|own| own.identity().name());
    let losers = losers(&known, &new, user);
    if losers.is_empty() {
        return Ok(());
    }
    let listed: Vec<String> = losers
        .iter()
        .map(|old| format!("{} ({})", printable(old.name.as_bytes()), old.serial))
        .collect();
    let what = format!(
        "these certificates of the old CA lose access: {}",
        listed.join(", ")
    );
    if is_forced {
        printer.note(format_args!("warning: {what}"));
        return Ok(());
    }
    Err(Fault::no(what).with_known("nothing was changed").with_help(
        "renew each with kvctl cert renew --file FILE, and let its client connect with that file; \
         or shut them out with --force",
    ))
}

fn losers<'a>(
    known: &'a Known,
    new: &CertificateFacts,
    user: Option<&str>,
) -> Vec<&'a Certificate> {
    let is_old = |certificate: &Certificate| match (&certificate.authority, certificate.is_refused)
    {
        (Some(serial), _) => *serial != new.serial,
        // A node has seen it under `etcd.client_ca`.
        (None, Some(_)) => false,
        // The table does not have the issuer. In the second in which the CA was made, both signed.
        (None, None) => since(certificate).is_none_or(|since| since <= new.validity.not_before),
    };
    let renewed: Vec<_> = known
        .all()
        .filter(|certificate| certificate.authority.as_ref() == Some(&new.serial))
        .collect();
    // Two holders of one name have different keys. This command renews the user's own certificate.
    let is_replaced = |old: &Certificate| {
        user == Some(old.name.as_str())
            || renewed.iter().any(|successor| {
                successor.name == old.name
                    && successor.key_entry() == old.key_entry()
                    && successor.last_seen_ms > old.last_seen_ms
            })
    };
    known
        .valid()
        .filter(|old| is_old(old) && !is_replaced(old))
        .collect()
}

/// When the validity of a certificate begins, as far as that is known.
fn since(certificate: &Certificate) -> Option<SystemTime> {
    let stamp = certificate.issued.as_ref();
    let signed_ms = stamp.and_then(|stamp| stamp.at_ms?.checked_sub(BACKDATED_MS));
    let since_ms = certificate.key.map(|key| u64::from(key.since_s) * 1_000);
    since_ms.or(signed_ms).map(time)
}

fn question(nodes: &[String]) -> String {
    format!(
        "The new CA will vouch for {}. Clients with the old ca.pem or an old certificate \
         will be shut out. Retire?",
        nodes.join(", ")
    )
}

fn answer(old: BTreeSet<TrustedAuthority>, nodes: Vec<String>, dry_run: bool) -> Answer {
    let retired: Vec<String> = old.into_iter().map(|it| it.name).collect();
    let verb = if dry_run { "would be" } else { "are" };
    Answer::done(Sentence {
        text: format!(
            "certificates of {} {verb} refused by {}",
            retired
                .iter()
                .map(|name| format!("{name:?}"))
                .collect::<Vec<_>>()
                .join(" and "),
            nodes.join(", ")
        ),
        facts: AuthoritiesRetired {
            ok: true,
            dry_run,
            retired,
            nodes,
        },
    })
}

/// The steps that change the nodes.
struct Retirement<'a> {
    authorities: &'a Authorities,
    client: &'a Client,
    members: &'a Members<'a>,
    session: &'a Session,
    global: &'a Global,
}

impl Retirement<'_> {
    async fn carry_out(&self, files: &CertificateFiles, keeps_keys: bool) -> Result<(), Fault> {
        self.renew_all(files, keeps_keys).await.map_err(again)?;
        self.drop_others().await.map_err(again)?;
        self.read_back().await?;
        if let Err(fault) = self.forget_clients().await {
            self.session.printer.note(format_args!(
                "note: kvctl cert list still shows the old certificates: {}",
                fault.what
            ));
        }
        if keeps_keys {
            self.session.printer.note(KEPT_KEYS);
        }
        Ok(())
    }

    /// Gives this user and all nodes certificates of the new authority.
    async fn renew_all(&self, files: &CertificateFiles, keeps_keys: bool) -> Result<(), Fault> {
        let new = self.authorities.newest();
        // A node may have joined with a bundle that was made from an older copy of ca.pem.
        let change = trusting(new, self.authorities.oldest())?;
        tell_all(&change, self.client, self.members).await?;
        let mut signer = Signer::of(new);
        signer
            .renew_own(&files.cert, &files.key)
            .report(&self.session.printer)?;
        announce::own_successor(self.session, self.global).await;
        let own = Credentials::load_files(&files.ca, &files.cert, &files.key);
        self.client.use_credentials(own.map_err(credential_fault)?);
        // The first keys of the nodes lie in their bundles, beside the old key of the authority.
        signer.replaces_keys = !keeps_keys;
        for (_, node) in self.members {
            let renewed = signer.renew_node(self.client, node).await;
            renewed.report(&self.session.printer)?;
        }
        Ok(())
    }

    async fn drop_others(&self) -> Result<(), Fault> {
        let new = self.authorities.newest();
        let noted = self.removals()?.into_iter().map(RightsChange::NoteTrust);
        let noted = std::iter::once(RightsChange::ForgetTrust).chain(noted);
        if let Err(why) = note(self.client, noted.collect()).await {
            self.session.printer.note(not_noted(&why));
        }
        for (name, node) in self.members {
            let signature = new.sign_trust_only()?.into();
            let told = self.client.trust_only(node, new.own_pem(), signature).await;
            told.map_err(|error| fault_of(name, &error))?;
        }
        Ok(())
    }

    /// Takes the certificates from the table that are older than the new authority.
    async fn forget_clients(&self) -> Result<(), Fault> {
        let new = CertificateFacts::of(&read_certificate(&self.authorities.newest().own_pem())?)?;
        let rights = table::read(self.client, Consistency::Linearizable).await?;
        let known = Known::of(&rights);
        let (old, later): (Vec<_>, Vec<_>) = known.all().partition(|certificate| {
            since(certificate).is_some_and(|since| since < new.validity.not_before)
        });
        // An old serial number must still be able to revoke a key that lives on.
        let living: BTreeSet<_> = later.iter().filter_map(|it| it.key_entry()).collect();
        let gone = old
            .iter()
            .filter(|it| it.key_entry().is_none_or(|key| !living.contains(&key)));
        let changes: Vec<_> = gone
            .map(|it| RightsChange::ForgetIssued {
                serial: it.serial.clone(),
            })
            .collect();
        for changes in changes.chunks(CHANGES_MAX) {
            table::change(self.client, changes.to_vec()).await?;
        }
        Ok(())
    }

    /// A signed removal of each other authority in the user's `ca.pem`.
    fn removals(&self) -> Result<Vec<TrustChange>, Fault> {
        let removal = |authority: String| {
            Ok(TrustChange {
                signature: self.authorities.newest().sign_distrust(&authority)?.into(),
                trusted: false,
                authority,
            })
        };
        self.authorities
            .others()?
            .into_values()
            .map(removal)
            .collect()
    }

    /// Checks that each member trusts only the new authority. The members are asked for again,
    /// because one may have been added meanwhile.
    async fn read_back(&self) -> Result<(), Fault> {
        let new = [describe(&self.authorities.newest().own_pem())?];
        let status = self.client.cluster_status().await;
        let mut members = chosen(&status, &[])?;
        members.retain(|(_, node)| self.members.iter().all(|(_, it)| it.id != node.id));
        check_all_answer(&members, &status)?;
        for (name, node) in self.members.iter().chain(&members) {
            match self.client.authorities(node).await {
                Ok(trusted) if trusted == new => {}
                Ok(trusted) => return Err(still_trusts(name, &trusted)),
                Err(error) => return Err(again(fault_of(name, &error))),
            }
        }
        Ok(())
    }
}

fn still_trusts(name: &str, trusted: &[TrustedAuthority]) -> Fault {
    let trusted: Vec<String> = trusted.iter().map(ToString::to_string).collect();
    Fault::no(format!("{name} still trusts {}", trusted.join(" and ")))
        .with_known("somebody has the key of the new CA, or changes the files of that node")
        .with_help("run the command again, and then replace the CA once more")
}
