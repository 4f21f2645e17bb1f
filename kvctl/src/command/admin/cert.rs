//! `kvctl cert`: certificates of nodes, people and programs.

mod allow;
mod announce;
mod denials;
mod grant;
mod issue;
mod list;
mod renew;
mod replace;
mod retire;
mod revoke;
mod trusted;

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use kvd_client::client::CertificateFiles;
use raft_net::Identity;
use raft_net::pki::read_certificate;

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
        CertVerb::Issue(args) if issue::secret_file(&args).is_some() => {
            issue::run(&args, global, || Session::new(global, memory)).await
        }
        CertVerb::Issue(args) => issue::run(&args, global, session).await,
        CertVerb::List => list::run(&any_session()?).await,
        CertVerb::Inspect { files } => list::inspect(&files),
        CertVerb::Renew(args) => renew::run(&args, global, session).await,
        CertVerb::Retire(args) => retire::run(&args, global, &session()?).await,
        CertVerb::Allow(args) => allow::run(&args, global, &any_session()?).await,
        CertVerb::Revoke(args) => revoke::run(&args, global, &any_session()?).await,
    }
}

/// The authorities of the cluster that the user's certificate names; a CA certificate names none.
fn load_authorities(files: &CertificateFiles, key: Option<&Path>) -> Result<Authorities, Fault> {
    let wrong =
        |error: &dyn std::fmt::Display| Fault::usage(format!("{}: {error}", files.cert.display()));
    let own = fs::read_to_string(&files.cert).map_err(|error| wrong(&error))?;
    let own = read_certificate(&own).map_err(|error| wrong(&error))?;
    let owner = Identity::from_certificate(&own).map_err(|error| wrong(&error))?;
    Authorities::load(owner.cluster(), &files.ca, key, Some(&files.cert))
}

fn shown(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}
