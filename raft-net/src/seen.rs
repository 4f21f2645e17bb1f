//! Remembers which clients have connected, so that a mistyped name in a deny list can be noticed.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use rustls_pki_types::CertificateDer;

use crate::credentials::{normal_serial, serial_of};
use crate::identity::Identity;

/// Names and serial numbers that are remembered; about 6 MiB. Later ones count as not seen.
const ENTRIES_MAX: usize = 65_536;

/// The names and serial numbers of verified clients.
#[derive(Debug, Default)]
pub(crate) struct SeenClients(Mutex<BTreeSet<String>>);

impl SeenClients {
    pub(crate) fn note(&self, certificate: &CertificateDer<'_>) {
        let owner = Identity::from_certificate(certificate);
        if let Ok(Identity::Client { name, .. } | Identity::Admin { name, .. }) = owner {
            self.note_as(name, certificate);
        }
    }

    pub(crate) fn note_as(&self, name: String, certificate: &CertificateDer<'_>) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.len() < ENTRIES_MAX {
            seen.insert(name);
            seen.extend(serial_of(certificate));
        }
    }

    pub(crate) fn contains(&self, who: &str) -> bool {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.contains(who) || seen.contains(&normal_serial(who))
    }
}
