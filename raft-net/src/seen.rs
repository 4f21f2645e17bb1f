//! Remembers which clients have connected, and when. So an administrator can notice a mistyped name
//! in a deny list, and a certificate that nobody uses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use rustls_pki_types::CertificateDer;

use crate::credentials::{normal_serial, serial_of};
use crate::identity::Identity;

/// Certificates that are remembered; about 6 MiB. Later ones count as not seen.
const CERTIFICATES_MAX: usize = 32_768;

/// The certificate of a client that has completed a handshake. It may have been refused then.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeenClient {
    /// The name of the client.
    pub name: String,
    /// The serial number in hexadecimal digits, as in a deny list.
    pub serial: String,
    /// The certificate has the identity of an administrator.
    pub is_admin: bool,
    /// When it last had a connection.
    pub last: SystemTime,
}

/// The verified clients. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenClients(Arc<Mutex<BySerial>>);

#[derive(Debug, Default)]
struct BySerial {
    clients: BTreeMap<String, SeenClient>,
    open_connections: BTreeMap<String, usize>,
}

/// Lets a certificate count as connected until it is dropped.
#[derive(Debug)]
pub(crate) struct Visit {
    seen: SeenClients,
    serial: String,
}

impl SeenClients {
    /// Notes a connection. The certificate is listed only once its owner is known.
    pub(crate) fn visit(&self, certificate: &CertificateDer<'_>) -> Option<Visit> {
        match Identity::from_certificate(certificate) {
            Ok(Identity::Client { name, .. }) => self.note_as(name, false, certificate),
            Ok(Identity::Admin { name, .. }) => self.note_as(name, true, certificate),
            Ok(Identity::Node { .. }) | Err(_) => {}
        }
        let (seen, serial) = (self.clone(), serial_of(certificate)?);
        *self
            .lock()
            .open_connections
            .entry(serial.clone())
            .or_default() += 1;
        Some(Visit { seen, serial })
    }

    pub(crate) fn note_as(&self, name: String, is_admin: bool, certificate: &CertificateDer<'_>) {
        let Some(serial) = serial_of(certificate) else {
            return;
        };
        let clients = &mut self.lock().clients;
        if clients.len() < CERTIFICATES_MAX || clients.contains_key(&serial) {
            let client = SeenClient {
                name,
                serial: serial.clone(),
                is_admin,
                last: SystemTime::now(),
            };
            clients.insert(serial, client);
        }
    }

    pub(crate) fn contains(&self, who: &str) -> bool {
        let clients = &self.lock().clients;
        clients.contains_key(&normal_serial(who)) || clients.values().any(|it| it.name == who)
    }

    pub(crate) fn all(&self) -> Vec<SeenClient> {
        let (seen, now) = (self.lock(), SystemTime::now());
        let current = |client: &SeenClient| {
            let is_connected = seen.open_connections.contains_key(&client.serial);
            SeenClient {
                last: if is_connected { now } else { client.last },
                ..client.clone()
            }
        };
        seen.clients.values().map(current).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BySerial> {
        // Every critical section leaves the maps consistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        let mut seen = self.seen.lock();
        if let Some(client) = seen.clients.get_mut(&self.serial) {
            client.last = SystemTime::now();
        }
        if let Some(count) = seen.open_connections.get_mut(&self.serial) {
            *count -= 1;
            if *count == 0 {
                seen.open_connections.remove(&self.serial);
            }
        }
    }
}
