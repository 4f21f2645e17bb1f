//! What `kvctl cert renew` has done with each certificate, in all formats.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_client::client::NodeReport;
use raft_net::pki::{CertificateFacts, Changes, read_certificate};
use serde_json::Value;

use crate::command::admin::authorities::Authorities;
use crate::command::admin::cert::shown;
use crate::document::Document as _;
use crate::document::access::{Renewal, Renewals};
use crate::fault::Fault;
use crate::output::{Printer, View, record};

/// Whose certificate it is.
pub(super) enum Owner {
    Node(String),
    File(PathBuf),
}

/// How a new certificate differs from the one before.
pub(super) struct Outcome {
    ends: SystemTime,
    has_new_key: bool,
    keeps_ed25519_key: bool,
    /// The file of the new key, unless a node has it.
    key_file: Option<PathBuf>,
    added_hosts: Vec<String>,
    removed_hosts: Vec<String>,
    /// What could not be changed, and why.
    note: Option<String>,
}

/// The result for one certificate: what has changed, or why it was not renewed.
pub(in crate::command::admin::cert) struct Renewed {
    what: Owner,
    outcome: Result<Outcome, String>,
}

impl Owner {
    pub(super) fn of(node: &NodeReport) -> Owner {
        Owner::Node(node.name.as_ref().unwrap_or(&node.address).clone())
    }
}

impl Outcome {
    pub(super) fn of(old: &CertificateFacts, changes: &Changes, ends: SystemTime) -> Outcome {
        let new_hosts = changes.hosts.as_ref().unwrap_or(&old.hosts);
        let without = |all: &[String], others: &[String]| {
            all.iter()
                .filter(|host| !others.contains(host))
                .cloned()
                .collect()
        };
        Outcome {
            ends,
            has_new_key: changes.key.is_some(),
            keeps_ed25519_key: old.has_ed25519_key && changes.key.is_none(),
            key_file: None,
            added_hosts: without(new_hosts, &old.hosts),
            removed_hosts: without(&old.hosts, new_hosts),
            note: None,
        }
    }

    pub(super) fn with_key_in(self, file: &Path) -> Outcome {
        let key_file = Some(file.to_owned());
        Outcome { key_file, ..self }
    }

    pub(super) fn with_note(self, note: String) -> Outcome {
        let note = Some(note);
        Outcome { note, ..self }
    }

    fn sentence(&self) -> String {
        let mut parts = vec![format!("renewed until {}", shown(self.ends))];
        match &self.key_file {
            Some(file) => parts.push(format!("new P-256 key in {}", file.display())),
            None if self.has_new_key => parts.push("new P-256 key".to_owned()),
            None => {}
        }
        for (verb, hosts) in [
            ("added", &self.added_hosts),
            ("removed", &self.removed_hosts),
        ] {
            if !hosts.is_empty() {
                parts.push(format!("{verb} {}", hosts.join(", ")));
            }
        }
        parts.join("; ")
    }
}

impl Renewed {
    pub(super) fn new(what: Owner, outcome: Result<Outcome, String>) -> Renewed {
        Renewed { what, outcome }
    }

    pub(super) fn with_note(self, note: String) -> Renewed {
        let outcome = self.outcome.map(|outcome| outcome.with_note(note));
        Renewed { outcome, ..self }
    }

    /// Says how to replace an Ed25519 key in a file, if the certificate has one.
    pub(super) fn with_note_on_key(self) -> Renewed {
        let note = "its key is Ed25519, which some gRPC clients refuse; --new-key replaces it";
        if self.outcome.as_ref().is_ok_and(|it| it.keeps_ed25519_key) {
            self.with_note(note.to_owned())
        } else {
            self
        }
    }

    /// The second renewal of a file in one run. The report includes what the first did to the key.
    pub(super) fn after(mut self, first: Renewed) -> Renewed {
        if let (Ok(second), Ok(first)) = (&mut self.outcome, first.outcome) {
            second.has_new_key |= first.has_new_key;
            second.key_file = second.key_file.take().or(first.key_file);
        }
        self
    }

    /// Why the certificate was not renewed.
    pub(super) fn error(&self) -> Option<&str> {
        self.outcome.as_ref().err().map(String::as_str)
    }

    pub(super) fn note(&self) -> Option<String> {
        let note = self.outcome.as_ref().ok()?.note.as_ref()?;
        Some(format!("note: {}: {note}", self.name()))
    }

    pub(super) fn authority(authorities: &Authorities) -> Result<Renewed, Fault> {
        let certificate = read_certificate(authorities.newest().ca_pem())?;
        let facts = CertificateFacts::of(&certificate)?;
        let outcome = Outcome::of(&facts, &Changes::default(), facts.validity.not_after);
        Ok(Renewed {
            what: Owner::File(authorities.ca_file.clone()),
            outcome: Ok(outcome),
        })
    }

    /// Prints what was done as a note. Fails unless the certificate was renewed.
    pub(in crate::command::admin::cert) fn report(&self, printer: &Printer) -> Result<(), Fault> {
        if self.outcome.is_err() {
            return Err(Fault::no(self.sentence()));
        }
        printer.note(self.sentence());
        self.note().into_iter().for_each(|note| printer.note(note));
        Ok(())
    }

    fn name(&self) -> String {
        match &self.what {
            Owner::Node(name) => name.clone(),
            Owner::File(file) => file.display().to_string(),
        }
    }

    pub(super) fn sentence(&self) -> String {
        match &self.outcome {
            Ok(outcome) => format!("{}: {}", self.name(), outcome.sentence()),
            Err(why) => format!("{}: not renewed: {why}", self.name()),
        }
    }
}

pub(super) struct Report(pub(super) Vec<Renewed>);

impl View for Report {
    fn human(&self) -> Vec<u8> {
        let line = |it: &Renewed| format!("{}\n", it.sentence());
        self.0.iter().map(line).collect::<String>().into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |it: &Renewed| {
            let (word, rest) = match &it.outcome {
                Ok(outcome) => ("renewed", shown(outcome.ends)),
                Err(why) => ("failed", why.clone()),
            };
            record([it.name().as_bytes(), word.as_bytes(), rest.as_bytes()])
        };
        self.0.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        let one = |it: &Renewed| {
            let (node, file) = match &it.what {
                Owner::Node(name) => (Some(name.clone()), None),
                Owner::File(file) => (None, Some(file.display().to_string())),
            };
            let outcome = it.outcome.as_ref().ok();
            Renewal {
                node,
                file,
                renewed: it.outcome.is_ok(),
                expires: outcome.map(|it| shown(it.ends)),
                new_key: outcome.is_some_and(|it| it.has_new_key),
                added_hosts: outcome.map(|it| it.added_hosts.clone()).unwrap_or_default(),
                removed_hosts: outcome
                    .map(|it| it.removed_hosts.clone())
                    .unwrap_or_default(),
                error: it.error().map(str::to_owned),
            }
        };
        let certificates = self.0.iter().map(one).collect();
        Renewals { certificates }.to_json()
    }
}
