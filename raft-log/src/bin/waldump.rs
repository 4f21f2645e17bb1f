//! Prints a log directory as JSON lines. The log may be in use: nothing is written and no lock is
//! taken.

#![forbid(unsafe_code)]

use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use raft_log::OpenError;
use raft_log::print::{self, PrintError, What};

const USAGE: &str = "usage: waldump inspect|verify|dump DIR [FROM [TO]]

  inspect   files, segments, floor, watermark, term and vote
  verify    the same, with every record and the snapshot read; exit code 65 for damage
  dump      every entry from index FROM to TO

DIR is the directory of a log, or has one in log or data/log.";

/// Where a log is looked for in a directory that is not one itself.
const PLACES: [&str; 2] = ["log", "data/log"];

/// Exit codes as in sysexits.h.
const EXIT_USAGE: u8 = 64;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Some((dir, what)) = parse(&args) else {
        eprintln!("{USAGE}");
        return EXIT_USAGE.into();
    };
    match print_log_in(&dir, what) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("waldump: {error}");
            error.exit_code().into()
        }
    }
}

fn print_log_in(dir: &Path, what: What) -> Result<(), PrintError> {
    let out = &mut BufWriter::new(io::stdout().lock());
    let printed = print::print(dir, what, out);
    if !matches!(printed, Err(PrintError::Open(OpenError::NotCreated { .. }))) {
        return printed;
    }
    let mut below = PLACES.iter().map(|place| dir.join(place));
    match below.find(|log| log.is_dir()) {
        Some(log) => print::print(&log, what, out),
        None => printed,
    }
}

fn parse(args: &[String]) -> Option<(PathBuf, What)> {
    let (what, rest) = args.split_first()?;
    let (dir, range) = rest.split_first()?;
    let what = match (what.as_str(), range) {
        ("inspect", []) => What::Inspect,
        ("verify", []) => What::Verify,
        ("dump", []) => What::Dump {
            from: 0,
            to: u64::MAX,
        },
        ("dump", [from]) => What::Dump {
            from: from.parse().ok()?,
            to: u64::MAX,
        },
        ("dump", [from, to]) => What::Dump {
            from: from.parse().ok()?,
            to: to.parse().ok()?,
        },
        _ => return None,
    };
    Some((dir.into(), what))
}
