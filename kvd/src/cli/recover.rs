//! `kvd recover`: prints the plan, and applies it after the name of the cluster was confirmed.

use std::io::{self, BufRead as _, Write as _};

use kvd_store::machine::Machines;

use crate::cli::commands::{PlanFormat, RecoverCommand};
use crate::exit::{ExitCode, Failure};
use crate::offline::lost_quorum::{Survivors, plan_with, readmit, recover};

/// Carries out `kvd recover`. `print` writes to standard output.
///
/// # Errors
/// The failure has the exit code and the text of the last log line.
pub(crate) fn run(
    command: RecoverCommand,
    print: impl Fn(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    match command {
        RecoverCommand::Plan { dirs, output, key } => {
            let survivors = plan_with(&dirs, &Machines::new(), key.config.as_deref())?;
            match output {
                PlanFormat::Text => print(&survivors.text()),
                PlanFormat::Json => print(&format!("{}\n", survivors.json())),
            }
        }
        RecoverCommand::Apply {
            dirs,
            confirm,
            abandon,
            require_all,
            key,
        } => {
            let mut survivors = plan_with(&dirs, &Machines::new(), key.config.as_deref())?;
            print(&survivors.text())?;
            survivors.abandon(abandon)?;
            survivors.check_members()?;
            if require_all {
                survivors.check_all_answer()?;
            }
            let is_typed = confirm.is_none();
            check_name(&survivors, confirm)?;
            if is_typed {
                // Members may have come back while the question was open.
                survivors.ask()?;
                survivors.check_members()?;
            }
            apply(survivors, print)
        }
        RecoverCommand::Readmit { dir, abandon, key } => {
            print(&readmit(&dir, &abandon, key.config.as_deref())?)
        }
    }
}

/// Checks the name of the cluster, so that a wrong directory does not cost another cluster its
/// members.
fn check_name(survivors: &Survivors, given: Option<String>) -> Result<(), Failure> {
    let newest = survivors.plan().newest();
    let name = &newest.cluster_name;
    let given = match given {
        Some(given) => given,
        None => ask(&newest.name)?,
    };
    if given == *name {
        return Ok(());
    }
    let what = format!("the cluster is called {name}, not {given:?}: nothing was changed");
    Err(Failure::new(ExitCode::Usage, what).in_file(&newest.dir))
}

fn ask(node: &str) -> Result<String, Failure> {
    let failed = |error| Failure::start("reading the name", &error);
    let mut out = io::stderr().lock();
    write!(
        out,
        "{node} will continue alone, and all other members are excluded for good. Type the name \
         of the cluster: "
    )
    .and_then(|()| out.flush())
    .map_err(|error: io::Error| failed(error))?;
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).map_err(failed)?;
    Ok(line.trim().to_owned())
}

fn apply(survivors: Survivors, print: impl Fn(&str) -> Result<(), Failure>) -> Result<(), Failure> {
    let (newest, lost) = (survivors.plan().newest(), survivors.plan().others());
    let (name, cluster) = (newest.name.clone(), newest.cluster_name.clone());
    let (start, grow) = (survivors.start_command(), survivors.growth_advice());
    let running = survivors.running();
    let running = running.map_or_else(String::new, |names| format!("  stop kvd on {names}\n"));
    let rights = survivors.rights_text();
    let kept = recover(survivors)?;
    print(&format!(
        "recovered\n  {name} is the only member of {cluster}; excluded for good: {}\n  \
         the former state is kept in {}\n{rights}\
         next\n{running}  {start}\n  kvctl health --wait 30s\n  \
         {grow}\n",
        lost.join(", "),
        kept.display(),
    ))
}
