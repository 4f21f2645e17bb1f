//! Runs a program in a terminal, as a user sees it.

use std::fs::File;
use std::io::{Read as _, Write};
use std::num::NonZero;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};
use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use super::wait::{PATIENCE, wait_for};

/// A terminal window with a program in it. The program is killed when this is dropped.
pub struct Terminal {
    window: Box<dyn MasterPty + Send>,
    keyboard: Box<dyn Write + Send>,
    program: Box<dyn Child + Send + Sync>,
    parser: Arc<Mutex<vt100::Parser>>,
    reader: Option<JoinHandle<()>>,
}

/// A pseudoterminal: the side for the program, and the side of the terminal window, which keeps it
/// open.
///
/// # Panics
/// The system has none left.
#[must_use]
pub fn pseudoterminal() -> (File, File) {
    // A child that inherited the window would keep the terminal open.
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let window = openpt(flags).expect("a terminal");
    grantpt(&window).expect("it is ours");
    unlockpt(&window).expect("it is ours");
    let name = ptsname(&window, Vec::new()).expect("it has a name");
    // Without NOCTTY, a test program that leads a session gets SIGHUP when the window is closed.
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let terminal = open(name, flags, Mode::empty()).expect("it is unlocked");
    (terminal.into(), window.into())
}

fn size(columns: u16, rows: u16) -> PtySize {
    PtySize {
        rows,
        cols: columns,
        pixel_width: 0,
        pixel_height: 0,
    }
}

fn some(length: u16) -> NonZero<u16> {
    NonZero::new(length).expect("a terminal has rows and columns")
}

impl Terminal {
    /// Starts a program in a terminal of this size.
    ///
    /// # Panics
    /// The system has no more terminals, or the program cannot be started.
    #[must_use]
    pub fn start(command: &Command, columns: u16, rows: u16) -> Terminal {
        let pair = native_pty_system().openpty(size(columns, rows));
        let pair = pair.expect("a terminal");
        let program = pair.slave.spawn_command(builder(command));
        let program = program.expect("the program starts");
        let parser = Arc::new(Mutex::new(vt100::Parser::new(some(rows), some(columns), 0)));
        let mut output = pair.master.try_clone_reader().expect("a terminal");
        let shown = parser.clone();
        let reader = std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // The system reports an error when the program has ended.
            while let Ok(count @ 1..) = output.read(&mut bytes) {
                let mut parser = shown.lock().unwrap_or_else(PoisonError::into_inner);
                parser.process(&bytes[..count]);
            }
        });
        Terminal {
            keyboard: pair.master.take_writer().expect("a terminal"),
            window: pair.master,
            program,
            parser,
            reader: Some(reader),
        }
    }

    /// Returns what `ask` finds on the screen.
    pub fn look<T>(&self, ask: impl FnOnce(&vt100::Screen) -> T) -> T {
        let parser = self.parser.lock().unwrap_or_else(PoisonError::into_inner);
        ask(parser.screen())
    }

    /// The text on the screen.
    #[must_use]
    pub fn text(&self) -> String {
        self.look(vt100::Screen::contents)
    }

    /// Waits until the screen shows all these words, and returns its text.
    ///
    /// # Panics
    /// It does not within a minute.
    #[track_caller]
    pub fn wait_for(&self, words: &[&str]) -> String {
        let deadline = std::time::Instant::now() + PATIENCE;
        loop {
            let text = self.text();
            if words.iter().all(|word| text.contains(word)) {
                return text;
            }
            let is_late = std::time::Instant::now() > deadline;
            assert!(!is_late, "no {words:?} on the screen:\n{text}");
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    }

    /// Types these characters.
    ///
    /// # Panics
    /// The terminal is closed.
    pub fn press(&mut self, keys: &str) {
        let typed = self.keyboard.write_all(keys.as_bytes());
        typed.expect("the terminal is open");
    }

    /// Changes the size of the window.
    ///
    /// # Panics
    /// The terminal is closed.
    pub fn resize(&self, columns: u16, rows: u16) {
        // The emulator first: it must know the size before the program draws for it.
        let mut parser = self.parser.lock().unwrap_or_else(PoisonError::into_inner);
        parser.screen_mut().set_size(some(rows), some(columns));
        drop(parser);
        let resized = self.window.resize(size(columns, rows));
        resized.expect("the terminal is open");
    }

    /// Waits for the program's end. Returns its exit code and the last text on the screen.
    ///
    /// # Panics
    /// It does not end within a minute.
    pub fn end(mut self) -> (u32, String) {
        let ended = wait_for("the program's end", PATIENCE, || {
            self.program.try_wait().expect("a child can be polled")
        });
        if let Some(reader) = self.reader.take() {
            reader.join().expect("the reader does not panic");
        }
        (ended.exit_code(), self.text())
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

fn builder(command: &Command) -> CommandBuilder {
    let mut builder = CommandBuilder::new(command.get_program());
    builder.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => builder.env(name, value),
            None => builder.env_remove(name),
        }
    }
    if let Some(dir) = command.get_current_dir() {
        builder.cwd(dir);
    }
    builder.env("TERM", "xterm-256color");
    builder
}
