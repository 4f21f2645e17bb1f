//! A program with the command line of release `b645346`. Its patterns name every variant and field,
//! so it stops compiling if one is added. It is not changed.

use std::cell::RefCell;
use std::path::Path;

use clap::{CommandFactory as _, Parser};
use kvd::bootstrap::{NewCluster, bundle_file, free_addresses};
use kvd::cli::{
    Cli, ConfigArgs, ConfigVerb, DemoArgs, DevArgs, JoinArgs, LogFormat, RecoverArgs, RecoverVerb,
    RestoreArgs, RunArgs, Verb, WalArgs, WalDir, WalVerb,
};
use kvd::exit::{ExitCode, Failure};

fn parse(line: &str) -> Cli {
    Cli::try_parse_from(line.split(' ')).unwrap()
}

fn describe(verb: Verb) -> String {
    match verb {
        Verb::Run(RunArgs { config, settings }) => {
            format!("run {} {}", config.display(), settings.given[0].1)
        }
        Verb::Demo(DemoArgs {
            nodes,
            data_dir,
            script,
            no_shell,
        }) => format!("demo {nodes} {data_dir:?} {script:?} {no_shell}"),
        Verb::Dev(DevArgs { data_dir }) => format!("dev {data_dir:?}"),
        Verb::Join(JoinArgs { bundle, dir, start }) => {
            format!("join {} {dir:?} {start}", bundle.display())
        }
        Verb::Config(ConfigArgs { verb }) => match verb {
            ConfigVerb::Check(args) => format!("check {}", args.config.display()),
            ConfigVerb::Show(args) => format!("show {}", args.config.display()),
            ConfigVerb::Default => "default".to_owned(),
        },
        Verb::Wal(WalArgs { verb }) => match verb {
            WalVerb::Inspect(WalDir { dir }) => format!("inspect {}", dir.display()),
            WalVerb::Verify(WalDir { dir }) => format!("verify {}", dir.display()),
            WalVerb::Dump { dir, from, to } => format!("dump {} {from} {to}", dir.dir.display()),
        },
        Verb::Version => "version".to_owned(),
    }
}

#[test]
fn every_command_is_parsed() {
    for (line, expected) in [
        ("kvd run --config c --raft-heartbeat 1s", "run c 1s"),
        ("kvd demo --no-shell", "demo 3 None None true"),
        ("kvd dev --data-dir d", "dev Some(\"d\")"),
        ("kvd join n1.kvd --start", "join n1.kvd None true"),
        ("kvd config check --config c", "check c"),
        ("kvd config show --config c", "show c"),
        ("kvd config default", "default"),
        ("kvd wal inspect d", "inspect d"),
        ("kvd wal verify d", "verify d"),
        ("kvd wal dump d --to 9", "dump d 0 9"),
        ("kvd version", "version"),
    ] {
        assert_eq!(describe(parse(line).command), expected);
    }
}

#[test]
fn options_of_all_commands_are_parsed_and_have_help() {
    let Cli {
        command: _,
        log,
        log_format,
    } = parse("kvd version --log debug --log-format json");
    assert_eq!(log.as_deref(), Some("debug"));
    assert_eq!(log_format, LogFormat::Json);
    let help = Cli::command().render_help().to_string();
    for text in ["A replicated,", "Run a node", "What to log"] {
        assert!(help.contains(text), "{help}");
    }
}

#[derive(Parser)]
enum Repair {
    Recover(RecoverArgs),
    Restore(RestoreArgs),
}

/// Runs a command, and returns what it printed.
fn repair(words: &[&str]) -> Result<String, Failure> {
    let args = match Repair::try_parse_from(["repair"].iter().chain(words)).unwrap() {
        Repair::Restore(args) => return kvd::restore::run(&args),
        Repair::Recover(args) => args,
    };
    let (RecoverVerb::Plan { dirs, output: _ } | RecoverVerb::Apply { dirs, confirm: _ }) =
        &args.verb;
    assert_eq!(dirs.len(), 1);
    let printed = RefCell::new(String::new());
    kvd::lost_quorum::run(args, |text| {
        printed.borrow_mut().push_str(text);
        Ok(())
    })?;
    Ok(printed.into_inner())
}

#[test]
fn a_node_is_joined_and_examined() {
    let home = tempfile::tempdir().unwrap();
    let (keys, n1) = (home.path().join("keys"), home.path().join("n1"));
    let cluster = NewCluster::on_loopback("released", 1).unwrap();
    cluster.write(&keys).unwrap();
    let args = JoinArgs {
        bundle: bundle_file(&keys, "n1"),
        dir: Some(n1.clone()),
        start: false,
    };
    kvd::join::run(&args).unwrap();

    let n1 = n1.to_str().unwrap();
    let plan = repair(&["recover", "plan", n1, "-o", "json"]);
    let apply = repair(&["recover", "apply", n1, "--confirm", "released"]);
    for failure in [plan.unwrap_err(), apply.unwrap_err()] {
        assert!(failure.what.contains("n1 was never started"), "{failure}");
    }
}

#[test]
fn restore_and_demo_name_a_missing_file() {
    let home = tempfile::tempdir().unwrap();
    let missing = home.path().join("missing");
    let file = missing.to_str().unwrap();
    let member = format!("--member=n1={}", free_addresses(1).unwrap()[0]);
    let restored = repair(&["restore", file, "--dir", file, &member, "--no-context"]);
    let demo = kvd::demo::run(&DemoArgs {
        nodes: 1,
        data_dir: None,
        script: Some(missing.clone()),
        no_shell: false,
    });
    for failure in [restored.unwrap_err(), demo.unwrap_err()] {
        assert_eq!(failure.code, ExitCode::Usage);
        assert_eq!(failure.file.as_deref(), Some(Path::new(file)), "{failure}");
    }
}
