//! Selects the cluster for a command and creates a client for it.
//!
//! `--endpoints` or `--data-dir` counts first, and then `--context`. Next comes the default context,
//! and last the node of this machine. A default context beside a node of another cluster is
//! refused. Only flags, variables and files decide this: nothing is tried.

mod local_node;

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvd_api::protocol::Consistency as WireConsistency;
use kvd_client::client::{CertificateFiles, Client, ClientOptions, Routes, Seeds};
use kvd_client::contexts::{self, Context, ContextError, KnownContext, KnownContexts};
use kvd_client::text::words::for_shell;
use raft_net::{Access, CredentialError, Credentials};

use self::local_node::LocalNode;
pub(crate) use self::local_node::cluster_of_data;
use crate::cli::{Consistency, Global};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::memory::{Memory, Origin};
use crate::output::Printer;

/// Settings and client options of a command that talks to a cluster.
#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) options: ClientOptions,
    routes: Routes,
    /// The addresses of the context, if the cluster is reached by a context.
    seeds: Seeds,
    /// Where the credentials of the options come from.
    files: Option<CertificateFiles>,
    pub(crate) consistency: WireConsistency,
    pub(crate) printer: Printer,
    pub(crate) no_input: bool,
}

impl Session {
    /// Selects the cluster; nothing is sent yet.
    pub(crate) fn new(global: &Global, memory: &Memory) -> Result<Session, Fault> {
        Session::to(target(global)?, global, memory)
    }

    /// The cluster at `--endpoints`, with a certificate that is in no file.
    pub(crate) fn with_credentials(
        global: &Global,
        credentials: Credentials,
    ) -> Result<Session, Fault> {
        let target = Target {
            options: client_options(global, global.endpoints.clone(), Some(credentials))?,
            seeds: Seeds::default(),
            files: None,
            origin: None,
        };
        Session::to(target, global, &Memory::default())
    }

    fn to(target: Target, global: &Global, memory: &Memory) -> Result<Session, Fault> {
        let printer = Printer::new(global);
        let consistency = match global.consistency {
            Consistency::Linearizable => WireConsistency::Linearizable,
            Consistency::Local => WireConsistency::Local,
        };
        let Target {
            mut options,
            seeds,
            files,
            origin,
        } = target;
        // A command may have several sessions.
        static WARNED: std::sync::Once = std::sync::Once::new();
        if let Some(warning) = files.as_ref().and_then(|it| Access::Owner.warning(&it.key)) {
            WARNED.call_once(|| printer.note(format_args!("warning: {warning}")));
        }
        // A local read with `--endpoints` must be answered by one of these nodes.
        options.pinned = consistency == WireConsistency::Local && !global.endpoints.is_empty();
        let addresses = [seeds.addresses(), options.endpoints.clone()].concat();
        printer.trace(format_args!("asking {}", addresses.join(", ")));
        if let Some(origin) = origin {
            memory.begin(origin);
        }
        Ok(Session {
            routes: Routes::default(),
            options,
            seeds,
            files,
            consistency,
            printer,
            no_input: global.no_input,
        })
    }

    /// The files of the certificate in use. A caller on the admin socket needs none.
    pub(crate) fn files(&self) -> Option<&CertificateFiles> {
        self.files.as_ref()
    }

    /// A session whose clients keep the loaded certificate, although its files have changed.
    pub(crate) fn without_files(&self) -> Session {
        Session {
            files: None,
            ..self.clone()
        }
    }

    /// A client for the cluster.
    pub(crate) fn client(&self) -> Client {
        self.client_with(self.options.clone())
    }

    /// A client for the cluster, with another timeout.
    pub(crate) fn client_within(&self, timeout: Duration) -> Client {
        self.client_with(ClientOptions {
            timeout,
            ..self.options.clone()
        })
    }

    /// The time after which a member counts as silent: `short`, or the whole timeout if the cluster is
    /// distant. The way to a member through another one takes up to four times as long as a greeting.
    pub(crate) async fn silence(&self, short: Duration) -> Duration {
        let probe = self.client_within(short / 4);
        let is_near = probe.connect().await.is_ok();
        probe.close().await;
        if is_near {
            short
        } else {
            short.max(self.options.timeout)
        }
    }

    /// A client for the cluster, with other options.
    pub(crate) fn client_with(&self, options: ClientOptions) -> Client {
        self.client_at(options, self.seeds.clone())
    }

