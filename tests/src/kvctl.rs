//! Runs `kvctl` and `kvd` commands to their end, and records their output.

use std::io::{Read, Write as _};
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::signals::stop_passing_on_ignored;
use super::wait::{PATIENCE, retry_for};

/// Exit code of `kvctl` if it has reached no node, and so has changed nothing.
const UNREACHABLE: i32 = 3;

/// Exit code and output of a command.
#[derive(Clone, Debug)]
pub struct Ran {
    /// The command line, for messages.
    pub command: String,
    /// Its exit code.
    pub code: i32,
    /// Its standard output.
    pub stdout: Vec<u8>,
    /// Its standard error.
    pub stderr: String,
    /// How long it took.
    pub took: Duration,
}

impl Ran {
    /// Stdout as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Checks the exit code.
    ///
    /// # Panics
    /// The exit code is another one.
    #[track_caller]
    pub fn expect_code(self, code: i32) -> Ran {
        assert_eq!(
            self.code,
            code,
            "exit code of `{}`\nstdout: {}\nstderr: {}",
            self.command,
            self.text(),
            self.stderr
        );
        self
    }

    /// Checks the exit code and the kind of the error of a command with `-o json`.
    ///
    /// # Panics
    /// One of them is another one.
    #[track_caller]
    pub fn expect_error(self, code: i32, kind: &str) {
        let ran = self.expect_code(code);
        let failure = serde_json::from_slice::<serde_json::Value>(&ran.stdout);
        assert!(
            failure.is_ok_and(|it| it["error"] == kind),
            "`{}` is no {kind}: {}",
            ran.command,
            ran.text()
        );
    }

    /// Checks that the command succeeded, and returns its standard output as text.
    ///
    /// # Panics
    /// The command failed.
    #[track_caller]
    pub fn ok(self) -> String {
        self.expect_code(0).text()
    }

    /// Checks that the command succeeded, and returns its standard output as JSON.
    ///
    /// # Panics
    /// The command failed, or its output is not JSON.
    #[track_caller]
    #[must_use]
    pub fn json(self) -> serde_json::Value {
        let text = self.ok();
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }
}

/// Repeats a command of `kvctl` until it reaches a node. On a busy machine, a short `--timeout` may
/// end before the handshake does.
///
/// # Panics
/// It reaches none within [`PATIENCE`].
pub fn reaching(mut command: impl FnMut() -> Ran) -> Ran {
    retry_for("a command that reaches a node", || {
        Some(command()).filter(|ran| ran.code != UNREACHABLE)
    })
}

/// Runs a command to its end, with this standard input.
///
/// # Panics
/// It cannot be started, does not end within [`PATIENCE`] times three, or dies by a signal.
#[must_use]
pub fn run(mut command: Command, stdin: &[u8]) -> Ran {
    stop_passing_on_ignored();
    let words: Vec<String> = command
        .get_args()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let line = format!(
        "{} {}",
        command.get_program().to_string_lossy(),
        words.join(" ")
    );
    let start = Instant::now();
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .unwrap_or_else(|error| panic!("{line}: {error}"));
    let stdout = drain(child.stdout.take().expect("piped"));
    let stderr = drain(child.stderr.take().expect("piped"));
    feed(&mut child, stdin.to_vec());
    let status = wait(&mut child, &line, PATIENCE * 3);
    let stdout = stdout.join().expect("reading a pipe");
    let stderr = String::from_utf8_lossy(&stderr.join().expect("reading a pipe")).into_owned();
    let code = status
        .code()
        .unwrap_or_else(|| panic!("{line} died by {status}: {stderr}"));
    Ran {
        command: line,
        code,
        stdout,
        stderr,
        took: start.elapsed(),
    }
}

fn wait(child: &mut Child, line: &str, patience: Duration) -> std::process::ExitStatus {
    let start = Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("a child can be polled") {
            return status;
        }
        if start.elapsed() > patience {
            child.kill().expect("a child can be killed");
            panic!("{line} does not end");
        }
        std::thread::sleep(Duration::from_millis(3));
    }
}

fn feed(child: &mut Child, bytes: Vec<u8>) {
    let mut stdin = child.stdin.take().expect("piped");
    // A command need not read its standard input, so a broken pipe is not an error.
    std::thread::spawn(move || {
        let _ = stdin.write_all(&bytes);
    });
}

fn drain(mut pipe: impl Read + Send + 'static) -> JoinHandle<Vec<u8>> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).expect("reading a pipe");
        bytes
    })
}
