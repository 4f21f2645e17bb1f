//! `kvctl init`: creates the CA, one bundle with a certificate per node, and the
//! administrator's certificate.

mod existing;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kvd_api::names::{bracketed, check_name};
use kvd_client::bootstrap::{self, BootstrapError, Extras, NewCluster, NewNode};
use kvd_client::bundle::BundleError;
use kvd_client::contexts;
use kvd_client::text::words::for_shell;
use raft_net::ClusterId;
use raft_net::pki::PkiError;
use serde_json::Value;

use crate::cli::{Global, InitArgs};
use crate::command::Answer;
use crate::connect::{caveat_of_default, contexts_file, read_pem};
use crate::document::Document as _;
use crate::document::cluster::{ClusterCreated, ClusterName, FoundingNode};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Printer, Sentence, View};

pub(crate) fn init(args: &InitArgs, global: &Global) -> Result<Answer, Fault> {
    check_name(&args.name).map_err(|why| Fault::usage(format!("the cluster's name {why}")))?;
    let nodes = plan(&args.nodes, &args.http)?;
    let context_file = if args.no_context {
        None
    } else {
        Some(contexts_file()?)
    };
    let dir = args
        .dir
        .clone()
        .unwrap_or_else(|| PathBuf::from(&args.name));
    if args.if_not_exists && dir.join("admin.key").exists() {
        let made = existing::read(args, &nodes, dir, context_file.as_deref())?;
        let why = format!("cluster {} exists in {}", made.name, made.shown_dir());
        if made.context.is_some() {
            let (text, facts) = (format!("{why}; its context was added"), made.document());
            return Ok(Answer::done(Sentence { text, facts }));
        }
        return Ok(Answer::unchanged(why, made, &Printer::new(global)));
    }
    let mut founding = NewCluster::of(&args.name, nodes, args.days)?;
    if let Some(key) = &args.ca_key {
        founding = below(founding, key, global)?;
    }
    let extras = args.extras.to_extras();
    let closes_http = args.close_http || extras.opens_etcd();
    let founding = founding.with_extras(if closes_http {
        extras.with_http_closed()
    } else {
        extras
    })?;
    founding.write(&dir)?;
    let context = match &context_file {
        Some(file) => Some(add_context(file, &args.name, &dir, founding.nodes())?),
        None => None,
    };
    if let Some(key) = &args.ca_key {
        Printer::new(global).note(format_args!(
            "note: ca.key is a copy of {}; without it, commands that sign need --ca-key",
            key.display()
        ));
    }
    Ok(Answer::done(Made {
        name: args.name.clone(),
        cluster: founding.cluster(),
        nodes: founding.nodes().to_vec(),
        extras: founding.extras().clone(),
        closes_http: founding.extras().closes_http(),
        dir,
        context,
    }))
}

/// Lets the CA of `--ca` and `--ca-key` sign for the cluster.
fn below(founding: NewCluster, key: &Path, global: &Global) -> Result<NewCluster, Fault> {
    let chain = global.ca.as_deref();
    let chain = chain.ok_or_else(|| Fault::usage("--ca-key needs the CA's certificate as --ca"))?;
    founding
        .below(&read_pem(chain)?, &read_pem(key)?)
        .map_err(|error| {
            Fault::usage(format!(
                "{} with {}: {error}",
                chain.display(),
                key.display()
            ))
            .with_help("--ca needs the certificate of the key, and may have those above it")
        })
}

impl From<BootstrapError> for Fault {
    fn from(error: BootstrapError) -> Self {
        match error {
            BootstrapError::Name { .. }
            | BootstrapError::Address { .. }
            | BootstrapError::Http { .. }
            | BootstrapError::Extra { .. }
            | BootstrapError::Repeated { .. } => Fault::usage(error.to_string()),
            BootstrapError::NotEmpty { .. } => Fault::usage(error.to_string())
                .with_known("the keys of a cluster are never overwritten")
                .with_help("choose another directory with --dir"),
            BootstrapError::Certificates(error) => error.into(),
            BootstrapError::Bundle(error) => error.into(),
            _ => Fault::new(ExitCode::Internal, error.to_string()),
        }
    }
}

impl From<PkiError> for Fault {
    fn from(error: PkiError) -> Self {
        let code = match error {
            PkiError::Unfit(_) => ExitCode::Usage,
            _ => ExitCode::Internal,
        };
        Fault::new(code, format!("the certificates cannot be made: {error}"))
    }
}

