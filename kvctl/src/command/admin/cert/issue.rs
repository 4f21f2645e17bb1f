//! `kvctl cert issue`: makes a certificate for a person or a program.

use std::fs;
use std::path::{Path, PathBuf};

use kvd_client::durable_file;
use raft_net::Identity;
use raft_net::pki::{CertificateFacts, PkiError, read_certificate};
use serde_json::Value;

use super::{load_authorities, shown};
use crate::cli::{Global, IssueArgs};
use crate::command::Answer;
use crate::connect::certificate_files;
use crate::document::Document as _;
use crate::document::access::CertificateIssued;
use crate::fault::Fault;
use crate::output::{View, record};

pub(super) fn run(args: &IssueArgs, global: &Global) -> Result<Answer, Fault> {
    let files = certificate_files(global)?;
    let authorities = load_authorities(&files, args.ca_key.as_deref())?;
    let authority = authorities.newest();
    let issued = match args.admin {
        true => authority.issue_admin(&args.name, args.days),
        false => authority.issue_client(&args.name, args.days),
    };
    if let Err(PkiError::Name(why)) = issued {
        return Err(Fault::usage(why));
    }
    let issued = issued?;
    let facts = CertificateFacts::of(&read_certificate(&issued.cert_pem)?)?;
    let dir = args.dir.clone().unwrap_or_default();
    let made = Issued {
        certificate: dir.join(format!("{}.pem", args.name)),
        key: dir.join(format!("{}.key", args.name)),
        ca: files.ca,
        facts,
    };
    create(&made.key, &issued.key_pem, 0o600)?;
    create(&made.certificate, &issued.cert_pem, 0o644).inspect_err(|_| {
        // Without its certificate the key is useless.
        let _ = fs::remove_file(&made.key);
    })?;
    Ok(Answer::done(made))
}

fn create(file: &Path, text: &str, mode: u32) -> Result<(), Fault> {
    durable_file::create(file, text.as_bytes(), mode).map_err(|error| {
        let fault = Fault::usage(format!("{}: {error}", file.display()));
        match error.kind() == std::io::ErrorKind::AlreadyExists {
            true => fault.with_known("keys and certificates are never overwritten"),
            false => fault,
        }
    })
}

/// A new certificate.
struct Issued {
    certificate: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    facts: CertificateFacts,
}

impl Issued {
    fn expires(&self) -> String {
        shown(self.facts.validity.not_after)
    }

    fn is_admin(&self) -> bool {
        matches!(self.facts.identity, Some(Identity::Admin { .. }))
    }
}

impl View for Issued {
    fn human(&self) -> Vec<u8> {
        let (certificate, key) = (self.certificate.display(), self.key.display());
        let may = match self.is_admin() {
            true => "may do everything",
            false => "may read and write data and see the status",
        };
        format!(
            "{certificate}  certificate, valid until {}\n\
             {key}  its private key\n\
             {} {may}. It also needs {}.\n",
            self.expires(),
            self.facts.name,
            self.ca.display(),
        )
        .into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let paths = [&self.certificate, &self.key].map(|path| path.to_string_lossy());
        let [certificate, key] = &paths;
        let fields = [certificate.as_bytes(), key.as_bytes()];
        record([fields[0], fields[1], self.expires().as_bytes()])
    }

    fn json(&self) -> Value {
        CertificateIssued {
            ok: true,
            name: self.facts.name.clone(),
            admin: self.is_admin(),
            serial: self.facts.serial.clone(),
            expires: self.expires(),
            certificate: self.certificate.display().to_string(),
            key: self.key.display().to_string(),
            ca: self.ca.display().to_string(),
        }
        .to_json()
    }
}
