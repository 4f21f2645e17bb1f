//! The log of this process.
//!
//! Lines go through a bounded queue to a thread of their own. So a slow reader, a full disk or a
//! closed terminal only costs lines, which are counted. It neither delays nor ends the node.

mod output;
mod style;

use std::io::{self, IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::SystemTime;

use tracing::{Level, Metadata};
use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, reload};

use self::output::Output;
use self::style::Style;

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// Text, coloured on a terminal, without time below systemd.
    Auto,
    /// Text without colour.
    Text,
    /// One JSON object per line.
    Json,
}

/// How the names of the modules that log begin.
const MODULES: [&str; 4] = ["kvd", "raft_", "quinn", "rustls"];

/// Lines that may wait for a slow reader.
const LINES_MAX: usize = 16_384;

/// The queue to stderr. Dropping it waits a moment until the last lines are written.
pub(crate) struct Logging {
    queue: Queue,
    lost: ErrorCounter,
    reported: AtomicUsize,
    filter: reload::Handle<EnvFilter, Registry>,
    has_colour: bool,
    is_for_person: bool,
    _worker: WorkerGuard,
}

impl Logging {
    /// Starts the thread and directs all log lines to it.
    pub(crate) fn start(filter: &str, format: LogFormat) -> Logging {
        Logging::start_to(io::stderr(), filter, format, false)
    }

    /// The same with another output. With `is_etcd`, JSON has the keys `ts` and `msg` too.
    pub(crate) fn start_to(
        out: impl io::Write + Send + 'static,
        filter: &str,
        format: LogFormat,
        is_etcd: bool,
    ) -> Logging {
        let style = Style {
            is_json: format == LogFormat::Json,
            has_etcd_keys: is_etcd && format == LogFormat::Json,
            has_priorities: goes_to_journal(),
        };
        let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX);
        let (lines, worker) = builder.finish(Output::new(out, style));
        let (filter_layer, handle) = reload::Layer::new(EnvFilter::new("info"));
        let logging = Logging {
            lost: lines.error_counter(),
            queue: Queue {
                lines,
                style,
                level: Level::INFO,
            },
            reported: AtomicUsize::new(0),
            filter: handle,
            has_colour: format == LogFormat::Auto && terminal_takes_colour(),
            is_for_person: !style.is_json && io::stderr().is_terminal(),
            _worker: worker,
        };
        if let Err(error) = check_first_filter(filter).and_then(|()| logging.set_filter(filter)) {
            let warning = format!("warning: log filter {filter}: {error}; using info");
            logging.say(Level::WARN, &warning);
        }
        let registry = tracing_subscriber::registry().with(filter_layer);
        let logger = tracing_subscriber::fmt::layer()
            .with_writer(logging.queue.clone())
            .with_ansi(logging.has_colour);
        match format {
            LogFormat::Json => registry.with(logger.json()).init(),
            // The journal adds the time itself.
            LogFormat::Auto if style.has_priorities => registry.with(logger.without_time()).init(),
            LogFormat::Text | LogFormat::Auto => registry.with(logger).init(),
        }
        if style.is_json {
            write_panics_in(style);
        }
        logging
    }

    /// Whether messages may have colours.
    pub(crate) fn has_colour(&self) -> bool {
        self.has_colour
    }

    /// Whether a person reads the log as text on a terminal.
    pub(crate) fn is_for_person(&self) -> bool {
        self.is_for_person
    }

    /// Changes what is logged, and returns the filter that was in use.
    pub(crate) fn set_filter(&self, filter: &str) -> Result<String, String> {
        let mut filter = EnvFilter::try_new(filter).map_err(|error| error.to_string())?;
        let swapped = self.filter.modify(|used| std::mem::swap(used, &mut filter));
        swapped.map_err(|error| error.to_string())?;
        Ok(filter.to_string())
    }

    /// Writes a message whatever the filter is. As text it has neither time nor level.
    pub(crate) fn say(&self, level: Level, message: &str) {
        let line = self.queue.style.message(level, message, SystemTime::now());
        // The queue accepts each line or counts it as lost.
        let _ = self.queue.lines.clone().write_all(&line);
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

/// As [`check_levels`], but `--log` also takes the name of a module alone, for all its lines.
fn check_first_filter(filter: &str) -> Result<(), String> {
    let is_module = |part: &str| MODULES.iter().any(|begin| part.starts_with(begin));
    let needs_level = |part: &&str| part.contains('=') || !(part.is_empty() || is_module(part));
    filter
        .split(',')
        .filter(needs_level)
        .try_for_each(check_levels)
}

/// The way into the queue, for lines of one level.
#[derive(Clone)]
struct Queue {
    lines: NonBlocking,
    style: Style,
    level: Level,
}

impl MakeWriter<'_> for Queue {
    type Writer = Queue;

    fn make_writer(&self) -> Queue {
        self.clone()
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Queue {
        Queue {
            level: *event.level(),
            ..self.clone()
        }
    }
}

impl io::Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.lines.write_all(&self.style.finish(self.level, line))?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.lines.flush()
    }
}

/// A panic does not take the queue: the process may end before the queue is empty.
fn write_panics_in(style: Style) {
    std::panic::set_hook(Box::new(move |panic| {
        let trace = std::backtrace::Backtrace::capture();
        let line = style.message(
            Level::ERROR,
            &format!("{panic}\n{trace}"),
            SystemTime::now(),
        );
        // There is no other place for an error.
        let _ = io::stderr().write_all(&line);
    }));
}

fn terminal_takes_colour() -> bool {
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
