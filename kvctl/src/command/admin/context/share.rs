//! `kvctl context add`, `export` and `import`: give another user or machine access to a cluster.

use std::fs;
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use kvd_api::names::check_name;
use kvd_client::contexts::{self, Context, ExportedContext, ExportedContextError, KnownContext};
use raft_net::{CredentialError, Credentials};

use super::Answer;
use crate::cli::Global;
use crate::connect::{check_endpoints, credential_fault, read_pem};
use crate::document::access::{ContextAdded, ContextExported};
use crate::fault::Fault;
use crate::output::{self, Printer, Sentence};

/// Longest exported context that is read; a usual one has about 5 KiB.
const EXPORTED_BYTES_MAX: u64 = 1 << 20;

/// First bytes of a node's bundle, which is easily mistaken for an exported context.
const BUNDLE: &str = "kvd-bundle";

pub(super) fn add(
    file: &Path,
    name: &str,
    if_not_exists: bool,
    global: &Global,
) -> Result<Answer, Fault> {
    check_name(name).map_err(|why| Fault::usage(format!("the context's name {why}")))?;
    let context = context_from_flags(global)?;
    let credentials = Credentials::load_files(&context.ca, &context.cert, &context.key)
        .map_err(credential_fault)?;
    check_endpoints(&context.endpoints, Some(&credentials))?;
    let present = contexts::read(file)?;
    if if_not_exists && present.contexts.get(name) == Some(&context) {
        return Ok(kept(name, &credentials, present.default.as_deref(), global));
    }
    let is_default = contexts::add(file, name, context)?;
    Ok(added(name, &credentials, is_default, global))
}

fn context_from_flags(global: &Global) -> Result<Context, Fault> {
    let absolute = |flag: &str, path: &Option<PathBuf>| {
        let path = path.as_ref().ok_or_else(|| {
            Fault::usage(format!("{flag} is missing")).with_help(
                "kvctl context add NAME -e HOST:PORT,... --ca FILE --cert FILE --key FILE",
            )
        })?;
        // The context is also used from other directories.
        std::path::absolute(path)
            .map_err(|error| Fault::usage(format!("{}: {error}", path.display())))
    };
    let context = Context {
        endpoints: global.endpoints.clone(),
        ca: absolute("--ca", &global.ca)?,
        cert: absolute("--cert", &global.cert)?,
        key: absolute("--key", &global.tls_key)?,
    };
    if context.endpoints.is_empty() {
        Err(Fault::usage("--endpoints is missing").with_help("-e HOST:PORT,..."))
    } else {
        Ok(context)
    }
}

fn added(name: &str, credentials: &Credentials, is_default: bool, global: &Global) -> Answer {
    let identity = credentials.identity();
    let default = if is_default {
        "it is the default".to_owned()
    } else {
        format!("kvctl context use {name} makes it the default")
    };
    let text = format!("added context {name} ({identity}); {default}");
    let facts = ContextAdded {
        ok: true,
        context: name.to_owned(),
        default: is_default,
        identity: identity.to_string(),
    };
    Answer::confirmed(Sentence { text, facts }, &Printer::new(global))
}

fn kept(name: &str, credentials: &Credentials, default: Option<&str>, global: &Global) -> Answer {
    let facts = ContextAdded {
        ok: true,
        context: name.to_owned(),
        default: default == Some(name),
        identity: credentials.identity().to_string(),
    };
    Answer::already(
        format!("the context {name} exists"),
        facts,
        &Printer::new(global),
    )
}