    /// A client for the cluster that knows only the endpoints of the options.
    pub(crate) fn client_without_seeds(&self, options: ClientOptions) -> Client {
        self.client_at(options, Seeds::default())
    }

    fn client_at(&self, options: ClientOptions, seeds: Seeds) -> Client {
        Client::with_routes(options, seeds, self.files.clone(), self.routes.clone())
    }

    /// A client that sends requests only to the named node, or to any node without a name.
    pub(crate) async fn reader(&self, node: Option<&str>) -> Result<Client, Fault> {
        let client = self.client();
        let Some(name) = node else {
            return Ok(client);
        };
        let greeting = client.connect().await?;
        if greeting.node == name {
            return Ok(client);
        }
        client.close().await;
        let member = greeting.members.iter().find(|member| member.name == name);
        let Some(member) = member else {
            let names: Vec<&str> = greeting.members.iter().map(|m| m.name.as_str()).collect();
            return Err(Fault::no_such_node(name, &names));
        };
        Ok(self.client_without_seeds(ClientOptions {
            endpoints: vec![member.address.clone()],
            pinned: true,
            ..self.options.clone()
        }))
    }
}

/// The path of the contexts file.
pub(crate) fn contexts_file() -> Result<PathBuf, Fault> {
    contexts::default_file().ok_or_else(|| ContextError::NoPlace.into())
}

impl From<ContextError> for Fault {
    fn from(error: ContextError) -> Self {
        if let ContextError::Taken { name } = &error {
            return Fault::usage(&error)
                .with_known("nothing was changed")
                .with_help(format!(
                    "choose another name, or remove that context first: kvctl context remove {name}"
                ));
        }
        Fault::usage(format!("the contexts cannot be used: {error}"))
    }
}

fn read_contexts() -> Result<KnownContexts, Fault> {
    match contexts::default_file() {
        Some(file) => Ok(contexts::read_known(&file)?),
        None => Ok(KnownContexts::default()),
    }
}

/// How to reach the selected cluster.
struct Target {
    options: ClientOptions,
    seeds: Seeds,
    files: Option<CertificateFiles>,
    /// The context in which the members are stored after the command.
    origin: Option<Origin>,
}

/// A context and its name.
type NamedContext = (String, KnownContext);

/// Selects the cluster.
fn target(global: &Global) -> Result<Target, Fault> {
    let context = context(global)?;
    if !global.endpoints.is_empty() {
        return target_at(global, &global.endpoints, Seeds::default(), context);
    }
    if let Some((_, known)) = &context {
        let seeds = Seeds::new(known.addresses());
        return target_at(global, &[], seeds, context);
    }
    let socket = LocalNode::find().and_then(|node| node.endpoint);
    let socket = socket.ok_or_else(no_cluster)?;
    target_at(global, &[socket], Seeds::default(), None)
}

/// The context that counts for this command. Every use of a context begins here.
fn context(global: &Global) -> Result<Option<NamedContext>, Fault> {
    let has_endpoints = !global.endpoints.is_empty();
    let has_files = global.ca.is_some() && global.cert.is_some() && global.tls_key.is_some();
    if has_endpoints && (has_files || global.endpoints.iter().all(|text| is_socket(text))) {
        if global.context.is_some() && !global.overrides_context {
            return Err(Fault::usage("the context would have no effect")
                .with_known("the endpoints are admin sockets, or come with --ca, --cert and --key")
                .with_help(
                    "name the cluster only once; KVCTL_CONTEXT and KVCTL_ENDPOINTS count too",
                ));
        }
        return Ok(None);
    }
    let contexts = read_contexts()?;
    let Some(name) = global.context.as_ref().or(contexts.default.as_ref()) else {
        return Ok(None);
    };
    let known = context_of(&contexts, name)?;
    if global.context.is_none() && !has_endpoints {
        // Only the commands that read the files in these directories get here with any.
        let is_foreign = |dir: &PathBuf| local_node::is_foreign_to(dir, &known.context);
        if global.dirs.iter().any(is_foreign) {
            return Err(Fault::usage("the default context is of another cluster"));
        }
        if let Some(doubt) = Doubt::about(name, &known.context) {
            return Err(Fault::usage("two clusters could be meant")
                .with_known(format!(
                    "the default context is {name}, but {}",
                    doubt.reason
                ))
                .with_help(format!("name one: {}", doubt.choices)));
        }
    }
    Ok(Some((name.clone(), known.clone())))
}

