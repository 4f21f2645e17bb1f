//! `kvd restore`: makes a new cluster from a backup file.

mod ports;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvd_api::wording::counted;
use kvd_client::bootstrap::{self, Extras, NewCluster, NewNode};
use kvd_client::contexts::{self, ContextError};

use crate::cli::commands::RestoreArgs;
use crate::config::unit::format_bytes;
use crate::exit::{ExitCode, Failure};
use crate::offline::kept_rights;
use crate::offline::restore::{FirstState, Longest, backup};

/// Carries out `kvd restore`, and returns a report.
///
/// # Errors
/// The failure has the exit code and the text of the last log line. Nothing was made then.
pub(crate) fn run(args: &RestoreArgs) -> Result<String, Failure> {
    let mut extras = Extras::new(args.etcd.clone(), args.host.clone());
    let mut nodes = plan(&args.members, &args.http)?;
    let is_given = |name: &str| {
        args.http
            .iter()
            .any(|it| it.starts_with(&format!("{name}=")))
    };
    let moved = ports::avoid_taken(&mut nodes, is_given);
    let context_file = if args.no_context {
        None
    } else {
        Some(contexts::default_file().ok_or_else(|| usage(ContextError::NoPlace))?)
    };
    let (origin, old) = backup::read(&args.file, u64::MAX)?;
    if args.close_http {
        // The decision of founders counts only while the state has none.
        if old.rights().table().closes_http() == Some(false) {
            return Err(
                usage("--close-http cannot undo the kvctl auth http open in this backup")
                    .with_help("restore without it, and run kvctl auth http close"),
            );
        }
        extras = extras.with_http_closed();
    }
    let name = args.name.as_ref().unwrap_or(&origin.cluster_name);
    let cluster = NewCluster::of(name, nodes, args.days)?;
    let cluster = cluster.with_extras(extras)?;
    let (keys, revision) = (old.key_count(), old.revision());
    let first = FirstState::of(old, SystemTime::now());
    first.write(&cluster, &args.dir)?;
    let context = context_file.map(|file| add_context(&file, name, &args.dir, cluster.nodes()));
    let context = context.transpose()?;
    let mut text = format!(
        "Made cluster {name} ({}) in {} from the state of {}\n",
        cluster.cluster(),
        args.dir.display(),
        humantime::format_rfc3339_seconds(origin.made),
    );
    let bundles: Vec<String> = cluster.nodes().iter().map(bundle_name).collect();
    let first_revision = first.store().revision();
    let mut line = |what: &str, meaning: &str| {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {what:26} {meaning}");
    };
    line(
        &counted(keys, "key"),
        &format!(
            "at revision {revision}; the next write is revision {}",
            first_revision + 1
        ),
    );
    line(
        "ca.key",
        "signs nodes and clients. Keep it off the servers.",
    );
    line(
        &bundles.join(" "),
        "one secret bundle per node, with the state in it",
    );
    line(
        "ca.pem admin.pem admin.key",
        "for kvctl, curl and other tools",
    );
    if first.admin_name() != bootstrap::ADMIN {
        line(
            &format!("administrator {}", first.admin_name()),
            "the name in admin.pem, because the backup has revoked admin",
        );
    }
    line(
        "rights",
        &kept_rights::summary(first.store().rights().table()),
    );
    let decision = first.store().rights().table().closes_http();
    if decision.unwrap_or(cluster.extras().closes_http()) {
        line(
            "plain HTTP",
            "gives no keys; kvctl auth http open changes that",
        );
    }
    line("warning", kept_rights::REPEAT);
    for (node, http) in moved {
        line(
            &format!("http://{http}"),
            &format!("of {node}, because the default port is in use here"),
        );
    }
    for (key, bytes) in Longest::of(first.store()).beyond_defaults() {
        line(
            &format!("limits.{key} = \"{}\"", format_bytes(bytes)),
            "needed for the data. kvd join sets it; set it too on nodes that you add later.",
        );
    }
    let flag = match &context {
        Some(added) => {
            line(&format!("context {}", added.name), added.meaning());
            added.flag()
        }
        None => String::new(),
    };
    let _ = writeln!(
        text,
        "Next, on each node with its own bundle:  kvd join {} --start\nThen:                                    kvctl {flag}health --wait 30s",
        bundles.first().map_or("", String::as_str),
    );
    Ok(text)
}

fn usage(what: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Usage, what)
}

fn bundle_name(node: &NewNode) -> String {
    format!("{}.kvd", node.name)
}

/// The nodes with their ids and addresses.
fn plan(members: &[String], http: &[String]) -> Result<Vec<NewNode>, Failure> {
    let members = members.iter().map(|text| named("--member", text));
    let members = members.collect::<Result<Vec<_>, _>>()?;
    let listeners = http.iter().map(|text| {
        let (name, address) = named("--http", text)?;
        let listen = address.parse::<SocketAddr>();
        let listen =
            listen.map_err(|_| usage(format!("--http {text}: {address} is not IP:PORT")))?;
        Ok((name.to_owned(), listen))
    });
    let listeners = listeners.collect::<Result<_, Failure>>()?;
    Ok(bootstrap::plan_nodes(members, listeners)?)
}

fn named<'a>(option: &str, text: &'a str) -> Result<(&'a str, &'a str), Failure> {
    let parts = text.split_once('=');
    parts.ok_or_else(|| {
        usage(format!(
            "{option} {text} is not NODE=ADDR, like n1=10.0.0.1:7400"
        ))
    })
}

/// The context of the new cluster.
struct Added {
    name: String,
    is_default: bool,
}

impl Added {
    fn meaning(&self) -> &'static str {
        if self.is_default {
            "for kvctl, now the default"
        } else {
            "for kvctl; the default stays what it was"
        }
    }

    fn flag(&self) -> String {
        if self.is_default {
            String::new()
        } else {
            format!("--context {} ", self.name)
        }
    }
}

/// Adds a context under a free name. The old cluster may still serve, so neither its context nor
/// the default one changes.
fn add_context(
    file: &Path,
    cluster: &str,
    dir: &Path,
    nodes: &[NewNode],
) -> Result<Added, Failure> {
    let dir: PathBuf = dir
        .canonicalize()
        .map_err(|error| Failure::storage(dir, &error))?;
    let endpoints = nodes.iter().map(|node| node.address.clone()).collect();
    let context = bootstrap::admin_context(&dir, endpoints);
    let added = contexts::update(file, |all| {
        let numbered = (2..).map(|number| format!("{cluster}-{number}"));
        let mut names = [cluster.to_owned()].into_iter().chain(numbered);
        let is_free = |name: &String| !all.contexts.contains_key(name);
        let name = names
            .find(is_free)
            .expect("there are more names than contexts");
        all.contexts.insert(name.clone(), context);
        let is_default = all.default.is_none();
        all.default.get_or_insert_with(|| name.clone());
        Ok::<Added, ContextError>(Added { name, is_default })
    });
    added.map_err(|error| {
        let what = format!("the cluster was made, but no context for kvctl: {error}");
        Failure::new(ExitCode::Configuration, what).caused_by(&error)
    })
}
