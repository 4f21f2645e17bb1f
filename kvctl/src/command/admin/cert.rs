//! `kvctl cert`: certificates of nodes, people and programs.

mod allow;
pub(crate) mod announce;
mod denials;
mod files;
mod grant;
mod issue;
mod list;
mod renew;
mod replace;
mod retire;
mod revoke;
pub(crate) mod secret;
mod trusted;

use std::path::Path;
use std::time::SystemTime;

use kvd_client::client::CertificateFiles;

use self::files::read_owner;
use super::authorities::Authorities;
use crate::cli::{CertVerb, Global};
use crate::command::Answer;
use crate::connect::{Session, certificate_files};
use crate::fault::Fault;
use crate::memory::Memory;

pub(crate) async fn run(verb: CertVerb, global: &Global, memory: &Memory) -> Result<Answer, Fault> {
    // The node on this machine may belong to another cluster than the certificates.
    let session = || Session::without_socket(global, memory);
    // These commands need no certificate, so without one the admin socket serves.
    let any_session = || {
        if certificate_files(global).is_ok() {
            session()
        } else {
            Session::new(global, memory)
        }
    };
    match verb {
        CertVerb::Issue(args) if secret::file(args.ca_key.as_deref()).is_some() => {
            issue::run(&args, global, || Session::new(global, memory)).await
        }
        CertVerb::Issue(args) => issue::run(&args, global, session).await,
        CertVerb::List => list::run(&any_session()?).await,
        CertVerb::Inspect { files } => list::inspect(&files),
        CertVerb::Renew(args) if !args.file.is_empty() => {
            let has_secret = secret::file(args.ca_key.as_deref()).is_some();
            let session = || {
                if has_secret {
                    Session::new(global, memory)
                } else {
                    session()
                }
            };
            renew::files::run(&args, global, session).await
        }
        CertVerb::Renew(args) => renew::run(&args, global, session).await,
        CertVerb::Retire(args) => retire::run(&args, global, &session()?).await,
        CertVerb::Allow(args) => allow::run(&args, global, &any_session()?).await,
        CertVerb::Revoke(args) => revoke::run(&args, global, &any_session()?).await,
    }
}

/// The authorities of the cluster that the user's certificate names; a CA certificate names none.
fn load_authorities(files: &CertificateFiles, key: Option<&Path>) -> Result<Authorities, Fault> {
    let owner = read_owner(&files.cert)?.identity;
    let owner = owner.ok_or_else(|| {
        Fault::usage(format!(
            "{} has no URI name kvd://CLUSTER/ROLE/NAME",
            files.cert.display()
        ))
    })?;
    Authorities::load(owner.cluster(), &files.ca, key, Some(&files.cert))
}

fn shown(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}
