//! Prints the output of the demo. Once output fails, because the reader is gone or a disk is full,
//! the demo stops cleanly.

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::sync::{LazyLock, OnceLock};

use parking_lot::Mutex;
use rustyline::ExternalPrinter;

use super::text::{Medium, Text, Tone, wrap};
use crate::exit::{ExitCode, Failure, OUTPUT_CLOSED};

/// The first error of standard output. There is one for the whole process.
static FAILED: OnceLock<io::Error> = OnceLock::new();

/// Prints above the line that is being typed. There is one terminal for the whole process.
static ABOVE: Mutex<Option<Box<dyn ExternalPrinter + Send>>> = Mutex::new(None);

/// What standard output is.
static MEDIUM: LazyLock<Medium> = LazyLock::new(|| {
    let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
    let is_unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    if !io::stdout().is_terminal() {
        Medium::File
    } else if is_dumb || is_unwanted {
        Medium::Terminal
    } else {
        Medium::ColourTerminal
    }
});

/// Like `println!`, but does not panic. A tone may come first: `say!(Bad: "{node} crashed")`.
macro_rules! say {
    ($tone:ident: $($words:tt)*) => {
        $crate::cli::demo::output::line(&$crate::cli::demo::text::Text::new(
            $crate::cli::demo::text::Tone::$tone,
            std::fmt::format(format_args!($($words)*)),
        ))
    };
    ($($words:tt)*) => {
        say!(Plain: $($words)*)
    };
}

/// The characters that show a text on standard output.
pub(super) fn render(text: &Text) -> String {
    text.render(*MEDIUM)
}

/// Writes a line to standard output. [`check`] returns errors.
pub(super) fn line(text: &Text) {
    write(&text.clone().then(Tone::Plain, "\n"));
}

/// Writes long lines. On a terminal they are broken between words.
pub(super) fn paragraph(tone: Tone, words: &str) {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok();
    let columns = size.map(|size| size.ws_col).filter(|columns| *columns > 0);
    line(&Text::new(
        tone,
        wrap(words, columns.map_or(usize::MAX, usize::from)),
    ));
}

/// As [`line()`], without ending the line.
pub(super) fn write(text: &Text) {
    let mut out = io::stdout().lock();
    if let Err(error) = out
        .write_all(render(text).as_bytes())
        .and_then(|()| out.flush())
    {
        // The first error is the cause.
        let _ = FAILED.set(error);
    }
}

/// Prints a line from another thread than that of the shell: above the prompt, if there is one.
pub(super) fn announce(text: &Text) {
    if !print_above(&render(text)) {
        line(text);
    }
}

/// Makes the line editor draw its prompt again. It does so only after a line from outside, so this
/// one moves the cursor up as far as its end moves it down.
pub(super) fn redraw_prompt() {
    print_above("\x1b[A");
}

/// From this call on, the line editor prints what [`print_above`] is given.
pub(super) fn print_above_with(printer: impl ExternalPrinter + Send + 'static) {
    *ABOVE.lock() = Some(Box::new(printer));
}

/// The line editor has ended.
pub(super) fn stop_printing_above() {
    // Locked: a line still waits for the editor, and nobody will print it.
    if let Some(mut above) = ABOVE.try_lock() {
        *above = None;
    }
}

/// Prints a line above the one that is being typed in the shell of this process. Returns `false` if
/// there is no line editor.
pub(crate) fn print_above(line: &str) -> bool {
    let mut above = ABOVE.lock();
    let Some(printer) = above.as_mut() else {
        return false;
    };
    // This fails if the terminal was closed, and then nobody reads it.
    let _ = printer.print(format!("{line}\n"));
    true
}

/// Fails if an earlier write has failed.
pub(super) fn check() -> Result<(), Failure> {
    match FAILED.get() {
        None => Ok(()),
        Some(error) => {
            Err(Failure::new(ExitCode::StorageIo, format!("output: {error}")).caused_by(error))
        }
    }
}

/// Ends the process without a message if the reader of the output is gone, as SIGPIPE does. To be
/// called when everything is stopped.
pub(super) fn exit_if_closed() {
    let error = FAILED.get().map(io::Error::kind);
    if error == Some(ErrorKind::BrokenPipe) {
        std::process::exit(OUTPUT_CLOSED);
    }
}
