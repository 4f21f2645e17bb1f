//! The certificates of clients that the table has, or that a node has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::auth::{CertifiedKey, Credential, Principal, Role};
use kvd_api::control::{Callers, SeenClient};
use kvd_api::rights::CHANGES_MAX;
use kvd_api::rights::{Denial, Denials, Issued, RightsChange, RightsTable, Stamp};
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport};
use raft_net::Identity;
use raft_net::pki::CertificateFacts;

use crate::output::Printer;

/// The last time that can be printed, in the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_000;

/// The table remembers only certificates with a name and a serial number up to this length.
const NOTED_BYTES_MAX: usize = 64;

/// A certificate of a client.
#[derive(Clone, Default)]
pub(in crate::command) struct Certificate {
    pub(crate) name: String,
    pub(crate) serial: String,
    pub(crate) is_admin: bool,
    pub(crate) key: Option<CertifiedKey>,
    pub(crate) expires_ms: Option<u64>,
    pub(crate) issued: Option<Stamp>,
    pub(crate) last_seen_ms: Option<u64>,
    /// The serial number of the cluster's CA that has issued it, if a node has seen it.
    pub(crate) authority: Option<String>,
    /// Whether all nodes that have seen it refuse it for its end, its CA or a revocation list.
    pub(crate) is_refused: Option<bool>,
    /// The user has its file.
    pub(crate) is_in_file: bool,
}

/// What the table and the nodes know about clients.
pub(in crate::command) struct Known {
    /// By name and serial number. There are several if CAs repeat a number for another key.
    certificates: BTreeMap<(String, String), Vec<Certificate>>,
    pub(crate) denials: Denials,
    /// What each node has said, or why it has not.
    pub(crate) nodes: Vec<(String, Result<Callers, NodeError>)>,
}

impl Certificate {
    /// `None` for the certificate of a node or an authority.
    pub(crate) fn of(facts: &CertificateFacts) -> Option<Certificate> {
        let is_admin = match facts.identity.as_ref()? {
            Identity::Admin { .. } => true,
            Identity::Client { .. } => false,
            Identity::Node { .. } => return None,
        };
        Certificate::with_role(facts, is_admin)
    }

    pub(crate) fn with_role(facts: &CertificateFacts, is_admin: bool) -> Option<Certificate> {
        let end = facts.validity.not_after.duration_since(UNIX_EPOCH).ok()?;
        Some(Certificate {
            name: facts.name.clone(),
            serial: facts.serial.clone(),
            is_admin,
            key: CertifiedKey::new(&facts.key_fingerprint, facts.validity.not_before),
            expires_ms: u64::try_from(end.as_millis()).ok(),
            ..Certificate::default()
        })
    }

    pub(crate) fn denial(&self, denials: &Denials) -> Option<Denial> {
        denials.find(
            Principal::new(Role::Client, &self.name)
                .with_certificate(&self.serial, self.key)
                .borrowed(),
        )
    }

    pub(crate) fn ends_within(&self, span: Duration) -> bool {
        self.expires_ms
            .is_some_and(|ms| time(ms) < SystemTime::now() + span)
    }

    /// The changes that tell the table of it. `is_new`: no earlier revocation of its name covers it.
    pub(crate) fn notes(&self, is_new: bool) -> impl Iterator<Item = RightsChange> + use<> {
        let issued = self.expires_ms.map(|expires_ms| RightsChange::NoteIssued {
            serial: self.serial.clone(),
            certificate: Issued {
                name: self.name.clone(),
                is_admin: self.is_admin,
                expires_ms,
            },
        });
        issued.into_iter().chain(self.key_note(is_new))
    }

    pub(crate) fn key_note(&self, is_new: bool) -> Option<RightsChange> {
        Some(RightsChange::NoteKey {
            serial: self.serial.clone(),
            key: self.key?,
            is_new,
        })
    }

    /// Revokes its key for good.
    pub(crate) fn key_revocation(&self) -> Option<RightsChange> {
        Some(RightsChange::RevokeKey {
            id: self.key?.id,
            expires_ms: self.expires_ms?,
        })
    }

    /// Whether the table has its serial number for another certificate. Two CAs may both count from 1.
    pub(crate) fn collides(&self, table: &RightsTable) -> bool {
        table
            .issued
            .get(&self.serial)
            .is_some_and(|(it, _)| it.name != self.name)
            || table
                .key_of(&self.serial)
                .zip(self.key)
                .is_some_and(|(noted, own)| noted.id != own.id)
    }

    pub(crate) fn key_entry(&self) -> Option<String> {
        Some(Denials::key_entry(self.key?.id))
    }
}

impl Known {
    /// What the table alone knows.
    pub(crate) fn of(table: &RightsTable) -> Known {
        let issued = table
            .issued
            .iter()
            .map(|(serial, (it, stamp))| Certificate {
                name: it.name.clone(),
                serial: serial.clone(),
                is_admin: it.is_admin,
                key: table.key_of(serial),
                expires_ms: Some(it.expires_ms),
                issued: Some(stamp.clone()),
                ..Certificate::default()
            });
        Known {
            certificates: issued
                .map(|it| ((it.name.clone(), it.serial.clone()), vec![it]))
                .collect(),
            denials: Denials::of(table.denial_entries()),
            nodes: Vec::new(),
        }
    }

