//! Starts the log as etcd's flags say.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write};

use clap::ValueEnum as _;

use super::given::{Given, variable};
use super::refusal;
use crate::cli::logging::LogFormat;
use crate::cli::logging::Logging;
use crate::exit::Failure;

struct Outputs(Vec<Box<dyn Write + Send>>);

pub(super) fn start(given: &Given) -> Result<Logging, Failure> {
    let levels = [
        "debug", "info", "warn", "warning", "error", "panic", "fatal",
    ];
    let level = match given.one_of("log-level", &levels)? {
        level if level == Some("debug") || given.text("debug") == Some("true") => "info,kvd=debug",
        Some("info") | None => "info",
        Some("warn" | "warning") => "warn",
        Some(_) => "error",
    };
    let format = match (
        variable("KVD_LOG_FORMAT")?,
        given.one_of("log-format", &["json", "console"])?,
    ) {
        (Some(own), _) => LogFormat::from_str(&own, false)
            .map_err(|_| refusal("KVD_LOG_FORMAT must be auto, text or json"))?,
        (None, Some("console")) => LogFormat::Text,
        (None, None) if io::stderr().is_terminal() => LogFormat::Text,
        (None, _) => LogFormat::Json,
    };
    // It must create no file, and its report has what the log would warn of.
    if given.is_dry_run {
        return Ok(Logging::start("warn", LogFormat::Auto));
    }
    let mut names = given.list("log-outputs");
    names.extend(names.is_empty().then(|| "default".to_owned()));
    let outputs = Outputs(names.iter().map(|it| open(it)).collect::<Result<_, _>>()?);
    Ok(Logging::start_to(
        outputs,
        variable("KVD_LOG")?.as_deref().unwrap_or(level),
        format,
        true,
    ))
}

fn open(name: &str) -> Result<Box<dyn Write + Send>, Failure> {
    Ok(match name {
        "default" | "stderr" | "systemd/journal" => Box::new(io::stderr()),
        "stdout" => Box::new(io::stdout()),
        file => {
            let opened = File::options().create(true).append(true).open(file);
            Box::new(opened.map_err(|error| Failure::storage(file, &error))?)
        }
    })
}

impl Write for Outputs {
    /// An output that fails does not keep a line from the others.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let results: Vec<_> = self.0.iter_mut().map(|it| it.write_all(line)).collect();
        io::Result::from_iter(results).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.iter_mut().try_for_each(Write::flush)
    }
}
