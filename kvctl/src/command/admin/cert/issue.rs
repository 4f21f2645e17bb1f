//! `kvctl cert issue`: makes a certificate for a person or a program.

use std::fs;
use std::path::{Path, PathBuf};

use kvd_api::auth::{Principal, Role};
use kvd_api::names::is_reserved_name;
use kvd_api::protocol::Consistency;
use kvd_api::rights::{OwnRights, RightsTable};
use kvd_client::client::Client;
use kvd_client::durable_file;
use raft_net::pki::{Authority, CertificateFacts, PkiError, read_certificate};
use raft_net::{Credentials, Identity};
use serde_json::Value;

use super::grant::{Grant, reserved};
use super::{announce, load_authorities, secret, shown};
use crate::cli::{Global, IssueArgs};
use crate::command::Answer;
use crate::command::rights::known::Known;
use crate::command::rights::table::{self, AUTH_IS_OFF};
use crate::command::rights::{user, whoami};
use crate::connect::{Session, certificate_files, credential_fault};
use crate::document::Document as _;
use crate::document::access::CertificateIssued;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, View, record};

pub(super) async fn run(
    args: &IssueArgs,
    global: &Global,
    session: impl Fn() -> Result<Session, Fault>,
) -> Result<Answer, Fault> {
    let grant = Grant::of(args)?;
    if args.if_not_exists
        && let Some(issued) = existing(args, global)?
    {
        let why = format!("{} exists", issued.certificate.display());
        return Ok(Answer::unchanged(why, issued, &Printer::new(global)));
    }
    let mut issued = match secret::file(args.ca_key.as_deref()) {
        Some(file) => sign_with_secret(args, &file, &session()?).await?,
        None => sign_with_key(args, global)?,
    };
    let table = match &grant {
        Some(grant) => {
            let client = session()?.client();
            let granted = store_with_rights(&issued, grant, &client).await;
            client.close().await;
            Some(granted?)
        }
        None => {
            issued.store()?;
            let told = announce::issue(&issued.facts, global, session()).await;
            told.inspect_err(|fault| announce::note_untold(fault, &Printer::new(global)))
                .ok()
        }
    };
    issued.rights = table.as_ref().map(|table| issued.rights_in(table));
    warn(
        &issued,
        table.as_ref(),
        grant.is_some(),
        &Printer::new(global),
    );
    if args.stdout {
        crate::output::write((issued.certificate_pem + &issued.key_pem).as_bytes())?;
        return Ok(Answer::printed());
    }
    Ok(Answer::done(issued))
}

/// The files for the certificate and for its key.
fn files_of(args: &IssueArgs) -> [PathBuf; 2] {
    let dir = args.dir.clone().unwrap_or_default();
    ["pem", "key"].map(|ending| dir.join(format!("{}.{ending}", args.name)))
}

/// The certificate that an earlier run has written for the same owner.
fn existing(args: &IssueArgs, global: &Global) -> Result<Option<Issued>, Fault> {
    let [certificate, key] = files_of(args);
    if !certificate.exists() {
        return Ok(None);
    }
    let ca = match secret::file(args.ca_key.as_deref()) {
        Some(_) => certificate.clone(),
        None => certificate_files(global)?.ca,
    };
    let present = Credentials::load_files(&ca, &certificate, &key).map_err(|error| {
        credential_fault(error).with_known(format!("{} exists", certificate.display()))
    })?;
    let issued = Issued {
        certificate,
        key,
        ca,
        facts: CertificateFacts::of_chain(&present.issued_chain(), present.authorities())?,
        certificate_pem: String::new(),
        key_pem: String::new(),
        rights: None,
        has_files: !args.stdout,
    };
    Ok(Some(issued).filter(|it| it.facts.name == args.name && it.is_admin() == args.admin))
}

async fn sign_with_secret(
    args: &IssueArgs,
    file: &Path,
    session: &Session,
) -> Result<Issued, Fault> {
    let secret = secret::load(file, session).await?;
    let [certificate, _] = files_of(args);
    let mut issued = sign(args, secret.signer(), certificate)?;
    issued.certificate_pem += &secret.ca_pem();
    Ok(issued)
}

fn sign_with_key(args: &IssueArgs, global: &Global) -> Result<Issued, Fault> {
    let files = certificate_files(global)?;
    let authorities = load_authorities(&files, args.ca_key.as_deref())?;
    let mut issued = sign(args, authorities.newest(), files.ca)?;
    if args.stdout {
        issued.certificate_pem += &authorities.trusted_pem();
    }
    Ok(issued)
}

