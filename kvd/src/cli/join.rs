//! `kvd join`: makes the files of a node from a bundle or a token, and says what comes next.

use std::fmt::Write as _;
use std::io::{BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::path::Path;
use std::process::Command;

use kvd_client::bundle::{Bundle, TOKEN_PREFIX};
use raft_net::Access;

use crate::cli::commands::JoinArgs;
use crate::config::SOCKET_PATH_BYTES_MAX;
use crate::exit::{ExitCode, Failure};
use crate::offline::join::{Outcome, has_joined, join_with, join_with_file};
use crate::offline::restore::open_bundle;

/// The systemd unit that `--start` enables.
const UNIT: &str = "kvd.service";
/// The most bytes of a token that are read from standard input.
const TOKEN_BYTES_MAX: u64 = 2 << 20;

/// Carries out `kvd join` and prints the result.
///
/// # Errors
/// The failure has the exit code and the text of the last log line.
pub(crate) fn run(args: &JoinArgs) -> Result<(), Failure> {
    // The error for a missing file would print the secret.
    if args.bundle.to_string_lossy().starts_with(TOKEN_PREFIX) && !args.bundle.exists() {
        return Err(Failure::new(
            ExitCode::Configuration,
            "this is a token: put --token before it",
        ));
    }
    let access = access()?;
    // A pipe can be read only once.
    if args.bundle.is_file()
        && let Ok((bundle, ..)) = open_bundle(&args.bundle, access)
        && has_joined(&bundle, args.dir.as_deref())
    {
        return repeat(&bundle, args);
    }
    let (bundle, outcome) = join_with_file(&args.bundle, args.dir.as_deref().into(), access)?;
    let file = args.bundle.display();
    let last = format!("{file} contains a private key and is no longer needed: remove it\n");
    finish(&(report(&bundle, &outcome, args) + &last), args)
}

/// Who may read the bundle. There is no configuration yet, so only the variable counts.
fn access() -> Result<Access, Failure> {
    match std::env::var_os("KVD_NODE_ACCESS")
        .unwrap_or_default()
        .to_str()
    {
        Some("" | "owner") => Ok(Access::Owner),
        Some("group") => Ok(Access::Group),
        Some("any") => Ok(Access::Any),
        _ => Err(Failure::new(
            ExitCode::Configuration,
            "KVD_NODE_ACCESS must be owner, group or any",
        )),
    }
}

/// Carries out `kvd join --token` and prints the result. `args.bundle` is the token, or `-`.
///
/// # Errors
/// As for [`run`].
pub(crate) fn run_with_token(args: &JoinArgs) -> Result<(), Failure> {
    let token = if args.bundle == Path::new("-") {
        read_token().map_err(|error| {
            Failure::new(ExitCode::Usage, format!("standard input: {error}")).caused_by(&error)
        })?
    } else {
        args.bundle.to_string_lossy().into_owned()
    };
    let (bundle, terms) = Bundle::from_token(&token)?;
    if has_joined(&bundle, args.dir.as_deref()) {
        return repeat(&bundle, args);
    }
    let outcome = join_with(&bundle, &terms, args.dir.as_deref().into(), None, access()?)?;
    finish(&report(&bundle, &outcome, args), args)
}

/// Linux cuts a line of a terminal to this length, with its line break.
const TERMINAL_LINE_BYTES: usize = 4_096;

/// Reads one line from a terminal, or all of a pipe or file.
fn read_token() -> std::io::Result<String> {
    let mut input = std::io::stdin().lock().take(TOKEN_BYTES_MAX);
    let mut token = String::new();
    if input.get_ref().is_terminal() {
        std::io::stderr().write_all(b"token: ")?;
        if input.read_line(&mut token)? >= TERMINAL_LINE_BYTES {
            return Err(std::io::Error::other(
                "the terminal has cut the token, which holds many revocations; pass it through a pipe, or from a file with <",
            ));
        }
    } else {
        input.read_to_string(&mut token)?;
    }
    Ok(token)
}

fn finish(report: &str, args: &JoinArgs) -> Result<(), Failure> {
    print(report);
    // A node that has lost its disk may still wait for it, with its old configuration.
    start_unit("restart", args)
}

/// A playbook or an init container joins at every run. That must not restart the node.
fn repeat(bundle: &Bundle, args: &JoinArgs) -> Result<(), Failure> {
    print(&format!(
        "{} has joined cluster {} already; nothing was changed\n",
        bundle.node, bundle.cluster_name
    ));
    start_unit("start", args)
}

fn print(report: &str) {
    if let Err(error) = std::io::stdout().write_all(report.as_bytes()) {
        tracing::warn!(%error, "the node has joined; its report could not be written");
    }
}

fn report(bundle: &Bundle, outcome: &Outcome, args: &JoinArgs) -> String {
    let joined = &outcome.joined;
    let mut text = String::new();
    let places = &joined.places;
    let lines = [
        (&places.config, "configuration"),
        (&places.tls, "certificates and key of this node"),
        (&places.data, "data; never copy it"),
    ];
    // Writing to a String cannot fail.
    let _ = writeln!(
        text,
        "Joined {} to cluster {} ({})",
        bundle.node, bundle.cluster_name, bundle.cluster
    );
    for (path, what) in lines {
        let _ = writeln!(text, "  {:30} {what}", path.display());
    }
    if let Some(kept) = &joined.kept {
        let _ = writeln!(text, "  {:30} the former configuration", kept.display());
    }
    if let Some(kept) = &outcome.kept_tls {
        let _ = writeln!(
            text,
            "  {:30} the former key and certificates",
            kept.display()
        );
    }
    for note in &outcome.notes {
        let _ = writeln!(text, "  {note}");
    }
    if joined.config.node.socket.is_none() {
        let _ = writeln!(
            text,
            "  no admin socket: its path would be longer than {SOCKET_PATH_BYTES_MAX} bytes"
        );
    }
    if !args.start {
        let _ = writeln!(text, "Next: {}", next_step(args));
    }
    text
}

fn next_step(args: &JoinArgs) -> String {
    match &args.dir {
        Some(dir) => format!("kvd run {}", dir.display()),
        None => "systemctl enable --now kvd".to_owned(),
    }
}

fn start_unit(verb: &str, args: &JoinArgs) -> Result<(), Failure> {
    if args.start {
        systemctl("enable")?;
        systemctl(verb)?;
    }
    Ok(())
}

fn systemctl(verb: &str) -> Result<(), Failure> {
    let help = "the node has joined; start it by hand: kvd run";
    let status = Command::new("systemctl")
        .args([verb, UNIT])
        .status()
        .map_err(|error| Failure::start("systemctl", &error).with_help(help))?;
    if status.success() {
        return Ok(());
    }
    Err(Failure::new(
        ExitCode::CannotStart,
        format!("systemctl {verb} {UNIT} failed with {status}"),
    )
    .with_help("the node has joined; journalctl -u kvd shows why it did not start, and kvd install sets up a missing unit"))
}
