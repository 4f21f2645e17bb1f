//! The clients that the application has revoked.
//!
//! Unlike the deny list of the credentials, this list outlasts a reload and never refuses a node.

use std::collections::BTreeSet;

use rustls_pki_types::CertificateDer;

use crate::credentials::{normal_serial, serial_of};

/// Each entry counts as a name and as a serial number, as in a deny list.
#[derive(Debug, Default)]
pub(crate) struct RevokedClients {
    names: BTreeSet<String>,
    serials: BTreeSet<String>,
}

impl RevokedClients {
    pub(crate) fn of(names: BTreeSet<String>) -> RevokedClients {
        let serials = names.iter().map(|it| normal_serial(it)).collect();
        RevokedClients { names, serials }
    }

    pub(crate) fn contains(&self, name: &str, certificate: &CertificateDer<'_>) -> bool {
        let has_serial = || serial_of(certificate).is_some_and(|it| self.serials.contains(&it));
        !self.names.is_empty() && (self.names.contains(name) || has_serial())
    }
}