/// Why a default context does not select the cluster on this machine, and what does.
struct Doubt {
    reason: String,
    choices: String,
}

impl Doubt {
    /// There is one if this machine has a node that is not known to be of the context's cluster.
    fn about(name: &str, context: &Context) -> Option<Doubt> {
        let node = LocalNode::find().filter(|node| !node.is_in_cluster_of(context))?;
        let mut choices = format!("--context {}", for_shell(name));
        if let Some(endpoint) = &node.endpoint {
            choices += &format!(", or --endpoints {} for that node", for_shell(endpoint));
        }
        Some(Doubt {
            reason: format!("this machine has {node}"),
            choices,
        })
    }
}

/// What a user must know whose default this context has become, if commands will not go there.
pub(crate) fn caveat_of_default(name: &str, context: &Context) -> Option<String> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let winner = match (variable("KVCTL_ENDPOINTS"), variable("KVCTL_CONTEXT")) {
        (Some(_), _) => "KVCTL_ENDPOINTS",
        (None, Some(named)) if named == name => return None,
        (None, Some(_)) => "KVCTL_CONTEXT",
        (None, None) => {
            let Doubt { reason, choices } = Doubt::about(name, context)?;
            return Some(format!(
                "{reason}, so commands are refused unless they name a cluster: {choices}"
            ));
        }
    };
    Some(format!(
        "{winner} is set, and selects the cluster of commands until you unset it"
    ))
}

/// The cluster at these endpoints or seeds, with certificates from flags or from a context.
fn target_at(
    global: &Global,
    endpoints: &[String],
    seeds: Seeds,
    context: Option<NamedContext>,
) -> Result<Target, Fault> {
    let has_credentials = global.cert.is_some()
        || global.tls_key.is_some()
        || global.ca.is_some() && !global.signs_bundles;
    if has_credentials && endpoints.iter().any(|text| is_socket(text)) {
        return Err(Fault::usage("--cert, --key and --ca cannot be used on an admin socket")
            .with_known("every caller there is an administrator")
            .with_help("give --endpoints HOST:PORT or a context, or leave them out, also as KVCTL_CERT, KVCTL_KEY and KVCTL_CA"));
    }
    let files = if context.is_none() && endpoints.iter().all(|text| is_socket(text)) {
        None
    } else {
        files(global, context.as_ref().map(|(_, known)| &known.context))?
    };
    let credentials = files.as_ref().map(CertificateFiles::load).transpose();
    let credentials = credentials.map_err(credential_fault)?;
    check_endpoints(&seeds.addresses(), credentials.as_ref())?;
    Ok(Target {
        options: client_options(global, endpoints.to_vec(), credentials)?,
        origin: context.and_then(|context| origin(global, context, &seeds)),
        seeds,
        files,
    })
}

/// The context in which the members may be stored, also if `--endpoints` was used. There is none if
/// a certificate was given as a flag: then the cluster need not be that of the context.
fn origin(global: &Global, (name, known): NamedContext, seeds: &Seeds) -> Option<Origin> {
    let flags = [&global.ca, &global.cert, &global.tls_key];
    if flags.iter().any(|file| file.is_some()) {
        return None;
    }
    Some(Origin {
        file: contexts::default_file()?,
        name,
        known,
        seeds: seeds.clone(),
    })
}

fn is_socket(endpoint: &str) -> bool {
    endpoint.starts_with("unix:")
}

fn no_cluster() -> Fault {
    let fault = Fault::usage("no cluster is selected");
    if contexts::default_file().is_none() {
        return without_home(fault);
    }
    fault
        .with_known("there is no --endpoints, no --context, no admin socket and no default context")
        .with_help("kvctl init NAME NODE=ADDR... creates a cluster and its context; kvctl context list shows the contexts")
}

fn without_home(fault: Fault) -> Fault {
    fault
        .with_known("HOME is not set, so no contexts were read")
        .with_help("set HOME or KVCTL_CONFIG; a unit of systemd gets HOME with User=")
}

