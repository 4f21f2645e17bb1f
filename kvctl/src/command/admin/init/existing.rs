//! `kvctl init --if-not-exists`: recognises the cluster that an earlier run has made.

use std::path::{Path, PathBuf};
use std::{fs, io};

use kvd_client::bootstrap::{self, NewNode};
use kvd_client::bundle::Bundle;
use kvd_client::contexts;

use super::{Made, add_context};
use crate::cli::InitArgs;
use crate::connect::{credential_fault, read_pem};
use crate::fault::Fault;

/// The cluster in `dir`, with those of the nodes whose bundles are still there. It gets a context
/// if it has none: the earlier run may have ended before that.
pub(super) fn read(
    args: &InitArgs,
    planned: &[NewNode],
    dir: PathBuf,
    context_file: Option<&Path>,
) -> Result<Made, Fault> {
    let admin = bootstrap::load_admin(&dir).map_err(credential_fault)?;
    if let Some(file) = &args.ca_key {
        let key = read_pem(file)?;
        if !admin
            .issued_chain()
            .iter()
            .chain(admin.authorities())
            .any(|it| raft_net::pki::is_key_of(&key, it))
        {
            return Err(Fault::usage(format!(
                "the cluster in {} has another CA",
                dir.display()
            )));
        }
    }
    if args.close_http || args.extras.to_extras() != Default::default() {
        crate::output::write_stderr(
            "warning: --close-http, --host and --etcd have no effect on a cluster that exists\n",
        );
    }
    let mut nodes = Vec::new();
    for file in
        bundle_files(&dir).map_err(|error| Fault::usage(format!("{}: {error}", dir.display())))?
    {
        let wrong = |why: String| Fault::usage(format!("{}: {why}", file.display()));
        let bundle = Bundle::read_file(&file).map_err(|error| wrong(error.to_string()))?;
        if bundle.later {
            continue;
        }
        let is_listed = |new: &NewNode| {
            bundle
                .members
                .iter()
                .any(|it| it.name == new.name && it.address == new.address)
        };
        if bundle.cluster_name != args.name
            || bundle.members.len() != planned.len()
            || !planned.iter().all(is_listed)
        {
            return Err(
                wrong("its cluster has another name or other nodes".to_owned())
                    .with_help("kvctl member changes the nodes; --dir names another directory"),
            );
        }
        let own = planned.iter().filter(|it| it.name == bundle.node).cloned();
        nodes.extend(own.map(|it| NewNode {
            id: bundle.node_id,
            http: bundle.http,
            ..it
        }));
    }
    let context = match context_file {
        Some(file) if !contexts::read(file)?.contexts.contains_key(&args.name) => {
            Some(add_context(file, &args.name, &dir, planned)?)
        }
        _ => None,
    };
    Ok(Made {
        name: args.name.clone(),
        cluster: admin.identity().cluster(),
        extras: args.extras.to_extras(),
        closes_http: args.close_http,
        nodes,
        dir,
        context,
    })
}

fn bundle_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let files = fs::read_dir(dir)?.map(|entry| Ok(entry?.path()));
    let mut files = files.collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|it| it == "kvd"));
    files.sort();
    Ok(files)
}
