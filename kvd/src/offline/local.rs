//! Prepares the directories of nodes that a program embeds: creates them once, and finds them
//! later.
//!
//! ```text
//!   keys.new with bundles  -->  the nodes join  -->  the bundles are removed  -->  rename to keys
//! ```
//!
//! No node starts before the rename. So `keys.new` marks a creation that may be continued, and
//! `keys` a cluster that may have run. A node that is missing beside `keys` is never made again,
//! because it would have forgotten its votes and its data.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use kvd_api::wording::counted;
use kvd_client::bootstrap::{self, NewCluster, NewNode};
use kvd_client::bundle::Bundle;
use kvd_client::node_dir;
use raft_log::{Fs as _, OsFs};
use raft_net::Access;
use raft_net::pki::AUTHORITY_DAYS;

use super::join::{Home, join_with_file};
use super::restore;
use crate::config::{Config, Places, SOCKET_PATH_BYTES_MAX, Sources};
use crate::exit::{ExitCode, Failure};
use kvd_core::storage::identity;

const KEYS: &str = "keys";
const DRAFT: &str = "keys.new";
const CLUSTER_NAME: &str = "local";

/// Each node has its own threads and preallocated files, and more of them add no safety.
const NODES_MAX: usize = 9;

/// Nobody renews these certificates, so they last nearly as long as their authority.
const CERTIFICATE_DAYS: u32 = AUTHORITY_DAYS - 1;

/// The configuration of the node in `dir`. An empty directory becomes a cluster of one node.
pub(crate) fn one_node(dir: &Path) -> Result<Config, Failure> {
    let _lock = lock(dir)?;
    create_once(dir, &[dir.to_owned()])?;
    existing(dir)
}

/// The configurations of the nodes `n1`, `n2`... below `dir`. An empty directory becomes a cluster
/// of them.
pub(crate) fn cluster(dir: &Path, count: usize) -> Result<Vec<Config>, Failure> {
    if !(1..=NODES_MAX).contains(&count) {
        let what = format!("a cluster in one process has 1 to {NODES_MAX} nodes, not {count}");
        return Err(Failure::new(ExitCode::Usage, what));
    }
    let _lock = lock(dir)?;
    let homes: Vec<_> = (0..count).map(|place| dir.join(name_at(place))).collect();
    create_once(dir, &homes)?;
    let configs = homes.iter().map(|home| existing(home));
    let configs = configs.collect::<Result<Vec<_>, _>>()?;
    check_count(dir, &configs)?;
    Ok(configs)
}

/// The configuration of the node in `dir`. A directory without a node first joins with the bundle.
pub(crate) fn member(bundle: &Path, dir: &Path) -> Result<Config, Failure> {
    let _lock = lock(dir)?;
    if !has_node(dir)? {
        return Ok(join_with_file(bundle, Home::Movable(dir), Access::Owner)?
            .1
            .joined
            .config);
    }
    if bundle.exists() {
        check_owner(bundle, dir)?;
    }
    existing(dir)
}

/// Makes the directory, and waits for other processes that prepare it.
fn lock(dir: &Path) -> Result<File, Failure> {
    if dir.as_os_str().is_empty() {
        let what = "the name of the node's directory is empty";
        return Err(Failure::new(ExitCode::Usage, what));
    }
    fs::create_dir_all(dir).map_err(in_file(dir))?;
    let handle = File::open(dir).map_err(in_file(dir))?;
    handle.lock().map_err(in_file(dir))?;
    Ok(handle)
}

fn has_node(home: &Path) -> Result<bool, Failure> {
    // The configuration may name another place for the data.
    let data = load(home).map_or(Places::below(home).data, |it| it.node.data);
    Ok(identity::exists(&OsFs, &data)?)
}

fn existing(home: &Path) -> Result<Config, Failure> {
    if Places::below(home).config.exists() {
        // Refuses a copy whose configuration names the data of its original.
        node_dir::data_dir(home)?;
        return load(home);
    }
    let what = "the directory holds no node, although its cluster was created";
    let help = "open the cluster with the call and the number of nodes that created it; a node \
                whose files are lost must be replaced or restored";
    let failure = Failure::new(ExitCode::NoIdentity, what);
    Err(failure.in_file(home).with_help(help))
}

