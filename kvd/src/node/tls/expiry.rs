//! Warnings about certificates that end soon. Pure: the time is an argument.

use std::time::{Duration, SystemTime};

use kvd_api::wording::counted;
use raft_net::pki::{CertificateFacts, Validity};
use raft_net::{CertificateDer, Credentials, Foreign};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// How long before its end a certificate gets a warning.
pub(super) const WARNED_BEFORE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A certificate with a shorter validity than [`WARNED_BEFORE`] gets the warning in the last third
/// of its validity.
const VALIDITY_PARTS: u32 = 3;

/// One warning for each certificate that has ended or ends soon, with the command that renews it.
pub(crate) fn warnings(credentials: &Credentials, now: SystemTime) -> Vec<String> {
    let own = own_end(credentials.certificate(), credentials.expires(), now);
    let own = own.map(|when| format!("the certificate {when}: kvctl cert renew"));
    let command = match credentials.authorities() {
        [_] => "kvctl cert renew --authority",
        _ => "kvctl cert retire",
    };
    let warning = |certificate| {
        // Credentials hold only certificates that could be parsed.
        let when = end(Validity::of(certificate).ok()?, now)?;
        Some(format!("the CA certificate {when}: {command}"))
    };
    own.into_iter()
        .chain(credentials.authorities().iter().filter_map(warning))
        .collect()
}

/// The same for certificates that another program renews, usually when a third of their time is
/// left.
pub(crate) fn mounted_warnings(credentials: &Credentials, now: SystemTime) -> Vec<String> {
    if let Some(files) = credentials.peer_files() {
        let end = files
            .certificate()
            .and_then(|it| own_end(it, files.expires()?, now));
        return Vec::from_iter(
            end.map(|when| {
                format!("the certificate of --peer-cert-file {when}: replace its files")
            }),
        );
    }
    let mut chain = credentials.issued_chain();
    // The chain does not need those that end before it.
    chain.retain(|it| Validity::of(it).is_ok_and(|it| it.not_after >= credentials.expires()));
    let warning = |certificate| {
        let validity = Validity::of(certificate).ok()?;
        let total = validity
            .not_after
            .duration_since(validity.not_before)
            .ok()?;
        let when = end(validity, now).filter(|_| validity.not_after <= now + total / 4)?;
        Some(format!(
            "a certificate in cluster.certs_dir {when}: renew it with its CA"
        ))
    };
    chain
        .iter()
        .chain(credentials.authorities())
        .filter_map(warning)
        .collect()
}

/// The warnings about `etcd.cert`, `etcd.client_ca` and `etcd.client_crl`, which kvd cannot renew.
pub(crate) fn foreign_warnings(foreign: &Foreign, now: SystemTime) -> Vec<String> {
    let own = foreign
        .certificate()
        .and_then(|it| own_end(it, foreign.expires()?, now));
    let own = own.map(|when| format!("the certificate of etcd.cert {when}: replace its files"));
    let outdated = foreign.revocation_lists().iter().find_map(|list| {
        let (issuer, late) = (
            &list.issuer,
            span(now.duration_since(list.next_update?).ok()?),
        );
        Some(format!(
            "the list of {issuer:?} in etcd.client_crl expired {late} ago, and may lack revocations"
        ))
    });
    // A bundle may keep CAs that ended long ago, and that nobody needs.
    let ending = foreign.authorities().iter().find_map(|authority| {
        let facts = CertificateFacts::of(authority).ok()?;
        let when = end(facts.validity, now).filter(|_| facts.validity.not_after >= now)?;
        let name = facts.common_name;
        Some(format!(
            "the CA {name:?} in etcd.client_ca {when}, and its clients lose access then"
        ))
    });
    own.into_iter().chain(ending).chain(outdated).collect()
}

/// As [`end`], for a certificate whose chain ends at `not_after`.
fn own_end(
    certificate: &CertificateDer<'_>,
    not_after: SystemTime,
    now: SystemTime,
) -> Option<String> {
    end(
        Validity {
            not_after,
            ..Validity::of(certificate).ok()?
        },
        now,
    )
}

/// `expires in 12 days`, if the end is near enough for a warning.
pub(super) fn end(validity: Validity, now: SystemTime) -> Option<String> {
    let Validity {
        not_before,
        not_after,
    } = validity;
    let left = match not_after.duration_since(now) {
        Ok(left) => left,
        Err(late) => return Some(format!("expired {} ago", span(late.duration()))),
    };
    let total = not_after.duration_since(not_before).unwrap_or_default();
    let warned_before = if total < WARNED_BEFORE {
        total / VALIDITY_PARTS
    } else {
        WARNED_BEFORE
    };
    (left <= warned_before).then(|| format!("expires in {}", span(left)))
}

/// The time in the largest unit of which there are at least two.
fn span(time: Duration) -> String {
    let units = [(DAY, "day"), (HOUR, "hour"), (MINUTE, "minute")];
    let mut fitting = units.into_iter().filter(|(unit, _)| time >= *unit * 2);
    let (unit, name) = fitting.next().unwrap_or((SECOND, "second"));
    counted(time.as_secs() / unit.as_secs(), name)
}

#[cfg(test)]
mod tests {
    use raft_net::ClusterId;
    use raft_net::pki::Authority;

    use super::*;

    fn end_of(total: Duration, left: Duration) -> Option<String> {
        let now = SystemTime::UNIX_EPOCH + 1000 * DAY;
        let not_after = now + left;
        let not_before = not_after - total;
        let validity = Validity {
            not_before,
            not_after,
        };
        end(validity, now)
    }

    #[test]
    fn end_is_worth_a_warning_from_thirty_days_before() {
        assert_eq!(end_of(365 * DAY, 31 * DAY), None);
        let soon = end_of(365 * DAY, 30 * DAY);
        assert_eq!(soon.as_deref(), Some("expires in 30 days"));
        let soon = end_of(365 * DAY, 47 * HOUR);
        assert_eq!(soon.as_deref(), Some("expires in 47 hours"));
    }

    #[test]
    fn end_of_a_short_validity_is_worth_a_warning_in_its_last_third() {
        assert_eq!(end_of(MINUTE, 21 * SECOND), None);
        let soon = end_of(MINUTE, 20 * SECOND);
        assert_eq!(soon.as_deref(), Some("expires in 20 seconds"));
        assert_eq!(end_of(9 * DAY, 4 * DAY), None);
        assert!(end_of(9 * DAY, 3 * DAY).is_some());
    }

    #[test]
    fn warnings_name_the_command_that_helps() {
        let authority = Authority::create(ClusterId(1), "short", 6).unwrap();
        let own = authority.issue_client("app", 3).unwrap();
        let (ca, cert, key) = (authority.ca_pem(), own.cert_pem, own.key_pem);
        let loaded = Credentials::from_pem(ca.as_bytes(), cert.as_bytes(), key.as_bytes());
        let at = |days: u32| warnings(loaded.as_ref().unwrap(), SystemTime::now() + DAY * days);
        assert!(at(0).is_empty());
        let expected = [
            "the certificate expired 2 days ago: kvctl cert renew",
            "the CA certificate expires in 23 hours: kvctl cert renew --authority",
        ];
        assert_eq!(at(5), expected);
    }

    #[test]
    fn certificate_that_has_ended_says_since_when() {
        let now = SystemTime::UNIX_EPOCH + 1000 * DAY;
        let validity = Validity {
            not_before: now - 9 * DAY,
            not_after: now - 3 * DAY,
        };
        assert_eq!(end(validity, now).as_deref(), Some("expired 3 days ago"));
    }
}
