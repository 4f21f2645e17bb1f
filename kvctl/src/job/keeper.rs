//! The parent of a job's command, which ends all descendants when `kvctl` dies, even by `kill -9`.
//!
//! It is `kvctl` started again, and adopts the orphans of the command. Its standard input is a socket
//! to `kvctl`, on which it receives the command, and sends the id of its process, and later its [`End`].
//! It receives one more byte if daemons may stay. The end of that input is the death of `kvctl`.
//!
//! It shares no name, argument, group, session or terminal with `kvctl`, so that one `pkill` does not
//! find both. It does share the program's file.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::libc::SI_KERNEL;
use nix::sys::signal::SigSet;
use nix::sys::signalfd::{SfdFlags, SignalFd};
use rustix::io::{Errno, dup};
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, set_child_subreaper, setsid, waitpid,
};

use super::processes::{Scope, descendants, is_zombie_of_another};
use super::spawn::spawn;
use super::{End, Launch, is_foreign, reap, send, tied};

/// The first argument of a keeper. The descriptor of the command's input and a letter for the [`Launch`]
/// follow. None is a word, because `pkill -f` would find it in the name of a job too.
const KEEP: &str = "-K";
const TIED: &str = "T";

/// The time between two rounds of KILL.
const PAUSE: Duration = Duration::from_millis(10);

/// A running keeper, as `kvctl` sees it. To drop this is like the death of `kvctl`.
pub(super) struct Keeper {
    pub(super) id: Pid,
    socket: UnixStream,
}

impl Keeper {
    /// Starts a keeper and its command. Returns the id of the command too.
    pub(super) fn start(
        command: &[OsString],
        variables: &[(&str, OsString)],
        input: Option<OwnedFd>,
        launch: Launch,
    ) -> io::Result<(Keeper, Pid)> {
        let (mut socket, far_end) = UnixStream::pair()?;
        // Unlike the original, the copy stays open in the keeper.
        let input = input.map_or_else(|| dup(io::stdin()), dup)?;
        let launch = match launch {
            Launch::Tied => TIED,
            Launch::Direct => "D",
        };
        let descriptor = input.as_raw_fd().to_string();
        let words = [tied::OWN_PROGRAM, KEEP, &descriptor, launch].map(OsString::from);
        let id = spawn(&words, variables, far_end.as_raw_fd(), &SigSet::all())?;
        drop(far_end);
        write_words(&mut socket, command)?;
        // The id of the command, or the negative number of an error.
        let mut started = [0; 4];
        socket.read_exact(&mut started)?;
        let started = i32::from_le_bytes(started);
        let command = Pid::from_raw(started.max(0));
        let command = command.ok_or_else(|| io::Error::from_raw_os_error(-started))?;
        socket.set_nonblocking(true)?;
        Ok((Keeper { id, socket }, command))
    }

    /// The end of the command, once. A CHLD announces it, and the end of each orphan.
    pub(super) fn end_of_command(&mut self) -> Option<End> {
        let mut bytes = [0; 2];
        self.socket.read_exact(&mut bytes).ok()?;
        Some(End {
            code: bytes[0],
            is_own: bytes[1] != 0,
        })
    }

    /// Lets processes that have left the session outlive `kvctl`.
    pub(super) fn spare_daemons(&mut self) {
        // A keeper that is gone ends nothing.
        let _ = self.socket.write_all(&[0]);
    }

    /// Ends the keeper, and nothing else.
    pub(super) fn dismiss(self) {
        send(&[self.id], Signal::KILL);
        while matches!(
            waitpid(Some(self.id), WaitOptions::empty()),
            Err(Errno::INTR)
        ) {}
    }
}

/// If this process was started as a keeper, is one, and does not return.
pub(crate) fn keep_if_asked() {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [flag, input, launch] = &words[..] else {
        return;
    };
    let input = input.to_str().and_then(|text| text.parse().ok());
    let Some(input) = input.filter(|_| flag == KEEP) else {
        return;
    };
    if let Err(error) = keep(input, launch == TIED) {
        crate::output::write_stderr(&format!("error: the parent of the command: {error}\n"));
    }
    std::process::exit(1);
}

/// Sends the length, and then the words with a zero byte between them, which no argument can have.
fn write_words(socket: &mut UnixStream, words: &[OsString]) -> io::Result<()> {
    let joined = words.join(OsStr::new("\0"));
    socket.write_all(&[&joined.len().to_le_bytes(), joined.as_bytes()].concat())
}

fn read_words(socket: &mut UnixStream) -> io::Result<Vec<OsString>> {
    let mut length = [0; size_of::<usize>()];
    socket.read_exact(&mut length)?;
    let mut joined = vec![0; usize::from_le_bytes(length)];
    socket.read_exact(&mut joined)?;
    let words = joined.split(|byte| *byte == 0);
    Ok(words.map(|word| OsStr::from_bytes(word).into()).collect())
}

fn keep(input: RawFd, is_tied: bool) -> io::Result<()> {
    let kvctl = getppid();
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut command = read_words(&mut socket)?;
    if is_tied {
        // If both processes of `kvctl` are killed at once, at least the command ends.
        command = tied::command(Signal::KILL, &command);
    }
    let signals = SignalFd::with_flags(&SigSet::all(), SfdFlags::SFD_CLOEXEC)?;
    let session = Scope::own_session();
    set_child_subreaper(Some(getpid()))?;
    let command = match spawn(&command, &[], input, &SigSet::empty()) {
        Ok(command) => command,
        Err(error) => {
            let number = error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error());
            return socket.write_all(&(-number).to_le_bytes());
        }
    };
    // The command stays in the job of the terminal. What is sent to that job, also KILL, misses the
    // keeper from here on.
    setsid()?;
    nix::unistd::close(input)?;
    // If `kvctl` has died, the writes fail, and the thread ends this process.
    let _ = socket.write_all(&command.as_raw_pid().to_le_bytes());
    std::thread::Builder::new().spawn(move || outlive_kvctl(session))?;
    loop {
        let info = match signals.read_signal() {
            Ok(None) | Err(nix::errno::Errno::EINTR) => continue,
            read => read?.expect("there is a signal"),
        };
        reap(|process, end| {
            if process == command {
                let _ = socket.write_all(&[end.code, end.is_own.into()]);
            }
        });
        // The command takes its parent for `kvctl`. What the terminal sends has reached both.
        let signal = Signal::from_named_raw(info.ssi_signo.cast_signed());
        if let (Some(signal), Some(kvctl)) = (signal, kvctl)
            && info.ssi_code != SI_KERNEL
            && getppid() == Some(kvctl)
        {
            send(&[kvctl], signal);
        }
    }
}

/// Waits for the death of `kvctl`, and kills the job: it must not get the time to do any more work.
fn outlive_kvctl(session: Scope) -> ! {
    let mut told = Vec::new();
    // It is an error if `kvctl` has left a report unread.
    let _ = io::stdin().read_to_end(&mut told);
    let scope = if told.is_empty() { Scope::All } else { session };
    loop {
        let left = descendants(getpid(), &[], scope);
        send(&left, Signal::KILL);
        let is_beyond_reach = |id: &Pid| is_foreign(*id) || is_zombie_of_another(*id, getpid());
        if left.iter().all(is_beyond_reach) {
            std::process::exit(0);
        }
        std::thread::sleep(PAUSE);
    }
}
