//! The certificates that callers have shown, for reports about them.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use kvd_api::auth::Role;
use kvd_api::control::{CHART_ADMIN, SEEN_CLIENTS_MAX, SeenCertificate, SeenClient};
use raft_net::{CertificateDer, serial_of};

use super::{Gate, Invalid, Visitor};

/// The visitors by a hash of their certificate, each with the time when it was last shown.
#[derive(Default)]
pub(super) struct Seen {
    visitors: HashMap<u64, (Arc<Visitor>, Instant)>,
    hashes: RandomState,
}

impl Seen {
    pub(super) fn find(
        &mut self,
        chain: &[CertificateDer<'static>],
        is_foreign: bool,
    ) -> Option<Arc<Visitor>> {
        let (visitor, last) = self
            .visitors
            .get_mut(&self.hashes.hash_one(&chain.first()?[..]))?;
        *last = Instant::now();
        let known = visitor.certificate.as_ref()?;
        (known.chain == chain && known.is_foreign == is_foreign).then(|| visitor.clone())
    }

    pub(super) fn add(&mut self, certificate: &CertificateDer<'_>, visitor: &Arc<Visitor>) {
        let is_job = |it: &Visitor| {
            it.principal.role == Role::Admin && it.principal.borrowed().user() == CHART_ADMIN
        };
        if is_job(visitor) {
            self.visitors.retain(|_, (it, _)| !is_job(it));
        }
        self.visitors.insert(
            self.hashes.hash_one(&certificate[..]),
            (visitor.clone(), Instant::now()),
        );
        if self.visitors.len() > SEEN_CLIENTS_MAX
            && let Some((&oldest, _)) = self
                .visitors
                .iter()
                .min_by_key(|(_, (it, last))| (it.principal.role == Role::Admin, *last))
        {
            self.visitors.remove(&oldest);
        }
    }
}

impl Gate {
    /// The visitors with certificates, and when each last had a connection. The latest comes first.
    pub(in crate::node) fn seen(&self) -> Vec<(Arc<Visitor>, SystemTime)> {
        let connected = self.endpoint.seen_clients().into_iter();
        let connected: HashMap<String, SystemTime> =
            connected.map(|it| (it.serial, it.last)).collect();
        let with_time = |(visitor, shown): &(Arc<Visitor>, Instant)| {
            let last = visitor
                .certificate
                .as_ref()
                .and_then(|it| connected.get(&it.serial).copied());
            (
                visitor.clone(),
                last.unwrap_or_else(|| SystemTime::now() - shown.elapsed()),
            )
        };
        let mut seen: Vec<_> = self.seen.lock().visitors.values().map(with_time).collect();
        seen.sort_by_key(|(_, last)| std::cmp::Reverse(*last));
        seen
    }

    /// The same with the verdict about each. It checks a signature for each one.
    pub(in crate::node) fn report(&self) -> Vec<SeenCertificate> {
        let credentials = self.endpoint.credentials();
        let reported = |(visitor, last): (Arc<Visitor>, SystemTime)| {
            let (who, certificate) = (visitor.principal.borrowed(), visitor.certificate.as_ref()?);
            Some(SeenCertificate {
                client: SeenClient {
                    name: who.user().to_owned(),
                    serial: certificate.serial.clone(),
                    is_admin: who.role == Role::Admin,
                    last_ms: unix_ms(last),
                },
                key: who.key()?,
                expires_ms: unix_ms(certificate.validity.not_after),
                authority: credentials
                    .issuer_of(&certificate.chain)
                    .and_then(serial_of),
                is_refused: matches!(self.check(&visitor), Err(Invalid::Certificate(_))),
            })
        };
        self.seen().into_iter().filter_map(reported).collect()
    }
}

fn unix_ms(time: SystemTime) -> u64 {
    let since = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
