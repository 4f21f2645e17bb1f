//! Finds the global options on a command line that its command has no use for.
//!
//! Variables are set for all commands, so they get no warning. Nor do the options for output and
//! prompts: a command that asks nothing has obeyed `--yes`.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use crate::cli::{BackupVerb, CertVerb, Cli, Consistency, ContextVerb, Verb};

/// The options that say how to reach a cluster.
const CONNECTION: &[&str] = &["endpoints", "ca", "cert", "key", "context", "timeout"];

/// The warning about such options, if there are any.
pub(super) fn warning(root: &Command, matches: &ArgMatches, cli: &Cli) -> Option<String> {
    let is_typed = |arg: &&Arg| {
        arg.is_global_set()
            && matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
    };
    let typed = root
        .get_arguments()
        .filter(is_typed)
        .filter_map(Arg::get_long);
    let ignored: Vec<&str> = typed.filter(|option| is_ignored(option, cli)).collect();
    let tip = match cli.verb {
        Verb::Init(_) if ignored.contains(&"ca") => "; an existing CA needs --ca and --ca-key",
        _ => "",
    };
    (!ignored.is_empty()).then(|| format!("this command ignores --{}{tip}", ignored.join(", --")))
}

fn is_ignored(option: &str, Cli { verb, global }: &Cli) -> bool {
    let offline = options_without_cluster(verb);
    if option == "consistency" {
        // With `--endpoints`, it also keeps every request at those nodes.
        let asks_any_node = global.consistency == Consistency::Local && global.endpoints.is_empty();
        return offline.is_some() || asks_any_node && !reads_locally(verb);
    }
    CONNECTION.contains(&option) && offline.is_some_and(|used| !used.contains(&option))
}

/// The options that a command uses although it asks no cluster. `None` if it asks one.
fn options_without_cluster(verb: &Verb) -> Option<&'static [&'static str]> {
    match verb {
        Verb::Init(args) if args.ca_key.is_some() => Some(&["ca"]),
        Verb::Context(ContextVerb::Add { .. }) => Some(&["endpoints", "ca", "cert", "key"]),
        Verb::Init(_)
        | Verb::Context(_)
        | Verb::Backup(BackupVerb::Inspect { .. })
        | Verb::Cert(CertVerb::Inspect { .. })
        | Verb::Completions { .. }
        | Verb::Man { .. }
        | Verb::Schema
        | Verb::Version => Some(&[]),
        _ => None,
    }
}

fn reads_locally(verb: &Verb) -> bool {
    matches!(
        verb,
        Verb::Get(_)
            | Verb::Ls(_)
            | Verb::Edit { .. }
            | Verb::Watch(_)
            | Verb::Export(_)
            | Verb::Backup(BackupVerb::Save { .. })
            | Verb::Bench(_)
            | Verb::Whoami
            | Verb::Auth(_)
            | Verb::User(_)
            | Verb::Role(_)
            | Verb::Shell
    )
}
