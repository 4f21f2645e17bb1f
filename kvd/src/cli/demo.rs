//! `kvd demo`: a real cluster in one process, with a shell.
//!
//! Each node is complete: it has its own log on the real disk, its own address on loopback and its
//! own certificates. They are made as `kvctl init` and `kvd join` make them.

#[macro_use]
mod output;
mod args;
mod banner;
mod changes;
mod cluster;
mod commands;
mod context;
mod faults;
mod input;
mod line;
mod prompt;
mod repairs;
mod shell;
mod story;
mod terminal;
mod text;
mod watcher;

use std::fs::File;
use std::io::{BufReader, IsTerminal, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use kvd_client::text::escape::printable;

use crate::cli::commands::DevArgs;
use crate::exit::{ExitCode, Failure};

use self::args::Format;
use self::cluster::{Cluster, Ports};
use self::faults::Faults;
use self::input::{Input, Signals};
use self::prompt::Prompt;
use self::shell::Shell;
use self::terminal::Terminal;
use self::text::{Text, Tone};

pub(crate) use self::args::DemoArgs;
pub(crate) use self::output::print_above;

/// Runs `kvd demo`.
///
/// # Errors
/// The cluster could not be started, a line of a script failed, or the drawing could not be
/// written.
pub(crate) fn run(args: &DemoArgs) -> Result<(), Failure> {
    let script = open_script(args.script.as_deref())?;
    let signals = Signals::catch()?;
    let home = Home::new(args.data_dir.as_deref())?;
    let delay = args.latency.unwrap_or_default();
    let network = Faults::of_network(delay, args.loss.unwrap_or(0.0));
    let ports = match home {
        Home::Kept(_) => Ports::Free,
        Home::Temporary(_) => Ports::PreferEtcd,
    };
    let cluster = Cluster::start(home.path(), usize::from(args.nodes), ports, network)?;
    let is_typed = !args.no_shell && args.script.is_none() && std::io::stdin().is_terminal();
    if !is_typed {
        banner::print_addresses(&cluster);
    }
    let mut shell = Shell::new(cluster, signals.interrupt())?;
    let slowed = shell.slow_disks(args.slow);
    let outcome = match slowed {
        Err(why) => Err(Failure::new(ExitCode::CannotStart, why)),
        Ok(()) if args.no_shell => output::check().map(|()| signals.wait()),
        Ok(()) if is_typed => converse(&mut shell, signals),
        Ok(()) => run_script(&mut shell, signals, script),
    };
    let drawing = args.timeline_out.as_deref();
    let drawn = drawing.map_or(Ok(()), |file| draw(&shell, file));
    end(shell, home, outcome.and(drawn))
}

/// Draws what the nodes did.
fn draw(shell: &Shell, file: &Path) -> Result<(), Failure> {
    let format = Format::of(file).ok_or_else(|| Failure::new(ExitCode::Usage, "unknown format"))?;
    let drawing = shell.draw(format);
    let drawing = drawing.map_err(|why| Failure::new(ExitCode::StorageIo, why))?;
    std::fs::write(file, drawing).map_err(|error| Failure::storage(file, &error))?;
    say!("{} shows what the nodes did", file.display());
    Ok(())
}

/// Runs `kvd dev`: one node, until a signal arrives.
///
/// # Errors
/// The node could not be started.
pub(crate) fn run_dev(args: &DevArgs) -> Result<(), Failure> {
    let signals = Signals::catch()?;
    let home = Home::new(args.data_dir.as_deref())?;
    let ports = match home {
        _ if args.open => Ports::Open,
        Home::Kept(_) => Ports::Free,
        Home::Temporary(_) => Ports::Default,
    };
    let cluster = Cluster::start(home.path(), 1, ports, Faults::default())?;
    banner::print_addresses(&cluster);
    if args.open {
        say!(Warning: "warning: this node is open: any client of its etcd port can read and write all keys");
    }
    let shell = Shell::new(cluster, signals.interrupt())?;
    let outcome = output::check().map(|()| signals.wait());
    end(shell, home, outcome)
}

/// Stops the cluster and removes temporary files.
fn end(shell: Shell, home: Home, outcome: Result<(), Failure>) -> Result<(), Failure> {
    let stopped = shell.stop();
    drop(home);
    output::exit_if_closed();
    outcome.and_then(|()| output::check()).and(stopped)
}

/// The directory of a demo: a given one that is kept, or a temporary one.
enum Home {
    Kept(PathBuf),
    Temporary(tempfile::TempDir),
}

impl Home {
    fn new(given: Option<&Path>) -> Result<Home, Failure> {
        match given {
            Some(dir) => {
                std::fs::create_dir_all(dir).map_err(|error| Failure::storage(dir, &error))?;
                Ok(Home::Kept(dir.to_owned()))
            }
            None => {
                let parent = on_disk_temporary_directory();
                let made = tempfile::Builder::new()
                    .prefix("kvd-demo-")
                    .tempdir_in(&parent);
                Ok(Home::Temporary(
                    made.map_err(|error| Failure::storage(parent, &error))?,
                ))
            }
        }
    }

    fn path(&self) -> &Path {
        match self {
            Home::Kept(path) => path,
            Home::Temporary(dir) => dir.path(),
        }
    }
}

/// `/tmp` is often in memory, where a sync proves nothing. `/var/tmp` survives a reboot, so it is
/// on a disk.
fn on_disk_temporary_directory() -> PathBuf {
    let disk = PathBuf::from("/var/tmp");
    if std::env::var_os("TMPDIR").is_none() && disk.is_dir() {
        disk
    } else {
        std::env::temp_dir()
    }
}

/// `None` stands for standard input.
fn open_script(script: Option<&Path>) -> Result<Option<File>, Failure> {
    let open = |path: &Path| {
        File::open(path).map_err(|error| Failure::of(ExitCode::Usage, &error).in_file(path))
    };
    let file = script.filter(|path| *path != Path::new("-"));
    file.map(open).transpose()
}

/// Executes the lines of a file or of standard input, until one fails.
fn run_script(shell: &mut Shell, signals: Signals, script: Option<File>) -> Result<(), Failure> {
    let (sender, inputs) = mpsc::channel();
    signals.forward(sender.clone());
    match script {
        Some(file) => input::read_lines(sender, || BufReader::new(file)),
        None => input::read_lines(sender, || std::io::stdin().lock()),
    }
    let failed = |what: String| Err(Failure::new(ExitCode::ScriptFailed, what));
    for (number, input) in inputs.iter().enumerate() {
        let line = match input {
            Input::Line(line) => {
                line.map_err(|error| Failure::of(ExitCode::ScriptFailed, &error))?
            }
            Input::End => return Ok(()),
            Input::Signal => return failed(format!("interrupted before line {}", number + 1)),
        };
        match shell.execute(&line) {
            Ok(shell::Flow::Go) => {}
            Ok(shell::Flow::Quit) => return Ok(()),
            Err(why) => {
                let what = format!("line {}: {}: {why}", number + 1, line.trim());
                return failed(printable(what.as_bytes()));
            }
        }
        output::check()?;
    }
    Ok(())
}

/// The shell for people: prints the error of a failed line, and continues. Without a line editor,
/// because the output is no terminal, it prints the prompt itself.
fn converse(shell: &mut Shell, signals: Signals) -> Result<(), Failure> {
    let (sender, inputs) = mpsc::channel();
    signals.forward(sender.clone());
    let prompt = Prompt::default();
    let terminal = if std::io::stdout().is_terminal() {
        Some(Terminal::open(sender, prompt.clone())?)
    } else {
        input::read_lines(sender, || std::io::stdin().lock());
        None
    };
    shell.greet();
    shell.report_changes(prompt.clone())?;
    loop {
        prompt.set(shell.leading());
        output::check()?;
        match &terminal {
            _ if shell.is_interrupted() => return Ok(()),
            Some(terminal) => terminal.ask(shell.node_names()),
            None => output::write(&prompt.text(prompt.width(&shell.node_names()))),
        }
        let line = match inputs.recv() {
            Ok(Input::Line(line)) => {
                line.map_err(|error| Failure::of(ExitCode::ScriptFailed, &error))?
            }
            Ok(Input::Signal) => {
                // The prompt of the next program begins a line. The terminal may be closed.
                let _ = std::io::stdout().write_all(b"\n");
                return Ok(());
            }
            Ok(Input::End) | Err(_) => return Ok(()),
        };
        match shell.execute(&line) {
            Ok(shell::Flow::Go) => {}
            Ok(shell::Flow::Quit) => return Ok(()),
            Err(why) => output::line(&Text::new(Tone::Bad, "error: ").then(Tone::Plain, why)),
        }
    }
}