impl From<BundleError> for Fault {
    fn from(error: BundleError) -> Self {
        Fault::new(
            ExitCode::Internal,
            format!("the bundle cannot be written: {error}"),
        )
    }
}

/// Parses the nodes, and gives each an id and an HTTP port.
fn plan(nodes: &[String], http: &[String]) -> Result<Vec<NewNode>, Fault> {
    let nodes: Vec<_> = nodes
        .iter()
        .map(|text| node_and_address(text))
        .collect::<Result<_, _>>()?;
    let http = http
        .iter()
        .map(|text| http_address(text))
        .collect::<Result<_, _>>()?;
    Ok(bootstrap::plan_nodes(nodes, http)?)
}

/// Splits `NODE=ADDR` and checks the name.
pub(crate) fn node_and_address(text: &str) -> Result<(&str, &str), Fault> {
    let (name, address) = text.split_once('=').ok_or_else(|| {
        Fault::usage(format!("{text} is not NODE=ADDR")).with_help("for example n1=10.0.0.1:7400")
    })?;
    check_name(name).map_err(|why| Fault::usage(format!("the node's name {name} {why}")))?;
    Ok((name, address))
}

/// Parses `NODE=IP:PORT` of `--http`.
pub(crate) fn http_address(text: &str) -> Result<(String, SocketAddr), Fault> {
    let (name, address) = node_and_address(text)?;
    let listen: SocketAddr = address.parse().map_err(|_| {
        let fault = Fault::usage(format!("--http {text}: {address} is not IP:PORT"));
        match bracketed(address) {
            Some(right) => fault.with_help(format!("write {right}")),
            None => fault,
        }
    })?;
    Ok((name.to_owned(), listen))
}

/// The context that was added or replaced.
struct Added {
    file: PathBuf,
    replaced: bool,
    /// The previous default context, if it was another one.
    default_before: Option<String>,
    caveat: Option<String>,
}

fn add_context(file: &Path, name: &str, dir: &Path, nodes: &[NewNode]) -> Result<Added, Fault> {
    let dir = dir
        .canonicalize()
        .map_err(|error| Fault::new(ExitCode::Internal, format!("{}: {error}", dir.display())))?;
    let endpoints = nodes.iter().map(|node| node.address.clone()).collect();
    let context = bootstrap::admin_context(&dir, endpoints);
    let caveat = caveat_of_default(name, &context);
    contexts::update(file, |contexts| {
        let default_before = contexts.default.replace(name.to_owned());
        Ok(Added {
            file: file.to_owned(),
            replaced: contexts.contexts.insert(name.to_owned(), context).is_some(),
            default_before: default_before.filter(|before| before != name),
            caveat,
        })
    })
}

/// The cluster that was created.
struct Made {
    name: String,
    cluster: ClusterId,
    dir: PathBuf,
    nodes: Vec<NewNode>,
    extras: Extras,
    closes_http: bool,
    context: Option<Added>,
}

impl Made {
    fn bundles(&self) -> Vec<String> {
        self.nodes
            .iter()
            .map(|node| format!("{}.kvd", node.name))
            .collect()
    }

    /// How to reach the nodes with `etcdctl`, if any serves the etcd API.
    fn etcd_lines(&self) -> Vec<String> {
        let urls = self.extras.etcd_urls(&self.nodes);
        let Some(first) = urls.first() else {
            return Vec::new();
        };
        let mut words = vec![format!(
            "etcdctl --endpoints {}",
            for_shell(&urls.join(","))
        )];
        let mut lines = Vec::new();
        if first.starts_with("https:") {
            for (flag, file) in [
                ("cacert", "ca.pem"),
                ("cert", "admin.pem"),
                ("key", "admin.key"),
            ] {
                let file = self.dir.join(file);
                words.push(format!("--{flag} {}", for_shell(&file.to_string_lossy())));
            }
            lines.push("Certificate and key for an etcd client:  kvctl cert issue NAME".to_owned());
        }
        let command = words.join(" ");
        lines.push("With etcdctl:".to_owned());
        lines.push(format!("  {command} endpoint health"));
        lines
    }

    fn http_line(&self) -> Option<String> {
        self.closes_http.then(|| {
            "Plain HTTP serves only probes, status and metrics; kvctl auth http open changes that."
                .to_owned()
        })
    }