fn context_of<'a>(contexts: &'a KnownContexts, name: &str) -> Result<&'a KnownContext, Fault> {
    contexts.contexts.get(name).ok_or_else(|| {
        let fault = Fault::usage(format!("there is no context {name}"));
        if contexts::default_file().is_none() {
            return without_home(fault);
        }
        let names: Vec<&str> = contexts.contexts.keys().map(String::as_str).collect();
        let known = match names.as_slice() {
            [] => "there are none".to_owned(),
            [only] => format!("there is only {only}"),
            names => format!("there are {}", names.join(", ")),
        };
        fault.with_known(known)
    })
}

fn client_options(
    global: &Global,
    endpoints: Vec<String>,
    credentials: Option<Credentials>,
) -> Result<ClientOptions, Fault> {
    check_endpoints(&endpoints, credentials.as_ref())?;
    Ok(ClientOptions {
        endpoints,
        credentials,
        timeout: global.timeout,
        ..ClientOptions::default()
    })
}

pub(crate) fn check_endpoints(
    endpoints: &[String],
    credentials: Option<&Credentials>,
) -> Result<(), Fault> {
    let hosts = endpoints.iter().filter(|text| !is_socket(text));
    for endpoint in hosts {
        kvd_api::names::check_address(endpoint)
            .map_err(|why| Fault::usage(format!("the endpoint {endpoint} {why}")))?;
        if credentials.is_none() {
            return Err(Fault::usage("there is no certificate to connect with")
                .with_help("give --cert, --key and --ca, or a context that has them"));
        }
    }
    Ok(())
}

/// Certificate files from flags; files that are not given come from the context.
fn files(global: &Global, context: Option<&Context>) -> Result<Option<CertificateFiles>, Fault> {
    let pick = |flag: &Option<PathBuf>, of_context: fn(&Context) -> &PathBuf| {
        flag.clone()
            .or_else(|| context.map(|context| of_context(context).clone()))
    };
    let files = (
        pick(&global.ca, |context| &context.ca),
        pick(&global.cert, |context| &context.cert),
        pick(&global.tls_key, |context| &context.key),
    );
    match files {
        (Some(ca), Some(cert), Some(key)) => Ok(Some(CertificateFiles { ca, cert, key })),
        (None, None, None) => Ok(None),
        _ => Err(Fault::usage("--cert, --key and --ca belong together")),
    }
}

/// The certificate files of this user.
pub(crate) fn certificate_files(global: &Global) -> Result<CertificateFiles, Fault> {
    let context = context(global)?;
    files(global, context.as_ref().map(|(_, known)| &known.context))?.ok_or_else(|| {
        Fault::usage("there is no certificate to use").with_known("nodes with a shared secret sign their own; with mounted certificates, your CA issues all")
            .with_help("give --cert, --key and --ca, or a context that has them")
    })
}

/// Reads a file with certificates or keys as PEM.
pub(crate) fn read_pem(file: &Path) -> Result<String, Fault> {
    raft_net::pem::read_to_string(file)
        .map_err(|error| Fault::usage(format!("{}: {error}", file.display())))
}

pub(crate) fn credential_fault(error: CredentialError) -> Fault {
    let fault = |code| Fault::new(code, format!("the certificate cannot be used: {error}"));
    match &error {
        CredentialError::Unreadable { .. } => fault(ExitCode::Usage)
            .with_help("this user must be able to read the file; a pod needs fsGroup for a Secret with mode 0400"),
        CredentialError::Expired { .. } | CredentialError::NotYetValid { .. } => fault(
            ExitCode::NotAuthorised,
        )
        .with_help(
            "kvctl cert renew, or your own CA, makes a new one; also check this machine's clock",
        ),
        CredentialError::NotSignedByCa { .. } => fault(ExitCode::NotAuthorised)
            .with_help("--ca and --cert must belong to the same cluster"),
        _ => fault(ExitCode::Usage),
    }
}

/// The file with the cluster's CA certificates, which connections are verified with.
pub(crate) fn authority_file(global: &Global) -> Result<PathBuf, Fault> {
    if let Some(file) = &global.ca {
        return Ok(file.clone());
    }
    match context(global)? {
        Some((_, known)) => Ok(known.context.ca),
        None => Err(
            Fault::usage("the CA certificate of the cluster is not known")
                .with_help("give --ca DIR/ca.pem, with the directory that kvctl init created; nodes without bundles join when they start"),
        ),
    }
}
