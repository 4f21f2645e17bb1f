//! `kvctl lease revoke --without-keys`: frees the memory of leases that hold nothing.

use futures_util::future::join_all;
use kvd_api::lease::LeaseInfo;
use kvd_api::protocol::Refusal;
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};

use crate::cli::Global;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::{Answer, all_leases};
use crate::document::leases::LeasesRevoked;
use crate::fault::Fault;
use crate::output::{Printer, Sentence};

/// The leases that are checked and revoked at a time.
const BATCH: u32 = 256;

pub(super) async fn preview(client: &Client) -> Result<Answer, Fault> {
    let revoked = keyless(&all_leases(client).await?).count() as u64;
    Ok(Answer::done(Sentence {
        text: format!("{} would be revoked", counted(revoked, "lease")),
        facts: LeasesRevoked {
            revoked,
            deleted: 0,
            dry_run: Some(true),
        },
    }))
}

pub(super) async fn revoke(
    client: &Client,
    global: &Global,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let all = all_leases(client).await?;
    let leases = counted(keyless(&all).count(), "lease");
    name_cluster(client, printer, &format!("revoking {leases} without keys")).await?;
    confirm(&format!("Revoke {leases}?"), global)?;
    let mut facts = LeasesRevoked::default();
    for batch in all.chunks(BATCH as usize) {
        if let Err(error) = revoke_batch(client, batch, &mut facts).await {
            let known = format!("at least {} revoked", counted(facts.revoked, "lease"));
            return Err(Fault::from(error).among_other_writes().with_known(known));
        }
    }
    let leases = counted(facts.revoked, "lease");
    let text = format!(
        "{leases} revoked, {} deleted",
        counted(facts.deleted, "key")
    );
    Ok(Answer::confirmed(Sentence { text, facts }, printer))
}

/// Reads the leases again, to spare those that have got a key since they were listed.
async fn revoke_batch(
    client: &Client,
    listed: &[LeaseInfo],
    facts: &mut LeasesRevoked,
) -> Result<(), ClientError> {
    let (present, _) = client.leases(listed[0].id.saturating_sub(1), BATCH).await?;
    let ids = keyless(&present).filter(|id| keyless(listed).any(|it| it == *id));
    for answer in join_all(ids.map(|id| client.revoke_lease(id))).await {
        if !matches!(
            answer,
            Err(ClientError::Refused(Refusal::NoSuchLease { .. }))
        ) {
            facts.deleted += answer?;
            facts.revoked += 1;
        }
    }
    Ok(())
}

fn keyless(leases: &[LeaseInfo]) -> impl Iterator<Item = u64> {
    leases.iter().filter(|it| it.keys == 0).map(|it| it.id)
}