pub(super) fn export(
    name: &str,
    known: &KnownContext,
    to: Option<PathBuf>,
    if_not_exists: bool,
    global: &Global,
) -> Result<Answer, Fault> {
    let exported = read_files(name, known)?;
    let to = to.unwrap_or_else(|| PathBuf::from(format!("{name}.kvctl")));
    if to == Path::new("-") {
        let text = exported.encode().map_err(|error| unusable(name, &error))?;
        output::make_private()?;
        output::write(text.as_bytes())?;
        Printer::new(global).note("this holds a secret key: anyone who has it can use the cluster");
        return Ok(Answer::printed());
    }
    let shown = to.display();
    let facts = ContextExported {
        ok: true,
        context: name.to_owned(),
        file: shown.to_string(),
    };
    let is_it = |text: String| {
        ExportedContext::decode(&text)
            .is_ok_and(|it| it.name == name && it.certificate == exported.certificate)
    };
    // The export reports any other file that is in the way.
    if if_not_exists && read(&to).is_ok_and(is_it) {
        return Ok(Answer::already(
            format!("{shown} exists"),
            facts,
            &Printer::new(global),
        ));
    }
    contexts::export(&to, &exported)
        .map_err(|error| Fault::usage(format!("the context was not exported: {error}")))?;
    let text = format!(
        "wrote {shown}, which holds a secret key: anyone who has it can use the cluster\non the other machine: kvctl context import {shown}"
    );
    Ok(Answer::confirmed(
        Sentence { text, facts },
        &Printer::new(global),
    ))
}

fn read_files(name: &str, known: &KnownContext) -> Result<ExportedContext, Fault> {
    let Context { ca, cert, key, .. } = &known.context;
    Credentials::load_files(ca, cert, key).map_err(credential_fault)?;
    let mut endpoints = known.addresses();
    // An admin socket cannot be reached from another machine.
    endpoints.retain(|endpoint| !endpoint.starts_with("unix:"));
    Ok(ExportedContext {
        name: name.to_owned(),
        endpoints,
        ca: read_pem(ca)?,
        certificate: read_pem(cert)?,
        key: read_pem(key)?,
    })
}

pub(super) fn import(
    file: &Path,
    from: &Path,
    name: Option<String>,
    if_not_exists: bool,
    global: &Global,
) -> Result<Answer, Fault> {
    let shown = if from == Path::new("-") {
        "standard input".to_owned()
    } else {
        from.display().to_string()
    };
    let text = read(from).map_err(|error| Fault::usage(format!("{shown}: {error}")))?;
    let exported = ExportedContext::decode(&text).map_err(|error| {
        let fault = unusable(&shown, &error);
        if text.starts_with(BUNDLE) {
            fault.with_help(format!("it is the bundle of a node: kvd join {shown}"))
        } else {
            fault
        }
    })?;
    let name = name.unwrap_or_else(|| exported.name.clone());
    check_name(&name).map_err(|why| Fault::usage(format!("the context's name {why}")))?;
    let credentials = credentials_of(&exported).map_err(credential_fault)?;
    let present = contexts::read(file)?;
    if if_not_exists && let Some(Context { ca, cert, key, .. }) = present.contexts.get(&name) {
        let own = Credentials::load_files(ca, cert, key).map_err(credential_fault)?;
        if own.identity() == credentials.identity() {
            return Ok(kept(&name, &own, present.default.as_deref(), global));
        }
    }
    let is_default = contexts::import(file, &name, &exported)?;
    if is_open_to_others(from) {
        Printer::new(global).note(format_args!(
            "warning: others on this machine can read {shown}, which holds the secret key: remove it"
        ));
    }
    Ok(added(&name, &credentials, is_default, global))
}

fn read(from: &Path) -> io::Result<String> {
    let source: Box<dyn io::Read> = if from == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(fs::File::open(from)?)
    };
    let mut bytes = Vec::new();
    source.take(EXPORTED_BYTES_MAX).read_to_end(&mut bytes)?;
    // Invalid bytes fail the context's checksum or its first line, whose messages say more.
    Ok(raft_net::text::decode(&bytes).text)
}

fn is_open_to_others(file: &Path) -> bool {
    let metadata = fs::metadata(file).ok().filter(fs::Metadata::is_file);
    metadata.is_some_and(|it| it.permissions().mode() & 0o077 != 0)
}

fn credentials_of(exported: &ExportedContext) -> Result<Credentials, CredentialError> {
    Credentials::from_pem(
        exported.ca.as_bytes(),
        exported.certificate.as_bytes(),
        exported.key.as_bytes(),
    )
}

fn unusable(what: &str, error: &ExportedContextError) -> Fault {
    Fault::usage(format!("{what}: {error}"))
}
