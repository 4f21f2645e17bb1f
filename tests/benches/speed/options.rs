//! The command line.

use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use kvd_tests::{Binaries, Cluster, ClusterBuilder, binaries};

const COMPARE: [&str; 7] = [
    "put-1",
    "put-64",
    "put-1000",
    "put-etcd-api",
    "get-1000",
    "memory",
    "per-key",
];
const SCALING: [&str; 2] = ["keys", "nodes"];

pub(crate) struct Options {
    parts: Vec<&'static str>,
    pub(crate) programs: Binaries,
    pub(crate) plots: Option<PathBuf>,
    /// Of a round.
    pub(crate) duration: Duration,
    rounds: Option<u64>,
    shrink: u64,
}

impl Options {
    pub(crate) fn parse(words: &[String]) -> Result<Options, String> {
        let (mut parts, mut programs, mut plots) = (Vec::new(), None, None);
        let mut duration = Duration::from_secs(3);
        let mut rounds = None;
        let mut shrink = 1;
        for word in words {
            match word.split_once('=') {
                None => parts.extend(parts_named(word)?),
                Some(("programs", dir)) => programs = Some(Binaries::of_dir(&directory(dir)?)),
                Some(("plots", dir)) => plots = Some(directory(dir)?),
                Some(("duration", text)) => duration = positive_duration(text)?,
                Some(("rounds", text)) => rounds = Some(positive(text)?),
                Some(("shrink", text)) => shrink = positive(text)?,
                Some((name, _)) => return Err(format!("there is no option {name}")),
            }
        }
        Ok(Options {
            parts: if parts.is_empty() {
                COMPARE.into()
            } else {
                parts
            },
            programs: programs.unwrap_or_else(|| binaries().clone()),
            plots,
            duration,
            rounds,
            shrink,
        })
    }

    pub(crate) fn has(&self, part: &str) -> bool {
        self.parts.contains(&part)
    }

    /// How many keys stand for this many.
    pub(crate) fn keys(&self, keys: u64) -> u64 {
        keys.div_ceil(self.shrink)
    }

    pub(crate) fn round_count(&self, default: u64) -> u64 {
        self.rounds.unwrap_or(default)
    }

    /// The flags of `kvctl bench` for the rounds.
    pub(crate) fn rounds(&self, default: u64) -> String {
        let rounds = self.round_count(default);
        format!(
            "--duration {} --rounds {rounds}",
            self.duration.as_secs_f64()
        )
    }

    pub(crate) fn cluster(&self, nodes: usize) -> ClusterBuilder {
        let builder = Cluster::builder().as_shipped().nodes(nodes);
        builder.programs(&self.programs)
    }
}

fn parts_named(name: &str) -> Result<Vec<&'static str>, String> {
    let all = [&COMPARE[..], &SCALING, &["put-http"]].concat();
    match (name, all.iter().find(|part| **part == name)) {
        ("compare", _) => Ok(COMPARE.into()),
        ("scaling", _) => Ok(SCALING.into()),
        (_, Some(part)) => Ok(vec![part]),
        (_, None) => Err(format!(
            "{name} is not compare, scaling, {}",
            all.join(", ")
        )),
    }
}

fn directory(text: &str) -> Result<PathBuf, String> {
    let dir = absolute(Path::new(text)).ok().filter(|dir| dir.is_dir());
    dir.ok_or_else(|| format!("{text} is not a directory"))
}

fn positive(text: &str) -> Result<u64, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{text} is not a positive number"))
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text).ok();
    let duration = duration.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| format!("{text} is not a positive duration like 500ms or 3s"))
}
