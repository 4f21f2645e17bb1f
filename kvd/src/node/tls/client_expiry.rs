//! Finds the certificates of clients that end soon.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::rights::RightsTable;
use raft_net::pki::{CertificateFacts, Validity};

use super::expiry;
use crate::node::gate::{Gate, Visitor};

/// How long a certificate is reported after its end.
const REPORTED_FOR: Duration = Duration::from_secs(7 * 24 * 3_600);
/// A certificate with a successor is reported for this long after its last connection.
const IN_USE_FOR: Duration = Duration::from_secs(5);

/// The certificates on which clients depend.
#[derive(Debug, Default)]
pub(in crate::node) struct ClientExpiry {
    pub(in crate::node) first_end: Option<SystemTime>,
    pub(in crate::node) warning: Option<String>,
}

impl ClientExpiry {
    /// Looks at the latest certificate of each name, and at those in use. Revoked ones do not count.
    pub(in crate::node) fn find(table: &RightsTable, gate: &Gate, now: SystemTime) -> ClientExpiry {
        // An own CA does not tell the cluster of renewals, so the table may be outdated.
        let own = CertificateFacts::of(gate.endpoint.credentials().certificate());
        let is_told = own.is_ok_and(|it| it.cluster_name().is_none());
        let issued = table
            .issued
            .iter()
            .filter(|_| is_told)
            .map(|(serial, (it, _))| {
                let not_after = UNIX_EPOCH + Duration::from_millis(it.expires_ms);
                // Nothing renews these by itself, so a short life shortens no warning.
                (
                    table.owner_of(serial, it),
                    Validity {
                        not_before: UNIX_EPOCH,
                        not_after,
                    },
                    false,
                )
            });
        let visitors = gate.seen();
        let seen = visitors.iter().filter_map(|(visitor, last)| {
            Some((
                visitor.principal.clone(),
                visitor.certificate.as_ref()?.validity,
                now < *last + IN_USE_FOR,
            ))
        });
        let (mut latest, mut needed) = (BTreeMap::new(), Vec::new());
        for (who, validity, is_in_use) in issued
            .chain(seen)
            .filter(|(who, ..)| gate.admit(who.borrowed()).is_ok())
        {
            let known = latest.entry(who.user().to_owned()).or_insert(validity);
            if known.not_after < validity.not_after {
                *known = validity;
            }
            needed.extend(is_in_use.then(|| (who.user().to_owned(), validity)));
        }
        needed.extend(latest);
        // An alert on the metric must not fire before the warning.
        needed.retain(|(_, it)| {
            now < it.not_after + REPORTED_FOR
                && (now + expiry::WARNED_BEFORE < it.not_after || expiry::end(*it, now).is_some())
        });
        needed.sort_by_key(|(_, it)| it.not_after);
        // This may check a signature, so it stops at the first certificate that passes.
        let first = needed.iter().find(|(name, validity)| {
            let is_it = |it: &Visitor| {
                it.principal.user() == name
                    && it
                        .certificate
                        .iter()
                        .any(|it| it.validity.not_after == validity.not_after)
            };
            validity.not_after <= now
                || visitors
                    .iter()
                    .find(|(it, _)| is_it(it))
                    .is_none_or(|(it, _)| gate.check(it).is_ok())
        });
        let warning = first.and_then(|(name, first)| {
            let when = expiry::end(*first, now)?;
            Some(format!("the certificate of client {name} {when}: renew or revoke it; kvctl cert list shows all"))
        });
        ClientExpiry {
            first_end: first.map(|(_, it)| it.not_after),
            warning,
        }
    }
}
