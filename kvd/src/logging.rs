//! The log of this process.
//!
//! Lines go through a bounded queue to a thread of their own. So a slow reader, a full disk or a
//! closed terminal only costs lines, which are counted. It neither delays nor ends the node.

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};

use kvd::cli::LogFormat;
use kvd::node::name_ids;
use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// Lines that may wait for a slow reader.
const LINES_MAX: usize = 16_384;

/// The queue to stderr. Dropping it waits a moment until the last lines are written.
pub(crate) struct Logging {
    lines: NonBlocking,
    lost: ErrorCounter,
    reported: AtomicUsize,
    filter: reload::Handle<EnvFilter, Registry>,
    _worker: WorkerGuard,
}

impl Logging {
    /// Starts the thread and directs all log lines to it.
    pub(crate) fn start(filter: &str, format: LogFormat) -> Logging {
        let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX);
        let (lines, worker) = builder.finish(Named(io::stderr()));
        let (filter_layer, handle) = reload::Layer::new(EnvFilter::new("info"));
        let logging = Logging {
            lost: lines.error_counter(),
            lines,
            reported: AtomicUsize::new(0),
            filter: handle,
            _worker: worker,
        };
        if let Err(error) = logging.set_filter(filter) {
            logging.say(&format!(
                "warning: log filter {filter}: {error}; using info"
            ));
        }
        let registry = tracing_subscriber::registry().with(filter_layer);
        let logger = tracing_subscriber::fmt::layer()
            .with_writer(logging.lines.clone())
            .with_ansi(use_colour());
        match format {
            LogFormat::Json => registry.with(logger.json()).init(),
            // The journal adds the time itself.
            LogFormat::Auto if goes_to_journal() => registry.with(logger.without_time()).init(),
            LogFormat::Text | LogFormat::Auto => registry.with(logger).init(),
        }
        logging
    }

    /// Changes what is logged, and returns the filter that was in use.
    pub(crate) fn set_filter(&self, filter: &str) -> Result<String, String> {
        let mut filter = EnvFilter::try_new(filter).map_err(|error| error.to_string())?;
        let swapped = self.filter.modify(|used| std::mem::swap(used, &mut filter));
        swapped.map_err(|error| error.to_string())?;
        Ok(filter.to_string())
    }

    /// Writes a line without time and level.
    pub(crate) fn say(&self, line: &str) {
        // The queue accepts each line or counts it as lost.
        let _ = self.lines.clone().write_all(format!("{line}\n").as_bytes());
    }

    /// Logs how many lines were lost since the last call.
    pub(crate) fn report_lost(&self) {
        let lost = self.lost.dropped_lines();
        let reported = self.reported.swap(lost, Ordering::Relaxed);
        if lost > reported {
            tracing::warn!(
                lines = lost - reported,
                "log lines lost: their reader was too slow"
            );
        }
    }
}

/// Checks that each part of a filter ends with a level. The library takes any other word for the
/// name of a module, so a mistyped level would turn the log off.
pub(crate) fn check_levels(filter: &str) -> Result<(), String> {
    let mut levels = filter.split(',').filter_map(|part| part.rsplit('=').next());
    match levels.find(|level| level.is_empty() || level.parse::<LevelFilter>().is_err()) {
        None => Ok(()),
        Some(level) => Err(format!(
            "{level:?} is not one of error, warn, info, debug and trace"
        )),
    }
}

/// Replaces the ids of nodes by their names.
struct Named<W>(W);

impl<W: io::Write> io::Write for Named<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let named = name_ids(line);
        if !is_printed_above_prompt(&named) {
            self.0.write_all(&named)?;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// On the terminal of a demo's shell, a log line must not destroy the line that is being typed.
fn is_printed_above_prompt(line: &[u8]) -> bool {
    io::stderr().is_terminal() && kvd::demo::print_above(String::from_utf8_lossy(line).trim_end())
}

pub(crate) fn use_colour() -> bool {
    io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none()
}

/// Whether stderr is the socket of the journal. The variable alone does not prove it: processes
/// that a service starts inherit it.
fn goes_to_journal() -> bool {
    let Some(journal) = std::env::var_os("JOURNAL_STREAM") else {
        return false;
    };
    let own = rustix::fs::fstat(io::stderr());
    own.is_ok_and(|own| journal == *format!("{}:{}", own.st_dev, own.st_ino))
}
