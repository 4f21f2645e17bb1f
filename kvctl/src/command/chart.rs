//! `kvctl chart`: the jobs of the Helm chart. See `deploy/helm/README.md`.

mod access;
mod backups;
mod clients;
mod guard;
mod kubernetes;
mod prepare;
mod revocation;

use crate::cli::{ChartVerb, Global};
use crate::command::Answer;
use crate::fault::Fault;

pub(super) async fn run(verb: ChartVerb, global: &Global) -> Result<Answer, Fault> {
    match verb {
        ChartVerb::Prepare(args) => prepare::run(&args, global).await?,
        ChartVerb::Clients {
            name,
            clients,
            revoke,
        } => clients::run(&name, &clients, &revoke, global).await?,
        ChartVerb::Backup { dir, keep } => backups::save(&dir, keep.get(), global).await?,
        ChartVerb::Inspect { file } => backups::inspect(&file)?,
    }
    Ok(Answer::printed())
}