fn load(home: &Path) -> Result<Config, Failure> {
    // The node must find its files after the program has changed its working directory.
    let places = Places::below(&home.canonicalize().map_err(in_file(home))?);
    let mut sources = Sources {
        file: Some(places.config),
        ..Sources::default()
    };
    let mut loaded = Config::load(&sources);
    // The directory may have moved to where a socket does not fit. A join there makes none either.
    if loaded.is_err() && places.socket.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
        sources.environment = vec![("KVD_NODE_SOCKET".into(), String::new())];
        loaded = Config::load(&sources);
    }
    Ok(loaded?.config)
}

/// Creates a cluster with a node in each of `homes`, unless that was completed before.
fn create_once(dir: &Path, homes: &[PathBuf]) -> Result<(), Failure> {
    let (keys, draft) = (dir.join(KEYS), dir.join(DRAFT));
    // The keys are secret, so their owner may have moved them away.
    let has_begun = |home: &PathBuf| Places::below(home).config.exists();
    if keys.exists() || (!draft.exists() && homes.iter().any(has_begun)) {
        return Ok(());
    }
    // `ca.key` is written last, and no node joins before that.
    if !draft.join("ca.key").exists() {
        check_empty(dir)?;
        write_draft(&draft, homes.len())?;
        sync(dir)?;
    }
    for (place, home) in homes.iter().enumerate() {
        let file = bootstrap::bundle_file(&draft, &name_at(place));
        if !has_node(home)? {
            join_founder(&file, home, homes.len())?;
        }
        ignore_absence(fs::remove_file(&file)).map_err(in_file(&file))?;
    }
    sync(&draft)?;
    fs::rename(&draft, &keys).map_err(in_file(&keys))?;
    sync(dir)
}

fn write_draft(draft: &Path, count: usize) -> Result<(), Failure> {
    ignore_absence(fs::remove_dir_all(draft)).map_err(in_file(draft))?;
    let addresses = bootstrap::free_addresses(count);
    let addresses = addresses.map_err(|error| Failure::start("a free port", &error))?;
    let nodes = addresses.iter().enumerate();
    let nodes = nodes.map(|(place, address)| NewNode::new(&name_at(place), &address.to_string()));
    let nodes = nodes.collect::<Result<_, _>>()?;
    NewCluster::of(CLUSTER_NAME, nodes, CERTIFICATE_DAYS)?.write(draft)?;
    Ok(())
}

fn join_founder(file: &Path, home: &Path, count: usize) -> Result<(), Failure> {
    let bundle = Bundle::read_file(file)?;
    if bundle.members.len() != count {
        let what = "an interrupted creation had another number of nodes";
        let failure = Failure::new(ExitCode::Usage, what).in_file(file);
        return Err(failure.with_help("no node has run yet: empty the directory"));
    }
    join_with_file(file, Home::Movable(home), Access::Owner)?;
    Ok(())
}

/// A directory with other content is probably the wrong one.
fn check_empty(dir: &Path) -> Result<(), Failure> {
    for entry in fs::read_dir(dir).map_err(in_file(dir))? {
        let name = entry.map_err(in_file(dir))?.file_name();
        if name != DRAFT && name != "lost+found" {
            let what = format!("no cluster is created beside other files, such as {name:?}");
            let failure = Failure::new(ExitCode::NoIdentity, what).in_file(dir);
            return Err(failure.with_help("give a new or empty directory"));
        }
    }
    Ok(())
}

/// Fewer nodes than the cluster was created with might never reach a quorum.
fn check_count(dir: &Path, configs: &[Config]) -> Result<(), Failure> {
    let founders = identity::look(&OsFs, &configs[0].node.data)?.founders.len();
    if configs.len() >= founders {
        return Ok(());
    }
    let nodes = counted(founders, "node");
    let what = format!("the cluster has {nodes}, not {}", configs.len());
    Err(Failure::new(ExitCode::Usage, what).in_file(dir))
}

fn check_owner(file: &Path, dir: &Path) -> Result<(), Failure> {
    let (bundle, ..) = restore::open_bundle(file, Access::Owner)?;
    let owner = identity::look(&OsFs, &load(dir)?.node.data)?;
    if (owner.cluster, owner.node) == (bundle.cluster, bundle.node_id) {
        return Ok(());
    }
    let what = format!(
        "the directory belongs to another node than the bundle {}: to {} of cluster {}",
        file.display(),
        owner.name,
        owner.cluster_name
    );
    Err(Failure::new(ExitCode::NoIdentity, what).in_file(dir))
}

fn name_at(place: usize) -> String {
    format!("n{}", place + 1)
}

fn sync(dir: &Path) -> Result<(), Failure> {
    OsFs.sync_dir(dir).map_err(in_file(dir))
}

fn ignore_absence(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

pub(crate) fn in_file(file: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::storage(file, &error)
}
