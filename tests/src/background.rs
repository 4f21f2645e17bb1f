//! Runs a program in the background, and reads its output line by line.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read, Write, sink};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Mutex, PoisonError};

use rustix::process::{Pid, Signal, kill_process};

use super::logs::keep_log;
use super::signals::stop_passing_on_ignored;
use super::wait::{PATIENCE, wait_for};

/// Lines of standard error that a failed test shows.
const SHOWN_NOTES: usize = 40;

/// A running program. It is killed when this is dropped. A failed test shows its last notes.
pub struct Background {
    child: Child,
    lines: Receiver<String>,
    notes: Receiver<String>,
    /// The lines that were taken from `notes`.
    read_notes: Mutex<Vec<String>>,
}

impl Background {
    /// Starts a program with an empty standard input.
    ///
    /// # Panics
    /// It cannot be started.
    #[must_use]
    pub fn start(command: Command) -> Background {
        Background::with_output(command, Stdio::piped())
    }

    /// Like [`start`](Background::start), with this standard output.
    ///
    /// # Panics
    /// It cannot be started.
    #[must_use]
    pub fn with_output(command: Command, output: impl Into<Stdio>) -> Background {
        Background::spawn(command, output.into(), sink())
    }

    /// Like [`start`](Background::start), and appends its standard error to a file.
    pub(crate) fn logging_to(command: Command, file: &Path) -> Background {
        let log = File::options().create(true).append(true).open(file);
        Background::spawn(
            command,
            Stdio::piped(),
            log.expect("the test owns the directory"),
        )
    }

    fn spawn(mut command: Command, output: Stdio, log: impl Write + Send + 'static) -> Background {
        stop_passing_on_ignored();
        command
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        Background {
            lines: lines_of(child.stdout.take(), sink()),
            notes: lines_of(child.stderr.take(), log),
            read_notes: Mutex::default(),
            child,
        }
    }

    /// Waits for the next line of its standard output.
    ///
    /// # Panics
    /// None comes within a minute.
    #[track_caller]
    #[must_use]
    pub fn line(&self) -> String {
        match self.lines.recv_timeout(PATIENCE) {
            Ok(line) => line,
            Err(error) => panic!("no line: {error}"),
        }
    }

    /// Skips lines of its standard output until one meets the condition.
    ///
    /// # Panics
    /// None comes within a minute.
    #[track_caller]
    pub fn wait_for_line(&self, what: &str, is_it: impl Fn(&str) -> bool) {
        wait_for(what, PATIENCE, || {
            self.lines.try_iter().find(|line| is_it(line))
        });
    }

    /// Waits for a line of its standard error that contains this text.
    ///
    /// # Panics
    /// None comes within a minute.
    #[track_caller]
    pub fn wait_for_note(&self, text: &str) {
        wait_for(text, PATIENCE, || {
            let mut read = self.read_notes.lock().expect("no holder panics");
            let mut notes = self.notes.try_iter().inspect(|it| read.push(it.clone()));
            notes.find(|line| line.contains(text))
        });
    }

    /// Sends it a signal, unless its end was seen.
    ///
    /// # Panics
    /// The system refuses that.
    pub fn send(&mut self, signal: Signal) {
        if self.status().is_none() {
            kill_process(Pid::from_child(&self.child), signal).expect("our child");
        }
    }

    /// How it has ended, if it has.
    ///
    /// # Panics
    /// The system does not tell.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("our child")
    }

    /// Waits for its end, and returns its exit code; `None` if a signal has ended it.
    ///
    /// # Panics
    /// It does not end within a minute.
    #[track_caller]
    pub fn end(&mut self) -> Option<i32> {
        wait_for("the program's end", PATIENCE, || self.status()).code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let status = self.child.wait();
        if std::thread::panicking() {
            let notes = self.read_notes.get_mut();
            let notes = notes.unwrap_or_else(PoisonError::into_inner);
            notes.extend(self.notes.try_iter());
            let last = &notes[notes.len().saturating_sub(SHOWN_NOTES)..];
            println!("--- {status:?}\n{}", last.join("\n"));
            keep_log(&format!("process-{}", self.child.id()), &notes.join("\n"));
        }
    }
}

/// Whether the process with this id runs.
///
/// # Panics
/// The text is no id.
#[must_use]
pub fn is_running(id: &str) -> bool {
    let id: u32 = id.trim().parse().expect("the id of a process");
    std::fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|it| !it.contains(") Z "))
}

fn lines_of(
    pipe: Option<impl Read + Send + 'static>,
    mut copy: impl Write + Send + 'static,
) -> Receiver<String> {
    let (tell, lines) = channel();
    if let Some(pipe) = pipe {
        let mut read = BufReader::new(pipe).lines().map_while(Result::ok);
        std::thread::spawn(move || {
            read.try_for_each(|line| {
                writeln!(copy, "{line}").expect("the log can be written");
                tell.send(line)
            })
        });
    }
    lines
}