    /// Asks each node for what it knows by itself, so no quorum is needed.
    pub(crate) async fn ask(table: &RightsTable, client: &Client, status: &ClusterStatus) -> Known {
        let mut known = Known::of(table);
        for node in &status.nodes {
            let callers = known.ask_node(client, node).await;
            known.nodes.push((name_of(node), callers));
        }
        known
    }

    async fn ask_node(&mut self, client: &Client, node: &NodeReport) -> Result<Callers, NodeError> {
        node.status
            .as_ref()
            .map_err(|found| NodeError::Unreachable(found.clone()))?;
        let mut callers = client.callers(node, true).await?;
        for seen in callers.seen.drain(..) {
            let known = self.see(seen.client, seen.key);
            (known.key, known.expires_ms, known.authority) =
                (Some(seen.key), Some(seen.expires_ms), seen.authority);
            *known.is_refused.get_or_insert(true) &= seen.is_refused;
        }
        Ok(callers)
    }

    /// Adds the certificate in a file of the user.
    pub(crate) fn add(&mut self, certificate: Certificate) {
        let known = self.entry(&certificate.name, &certificate.serial, certificate.key);
        *known = Certificate {
            is_in_file: true,
            ..certificate
        };
    }

    fn entry(&mut self, name: &str, serial: &str, key: Option<CertifiedKey>) -> &mut Certificate {
        let all = self
            .certificates
            .entry((name.to_owned(), serial.to_owned()))
            .or_default();
        let fits = |it: &Certificate| {
            it.key
                .zip(key)
                .is_none_or(|(known, new)| known.id == new.id)
        };
        let at = all.iter().position(fits).unwrap_or_else(|| {
            all.push(Certificate::default());
            all.len() - 1
        });
        &mut all[at]
    }

    fn see(&mut self, seen: SeenClient, key: CertifiedKey) -> &mut Certificate {
        let known = self.entry(&seen.name, &seen.serial, Some(key));
        (known.name, known.serial, known.is_admin) = (seen.name, seen.serial, seen.is_admin);
        known.last_seen_ms = known.last_seen_ms.max(Some(seen.last_ms));
        known
    }

    /// In the order of their names.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Certificate> {
        self.certificates.values().flatten()
    }

    /// Those that some node may serve.
    pub(crate) fn valid(&self) -> impl Iterator<Item = &Certificate> {
        self.all().filter(|it| {
            it.denial(&self.denials).is_none()
                && !it.ends_within(Duration::ZERO)
                && it.is_refused != Some(true)
        })
    }

    /// The certificate with this serial number, unless the text is the name of a client.
    pub(crate) fn by_serial(&self, text: &str) -> Option<&Certificate> {
        let found = self
            .all()
            .filter(|it| Credential::of_serial(&it.serial) == Credential::of_serial(text))
            .min_by_key(|it| !it.is_in_file);
        found.filter(|_| self.all().all(|it| it.name != text))
    }

    /// The changes that tell the table the keys of a name, with room for two more. It revokes the other
    /// certificates by their dates.
    pub(crate) fn notes_of(&self, name: &str, table: &RightsTable) -> Vec<RightsChange> {
        let mut own: Vec<_> = self.all().filter(|it| it.name == name).collect();
        own.sort_by_key(|it| std::cmp::Reverse((it.is_in_file, it.last_seen_ms)));
        let mut serials = BTreeSet::new();
        let changes = own.into_iter().flat_map(|it| {
            let fits = name.len().max(it.serial.len()) <= NOTED_BYTES_MAX;
            if !fits || it.collides(table) || !serials.insert(&it.serial) {
                Vec::from_iter(it.key_revocation())
            } else if table.key_of(&it.serial).is_none() || !table.issued.contains_key(&it.serial) {
                it.notes(false).collect()
            } else {
                Vec::new()
            }
        });
        changes.take(CHANGES_MAX - 2).collect()
    }

    /// Whether a text looks like a serial number or a key, and is no known name. `db1` may be a name.
    pub(crate) fn is_number(&self, text: &str) -> bool {
        let digits = text.strip_prefix("key:").unwrap_or(text);
        let is_word = digits.len() < 4 && digits.starts_with(char::is_lowercase);
        digits.chars().all(|c| c.is_ascii_hexdigit() || c == ':')
            && !is_word
            && self.all().all(|it| it.name != text)
    }

    /// Names the nodes that have not told all. Returns whether there are none.
    pub(crate) fn note_gaps(&self, printer: &Printer) -> bool {
        for (name, callers) in &self.nodes {
            if let Err(why) = callers {
                printer.note(format_args!(
                    "note: not all clients of {name} are known: {why}"
                ));
            }
        }
        self.nodes.iter().all(|(_, callers)| callers.is_ok())
    }
}

/// A time in milliseconds since 1970, as far as it can be printed.
pub(in crate::command) fn time(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms.min(TIME_MS_MAX))
}

pub(in crate::command) fn answering(status: &ClusterStatus) -> impl Iterator<Item = &NodeReport> {
    status.nodes.iter().filter(|node| node.status.is_ok())
}

pub(in crate::command) fn name_of(node: &NodeReport) -> String {
    node.name.as_ref().unwrap_or(&node.address).clone()
}
