//! The command line as releases have made it public, for programs that parse it. `kvd` itself does
//! not use these types. They are not in `compat`, because their paths begin with `kvd::cli`.
#![allow(
    missing_docs,
    reason = "the help comes from the commands of the program"
)]

use std::path::PathBuf;

use clap::builder::StyledStr;
use clap::{Args, Command, CommandFactory as _, Parser, Subcommand};

use crate::cli::args::{DemoArgs, DevArgs, JoinArgs, LogFormat, PlanFormat, RunArgs, WalDir};
use crate::cli::program::Program;

#[derive(Debug, Parser)]
#[command(name = "kvd", about = about(""), version = env!("KVD_VERSION"))]
#[command(disable_help_subcommand = true)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Verb,
    #[arg(long, global = true, env = "KVD_LOG", value_name = "FILTER", help = help("", "log"))]
    pub log: Option<String>,
    #[arg(long, global = true, env = "KVD_LOG_FORMAT", value_name = "FORMAT")]
    #[arg(value_enum, default_value_t = LogFormat::Auto, help = help("", "log_format"))]
    pub log_format: LogFormat,
}

#[derive(Debug, Subcommand)]
pub enum Verb {
    #[command(about = about("run"))]
    Run(RunArgs),
    #[command(about = about("demo"))]
    Demo(DemoArgs),
    #[command(about = about("dev"))]
    Dev(DevArgs),
    #[command(about = about("join"))]
    Join(JoinArgs),
    #[command(about = about("config"))]
    Config(ConfigArgs),
    #[command(about = about("wal"))]
    Wal(WalArgs),
    #[command(about = about("version"))]
    Version,
}

#[derive(Debug, Args)]
pub struct ConfigArgs {
    #[command(subcommand)]
    pub verb: ConfigVerb,
}

#[derive(Debug, Subcommand)]
pub enum ConfigVerb {
    #[command(about = about("config check"))]
    Check(RunArgs),
    #[command(about = about("config show"))]
    Show(RunArgs),
    #[command(about = about("config default"))]
    Default,
}

#[derive(Debug, Args)]
pub struct WalArgs {
    #[command(subcommand)]
    pub verb: WalVerb,
}

#[derive(Debug, Subcommand)]
pub enum WalVerb {
    #[command(about = about("wal inspect"))]
    Inspect(WalDir),
    #[command(about = about("wal verify"))]
    Verify(WalDir),
    #[command(about = about("wal dump"))]
    Dump {
        #[command(flatten)]
        dir: WalDir,
        #[arg(long, value_name = "INDEX", default_value_t = 0, help = help("wal dump", "from"))]
        from: u64,
        #[arg(long, value_name = "INDEX", default_value_t = u64::MAX, hide_default_value = true)]
        #[arg(help = help("wal dump", "to"))]
        to: u64,
    },
}

#[derive(Debug, Args)]
pub struct RecoverArgs {
    #[command(subcommand)]
    pub verb: RecoverVerb,
}

#[derive(Debug, Subcommand)]
pub enum RecoverVerb {
    #[command(about = about("recover plan"))]
    Plan {
        #[arg(value_name = "DIR", required = true, help = help("recover plan", "dirs"))]
        dirs: Vec<PathBuf>,
        #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t = PlanFormat::Text)]
        #[arg(help = help("recover plan", "output"))]
        output: PlanFormat,
    },
    #[command(about = about("recover apply"))]
    Apply {
        #[arg(value_name = "DIR", required = true, help = help("recover apply", "dirs"))]
        dirs: Vec<PathBuf>,
        #[arg(long, value_name = "NAME", help = help("recover apply", "confirm"))]
        confirm: Option<String>,
    },
}

/// The command of the program that these words name.
fn find(words: &str) -> Command {
    let below = |command: Command, word| command.find_subcommand(word).cloned();
    let found = words.split_whitespace().try_fold(Program::command(), below);
    found.expect("a released command stays")
}

fn about(words: &str) -> StyledStr {
    let about = find(words).get_about().cloned();
    about.expect("every command has a description")
}

fn help(words: &str, id: &str) -> StyledStr {
    let command = find(words);
    let argument = command.get_arguments().find(|it| it.get_id() == id);
    let help = argument.and_then(|it| it.get_help().cloned());
    help.expect("a released argument stays, and has help")
}
