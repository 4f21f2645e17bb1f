//! Runs the mutants of `tests/mutants` against their suites:
//! `cargo run -p kvd-mutate [-- NAME...]`
//!
//! The program works on a copy of the source tree. First the unchanged copy must pass every suite.
//! Then each mutant is applied and built, and one of its suites must fail. Prints a line for each
//! mutant and a Markdown table at the end. Exits with 1 if a mutant survives, does not apply or
//! does not compile, or if a suite does not end in time.

#![forbid(unsafe_code)]

mod cargo;
mod copy;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

use self::cargo::{Cargo, Ended};
use self::copy::Copy;
use kvd_mutate::{Mutant, Part};

/// Adds deliberate bugs to a copy of the source tree, one at a time, and checks that the tests find
/// them.
#[derive(Parser)]
struct Arguments {
    /// Runs only mutants whose name contains one of these texts.
    names: Vec<String>,
    /// Runs only a share of the mutants whose first suite is in a package, such as kvd-core:2/5.
    #[arg(long)]
    part: Option<Part>,
    /// Prints the table of the mutants and their suites, and runs nothing.
    #[arg(long)]
    list: bool,
    /// Directory for the copy, which is kept, so that the next run compiles less; by default a
    /// temporary one.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Target directory of cargo; by default `target` beside the copy. Do not use that of another
    /// source tree: cargo would mix up the packages of the two trees.
    #[arg(long)]
    target_dir: Option<PathBuf>,
    /// Time limit of a suite in seconds, without building.
    #[arg(long, default_value_t = 900)]
    seconds: u64,
    /// Skips the run of all suites on the unchanged tree.
    #[arg(long)]
    no_baseline: bool,
}

/// Result of a mutant.
enum Fate {
    Killed {
        suite: String,
        seconds: f64,
        how: String,
    },
    Survived,
    Failed(String),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match work(&arguments) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the mutants. Returns whether all were killed.
fn work(arguments: &Arguments) -> Result<bool, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut mutants = Mutant::read_all(&root.join("tests/mutants"))?;
    if let Some(part) = &arguments.part {
        mutants = part.select(mutants);
    }
    let names = &arguments.names;
    mutants.retain(|it| names.is_empty() || names.iter().any(|name| it.name.contains(name)));
    if mutants.is_empty() {
        return Err("no mutant matches; --list alone shows all".to_owned());
    }
    if arguments.list {
        print_list(&mutants).map_err(|error| error.to_string())?;
        return Ok(true);
    }
    let temporary = tempfile::tempdir().map_err(|error| error.to_string())?;
    let dir = arguments.dir.as_deref().unwrap_or(temporary.path());
    let copy = Copy::make(&root, &dir.join("tree"))?;
    let target_dir = arguments.target_dir.as_deref();
    let target_dir = target_dir.map_or_else(|| dir.join("target"), Path::to_owned);
    // Cargo runs in the copy.
    let target_dir = std::path::absolute(target_dir).map_err(|error| error.to_string())?;
    let limit = Duration::from_secs(arguments.seconds);
    let cargo = Cargo::new(copy.path(), &target_dir, limit);
    if !arguments.no_baseline {
        check_baseline(&cargo, &mutants)?;
    }
    let mut rows = Vec::new();
    for mutant in &mutants {
        let fate = try_mutant(&copy, &cargo, mutant)?;
        println!("{}: {fate}", mutant.name);
        rows.push((mutant, fate));
    }
    print_table(&rows);
    Ok(rows
        .iter()
        .all(|(_, fate)| matches!(fate, Fate::Killed { .. })))
}

/// Checks that the unchanged tree passes all suites.
fn check_baseline(cargo: &Cargo, mutants: &[Mutant]) -> Result<(), String> {
    let suites: BTreeSet<&String> = mutants.iter().flat_map(|it| &it.suites).collect();
    for suite in suites {
        cargo.build(suite)?;
        match cargo.run(suite)? {
            Ended::Passed { seconds } => println!("unchanged: `{suite}` passes in {seconds:.0} s"),
            Ended::Failed { how, .. } => return Err(format!("unchanged: `{suite}` fails: {how}")),
            Ended::TooLate => return Err(format!("unchanged: `{suite}` does not end in time")),
        }
    }
    Ok(())
}

/// Applies a mutant, runs its suites until one fails, and reverts it.
fn try_mutant(copy: &Copy, cargo: &Cargo, mutant: &Mutant) -> Result<Fate, String> {
    let undo = match copy.apply(mutant) {
        Ok(undo) => undo,
        Err(error) => return Ok(Fate::Failed(error)),
    };
    let fate = run_suites(cargo, mutant);
    copy.put_back(undo)?;
    fate
}

fn run_suites(cargo: &Cargo, mutant: &Mutant) -> Result<Fate, String> {
    for suite in &mutant.suites {
        if let Err(error) = cargo.build(suite) {
            return Ok(Fate::Failed(error));
        }
        match cargo.run(suite)? {
            Ended::Passed { .. } => {}
            Ended::Failed { seconds, how } => {
                let suite = suite.clone();
                return Ok(Fate::Killed {
                    suite,
                    seconds,
                    how,
                });
            }
            Ended::TooLate => {
                let text = format!("`{suite}` did not end in time");
                return Ok(Fate::Failed(text));
            }
        }
    }
    Ok(Fate::Survived)
}

impl std::fmt::Display for Fate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Fate::Killed {
                suite,
                seconds,
                how,
            } => write!(f, "killed by `{suite}` in {seconds:.0} s ({how})"),
            Fate::Survived => f.write_str("SURVIVED"),
            Fate::Failed(why) => write!(f, "ERROR: {why}"),
        }
    }
}

fn print_list(mutants: &[Mutant]) -> std::io::Result<()> {
    let mut text = "| mutant | what is broken | `cargo ...` |\n|---|---|---|\n".to_owned();
    for mutant in mutants {
        let suites = mutant.suites.join("`, `");
        text += &format!("| {} | {} | `{suites}` |\n", mutant.name, mutant.broken);
    }
    std::io::stdout().write_all(text.as_bytes())
}

fn print_table(rows: &[(&Mutant, Fate)]) {
    println!(
        "\n| mutant | what is broken | killed by `cargo ...` | what it said |\n|---|---|---|---|"
    );
    for (mutant, fate) in rows {
        let (suite, how) = match fate {
            Fate::Killed { suite, how, .. } => (format!("`{suite}`"), how.clone()),
            Fate::Survived | Fate::Failed(_) => (fate.to_string(), String::new()),
        };
        println!("| {} | {} | {suite} | {how} |", mutant.name, mutant.broken);
    }
}
