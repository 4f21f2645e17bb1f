//! `kvctl lease`: keys that disappear with their owner.

mod keyless;

use std::time::Duration;

use kvd_api::lease::LeaseInfo;
use kvd_api::protocol::Refusal;
use kvd_api::wording::counted;
use kvd_client::client::{Client, ClientError};
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cli::{Global, LeaseVerb};
use crate::command::confirm::name_cluster;
use crate::command::table::table;
use crate::command::{Answer, all_leases};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::failure::ErrorKind;
use crate::document::leases::{Lease, LeaseGranted, LeaseList, LeaseRenewed, LeaseRevoked};
use crate::duration::{format_duration, rounded};
use crate::fault::Fault;
use crate::output::{Sentence, View, record};
use crate::signals::Signals;

/// A lease is renewed this often during its time to live.
const RENEWALS_PER_TTL: u32 = 3;

/// Pause before a renewal is repeated that has failed.
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn run(
    verb: LeaseVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let answer = match verb {
        LeaseVerb::Grant { ttl } => grant(&client, ttl).await,
        LeaseVerb::KeepAlive { id, once: true } => keep_once(&client, id, session).await,
        LeaseVerb::KeepAlive { id, .. } => {
            let mut signals = Signals::listen()?;
            let failed = signals.interrupt(keep_alive(&client, id, session)).await;
            failed.map_or(Ok(Answer::printed()), Err)
        }
        LeaseVerb::Revoke {
            id: Some(id),
            dry_run,
            if_exists,
            ..
        } => {
            let revoked = if dry_run {
                preview_revoke(&client, id).await
            } else {
                revoke(&client, id, session).await
            };
            revoked.or_else(|fault| match fault.kind() {
                ErrorKind::NoSuchLease { .. } if if_exists => {
                    let facts = LeaseRevoked {
                        id,
                        deleted: 0,
                        dry_run: dry_run.then_some(true),
                    };
                    Ok(Answer::already(fault.what, facts, &session.printer))
                }
                _ => Err(fault),
            })
        }
        LeaseVerb::Revoke { dry_run: true, .. } => keyless::preview(&client).await,
        LeaseVerb::Revoke { .. } => keyless::revoke(&client, global, &session.printer).await,
        LeaseVerb::List => list(&client).await,
        LeaseVerb::Show { id } => find(&client, id)
            .await
            .map(|lease| Answer::done(Leases(vec![lease]))),
    };
    client.close().await;
    answer
}

async fn grant(client: &Client, ttl: Duration) -> Result<Answer, Fault> {
    let id = client.grant_lease(ttl).await?;
    Ok(Answer::done(Sentence {
        text: id.to_string(),
        facts: LeaseGranted {
            id,
            text: id.to_string(),
        },
    }))
}

async fn keep_once(client: &Client, id: u64, session: &Session) -> Result<Answer, Fault> {
    let ttl = client.keep_lease(id).await?;
    let text = format!("lease {id} lasts {} more", format_duration(ttl));
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let facts = LeaseRenewed { id, ttl_ms };
    Ok(Answer::confirmed(
        Sentence { text, facts },
        &session.printer,
    ))
}

/// Renews a lease until that cannot succeed any more.
async fn keep_alive(client: &Client, id: u64, session: &Session) -> Fault {
    let mut is_told = false;
    loop {
        let asked = Instant::now();
        match client.keep_lease(id).await {
            Ok(ttl) => {
                is_told = false;
                sleep_until(asked + ttl / RENEWALS_PER_TTL).await;
            }
            // The lease does not end while the cluster can accept no renewal.
            Err(
                error @ (ClientError::NoQuorum { .. }
                | ClientError::Unreachable(_)
                | ClientError::Refused(Refusal::NoSpace | Refusal::Overloaded { .. })),
            ) => {
                if !std::mem::replace(&mut is_told, true) {
                    session
                        .printer
                        .note(Fault::from(error).as_note("trying again"));
                }
                sleep(PAUSE).await;
            }
            Err(error) => return error.into(),
        }
    }
}

async fn revoke(client: &Client, id: u64, session: &Session) -> Result<Answer, Fault> {
    name_cluster(client, &session.printer, &format!("revoking lease {id}")).await?;
    let keys = client.revoke_lease(id).await?;
    let sentence = Sentence {
        text: format!("lease {id} revoked, {} deleted", counted(keys, "key")),
        facts: LeaseRevoked {
            id,
            deleted: keys,
            dry_run: None,
        },
    };
    Ok(Answer::confirmed(sentence, &session.printer))
}

async fn preview_revoke(client: &Client, id: u64) -> Result<Answer, Fault> {
    let keys = find(client, id).await?.keys;
    Ok(Answer::done(Sentence {
        text: format!(
            "lease {id} would be revoked, {} would be deleted",
            counted(keys, "key")
        ),
        facts: LeaseRevoked {
            id,
            deleted: keys,
            dry_run: Some(true),
        },
    }))
}

async fn list(client: &Client) -> Result<Answer, Fault> {
    Ok(Answer::done(Leases(all_leases(client).await?)))
}

async fn find(client: &Client, id: u64) -> Result<LeaseInfo, Fault> {
    let (leases, _) = client.leases(id.saturating_sub(1), 1).await?;
    match leases.into_iter().find(|lease| lease.id == id) {
        Some(lease) => Ok(lease),
        None => {
            Err(Fault::no(format!("there is no lease {id}"))
                .with_kind(ErrorKind::NoSuchLease { id }))
        }
    }
}

struct Leases(Vec<LeaseInfo>);

impl View for Leases {
    fn human(&self) -> Vec<u8> {
        let row = |lease: &LeaseInfo| {
            let [ttl, left] =
                [lease.ttl_ms, lease.left_ms].map(|ms| rounded(Duration::from_millis(ms)));
            vec![lease.id.to_string(), ttl, left, lease.keys.to_string()]
        };
        let rows: Vec<_> = self.0.iter().map(row).collect();
        table(&["LEASE", "TTL", "LEFT", "KEYS"], &rows).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let lines = self.0.iter().flat_map(|lease| {
            let numbers = [lease.id, lease.ttl_ms, lease.left_ms, lease.keys];
            let numbers = numbers.map(|number| number.to_string());
            record(numbers.iter().map(String::as_bytes))
        });
        lines.collect()
    }

    fn json(&self) -> Value {
        let lease = |lease: &LeaseInfo| Lease {
            id: lease.id,
            text: lease.id.to_string(),
            ttl_ms: lease.ttl_ms,
            left_ms: lease.left_ms,
            keys: lease.keys,
        };
        let leases = self.0.iter().map(lease).collect();
        LeaseList { leases }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("leases")
    }
}