    fn document(&self) -> ClusterCreated {
        let node = |node: &NewNode| FoundingNode {
            name: node.name.clone(),
            id: format!("{:016x}", node.id),
            address: node.address.clone(),
            listen: node.listen.to_string(),
            http: node.http.map(|listen| listen.to_string()),
            etcd: self
                .extras
                .etcd_of(&node.name)
                .map(|listen| listen.to_string()),
            bundle: bootstrap::bundle_file(&self.dir, &node.name)
                .display()
                .to_string(),
        };
        ClusterCreated {
            cluster: ClusterName {
                id: self.cluster.to_string(),
                name: self.name.clone(),
            },
            dir: self.dir.display().to_string(),
            nodes: self.nodes.iter().map(node).collect(),
            context: self.context.as_ref().map(|_| self.name.clone()),
        }
    }

    fn shown_dir(&self) -> String {
        let text = self.dir.display().to_string();
        if self.dir.is_relative() && !text.starts_with('.') {
            format!("./{text}")
        } else {
            text
        }
    }
}

impl View for Made {
    fn human(&self) -> Vec<u8> {
        let mut lines = vec![
            format!(
                "Made cluster {} ({}) in {}",
                self.name,
                self.cluster,
                self.shown_dir()
            ),
            format!(
                "  {:24} signs nodes and clients. Keep it off the servers.",
                "ca.key"
            ),
            format!(
                "  {:24} one secret bundle per node (CA, certificate, key, members)",
                self.bundles().join(" ")
            ),
            format!(
                "  {:24} for kvctl, curl and other tools",
                "ca.pem admin.pem admin.key"
            ),
        ];
        if let Some(added) = &self.context {
            let verb = if added.replaced {
                "replaced in"
            } else {
                "added to"
            };
            let context = format!("context {}", self.name);
            lines.push(format!(
                "  {context:24} {verb} {}, now the default",
                added.file.display()
            ));
            let before = match &added.default_before {
                Some(before) => {
                    format!(
                        ", and no longer to {before} (kvctl context use {before} changes it back)"
                    )
                }
                None => String::new(),
            };
            lines.push(match &added.caveat {
                Some(caveat) => format!("But {caveat}."),
                None => format!(
                    "Commands without --context, such as kvctl del, go to {} from now on{before}.",
                    self.name
                ),
            });
        }
        let first = self.bundles().into_iter().next().unwrap_or_default();
        lines.push(format!(
            "Next, on each node with its own bundle:  kvd join {first} --start"
        ));
        let caveat = self
            .context
            .as_ref()
            .and_then(|added| added.caveat.as_ref());
        let flag = caveat.map_or_else(String::new, |_| format!("--context {} ", self.name));
        lines.push(format!(
            "Then:                                    kvctl {flag}health --wait 30s"
        ));
        lines.extend(self.etcd_lines());
        lines.extend(self.http_line());
        lines.push(String::new());
        lines.join("\n").into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.human()
    }

    fn json(&self) -> Value {
        self.document().to_json()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_of(nodes: &[&str], http: &[&str]) -> Result<Vec<NewNode>, Fault> {
        let owned = |texts: &[&str]| {
            texts
                .iter()
                .map(|text| (*text).to_owned())
                .collect::<Vec<_>>()
        };
        plan(&owned(nodes), &owned(http))
    }

    #[test]
    fn http_ports_count_up_on_one_host_and_can_be_given() {
        let nodes = plan_of(
            &[
                "n1=127.0.0.1:1",
                "n2=127.0.0.1:2",
                "n3=127.0.0.1:3",
                "n4=10.0.0.4:1",
            ],
            &["n2=127.0.0.1:9000"],
        )
        .unwrap();
        let ports: Vec<u16> = nodes
            .iter()
            .map(|node| node.http.map_or(0, |listen| listen.port()))
            .collect();
        assert_eq!(ports, [7480, 9000, 7482, 7480]);
    }

    #[test]
    fn slips_are_usage_errors() {
        let bad: [(&[&str], &[&str]); 7] = [
            (&["n1"], &[]),
            (&["N1=h:1"], &[]),
            (&["n1=h:0"], &[]),
            (&["n1=h:1", "n1=h:2"], &[]),
            (&["n1=h:1", "n2=h:1"], &[]),
            (&["n1=h:1"], &["n2=127.0.0.1:1"]),
            (&["n1=h:1"], &["n1=localhost"]),
        ];
        for (nodes, http) in bad {
            let fault = plan_of(nodes, http)
                .err()
                .unwrap_or_else(|| panic!("{nodes:?} {http:?}"));
            assert_eq!(fault.code, ExitCode::Usage);
        }
    }
}