fn sign(args: &IssueArgs, authority: &Authority, ca: PathBuf) -> Result<Issued, Fault> {
    let signed = if args.admin {
        authority.issue_admin(&args.name, args.days)
    } else {
        authority.issue_client(&args.name, args.days)
    };
    if let Err(PkiError::Name(why)) = signed {
        return Err(Fault::usage(why));
    }
    let signed = signed?;
    let [certificate, key] = files_of(args);
    Ok(Issued {
        certificate,
        key,
        ca,
        facts: CertificateFacts::of(&read_certificate(&signed.cert_pem)?)?,
        certificate_pem: signed.cert_pem,
        key_pem: signed.key_pem,
        rights: None,
        has_files: !args.stdout,
    })
}

/// Writes the files and changes the table, or leaves no file. The files come first, because only
/// they can be taken back. Returns the new table.
async fn store_with_rights(
    issued: &Issued,
    grant: &Grant,
    client: &Client,
) -> Result<RightsTable, Fault> {
    let no_files = |fault: Fault| fault.with_known("no certificate was written");
    let before = announce::read_table(client, issued.alone()).await;
    let mut changes = grant.changes(&before.map_err(no_files)?);
    changes.extend(announce::notes(&issued.facts));
    issued.store()?;
    if let Err(fault) = table::change(client, changes).await {
        issued.remove()?;
        return Err(no_files(fault));
    }
    let after = table::read(client, Consistency::Linearizable).await;
    after.map_err(|fault| fault.with_known("the certificate is written, and has its rights"))
}

fn warn(issued: &Issued, table: Option<&RightsTable>, has_grant: bool, printer: &Printer) {
    let name = &issued.facts.name;
    if is_reserved_name(name) {
        printer.note(format_args!("warning: {}", reserved(name)));
    }
    let (Some(table), Some(rights)) = (table, &issued.rights) else {
        return;
    };
    // Plain output has no place for the rights.
    if printer.is_plain() && (has_grant || rights.needs_roles()) {
        printer.note(whoami::in_words(rights).trim_end());
    }
    if table.denied.contains_key(name) {
        printer.note(user::revoked_note(name));
    }
    if let Some(note) = user::admin_note(&Known::of(table), name).filter(|_| !issued.is_admin()) {
        printer.note(note);
    }
    if has_grant && !table.counts_roles() {
        printer.note(AUTH_IS_OFF);
    }
}

fn create(file: &Path, text: &str, mode: u32) -> Result<(), Fault> {
    durable_file::create(file, text.as_bytes(), mode).map_err(|error| {
        let fault = Fault::usage(format!("{}: {error}", file.display()));
        if error.kind() == std::io::ErrorKind::AlreadyExists {
            fault.with_known("keys and certificates are never overwritten")
        } else {
            fault
        }
    })
}

/// A new certificate.
struct Issued {
    certificate: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    facts: CertificateFacts,
    certificate_pem: String,
    key_pem: String,
    /// False if it is only printed.
    has_files: bool,
    /// `None` if the cluster was not told of it.
    rights: Option<OwnRights>,
}

impl Issued {
    fn alone(&self) -> &[CertificateFacts] {
        std::slice::from_ref(&self.facts)
    }

    fn store(&self) -> Result<(), Fault> {
        if !self.has_files {
            return Ok(());
        }
        create(&self.key, &self.key_pem, 0o600)?;
        create(&self.certificate, &self.certificate_pem, 0o644).inspect_err(|_| {
            // Without its certificate the key is useless.
            let _ = fs::remove_file(&self.key);
        })
    }

    fn remove(&self) -> Result<(), Fault> {
        [&self.key, &self.certificate]
            .into_iter()
            .filter(|_| self.has_files)
            .try_for_each(|file| {
                fs::remove_file(file).map_err(|error| {
                    let what = format!("{} has no rights, and cannot be removed", file.display());
                    Fault::new(ExitCode::Internal, what).with_known(error)
                })
            })
    }

    fn rights_in(&self, table: &RightsTable) -> OwnRights {
        let name = &self.facts.name;
        if self.is_admin() {
            OwnRights::new(Principal::new(Role::Admin, name), true, table, None)
        } else {
            user::rights_of(table, name)
        }
    }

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
        let name = &self.facts.name;
        let may = match &self.rights {
            Some(rights) => whoami::in_words(rights),
            None if self.is_admin() => format!("{name} may do everything.\n"),
            None => format!("{name} may see the status, and use all keys until auth is enabled.\n"),
        };
        format!(
            "{certificate}  certificate, valid until {}\n\
             {key}  its private key\n\
             {may}It also needs {}.\n",
            self.expires(),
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
            rights: self.rights.as_ref().map(whoami::facts),
        }
        .to_json()
    }
}
