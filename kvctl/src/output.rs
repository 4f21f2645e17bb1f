//! Prints the output of a command in the chosen format. Commands return a [`View`]; only this
//! module and the bulk commands print.

use std::fs::{File, Permissions};
use std::io::{self, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

use crate::cli::{Colour, Format, Global};
use crate::document::failure::ErrorKind;
use crate::document::{Document, FORMAT_VERSION};
use crate::escape::{escape_into, printable};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::json;

/// How long the report of a lost lock may wait for a reader that does not read.
const LOST_LOCK_PATIENCE: Duration = Duration::from_millis(100);

/// Output of a command, in every format.
pub(crate) trait View {
    /// For people on a terminal.
    fn human(&self) -> Vec<u8>;

    /// One record per line, fields separated by tabs.
    fn plain(&self) -> Vec<u8>;

    /// All fields, from a type in [`crate::document`]; the printer adds `"v": 1`.
    fn json(&self) -> Value;

    /// Without escapes.
    fn raw(&self) -> Vec<u8> {
        self.plain()
    }

    /// The field of [`json`](View::json) that has the records, if there are several.
    fn list(&self) -> Option<&'static str> {
        None
    }
}

/// One line with these fields, escaped.
pub(crate) fn record<'a>(fields: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut line = String::new();
    for (at, field) in fields.into_iter().enumerate() {
        if at > 0 {
            line.push('\t');
        }
        escape_into(&mut line, field);
    }
    line.push('\n');
    line.into_bytes()
}

/// A JSON object as a line, with the version of the format.
pub(crate) fn json_line(mut value: Value) -> Vec<u8> {
    if let Some(object) = value.as_object_mut() {
        object.insert("v".to_owned(), FORMAT_VERSION.into());
    }
    format!("{}\n", json::text(&value)).into_bytes()
}

/// The records of a view: the elements of its list, or the whole view.
fn records(view: &dyn View) -> Vec<Value> {
    let mut value = view.json();
    let list = view.list().map(|name| value[name].take());
    match list {
        Some(Value::Array(records)) => records,
        _ => vec![value],
    }
}

/// A sentence, with the same facts as JSON.
pub(crate) struct Sentence<T> {
    pub(crate) text: String,
    pub(crate) facts: T,
}

impl<T: Document> View for Sentence<T> {
    fn human(&self) -> Vec<u8> {
        format!("{}\n", self.text).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.human()
    }

    fn json(&self) -> Value {
        self.facts.to_json()
    }
}

/// Output settings of this command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Printer {
    /// The chosen format. [`Format::Auto`] depends on whether standard output is a terminal.
    pub(crate) format: Format,
    pub(crate) quiet: bool,
    pub(crate) verbose: bool,
    pub(crate) colour: Colour,
}

impl Printer {
    pub(crate) fn new(global: &Global) -> Printer {
        Printer {
            format: global.output,
            quiet: global.quiet,
            verbose: global.verbose,
            colour: global.color,
        }
    }

    /// The output in the chosen format.
    pub(crate) fn render(&self, view: &dyn View, terminal: bool) -> Vec<u8> {
        match self.format {
            Format::Auto if terminal => view.human(),
            Format::Table => view.human(),
            Format::Plain if terminal => printable(&view.plain()).into_bytes(),
            Format::Auto | Format::Plain => view.plain(),
            Format::Raw => view.raw(),
            Format::Json => json_line(view.json()),
            Format::Jsonl => records(view).into_iter().flat_map(json_line).collect(),
            Format::Fields => {
                let fields = json::fields(&view.json());
                let lines = fields.iter();
                lines
                    .flat_map(|(name, value)| record([name.as_bytes(), value]))
                    .collect()
            }
        }
    }

    /// Whether the output is plain records.
    pub(crate) fn is_plain(&self) -> bool {
        self.format == Format::Plain || self.format == Format::Auto && !io::stdout().is_terminal()
    }

    /// Prints the output of a command.
    pub(crate) fn print(&self, view: &dyn View) -> Result<(), Fault> {
        write(&self.render(view, io::stdout().is_terminal()))
    }

    /// Like [`print`](Printer::print), for a command that goes on. A reader that does not read holds
    /// up only this future, so the command still hears signals and renews its lease.
    pub(crate) fn print_live(
        &self,
        view: &dyn View,
    ) -> impl Future<Output = Result<(), Fault>> + use<> {
        let bytes = self.render(view, io::stdout().is_terminal());
        async move {
            let written = tokio::task::spawn_blocking(move || write(&bytes)).await;
            written.expect("writing does not panic")
        }
    }

    /// Prints an error to standard error, and for scripts also to standard output.
    pub(crate) fn report(&self, fault: &Fault) {
        write_stderr(&fault.render(self.colours()));
        write_failure(fault, self.format);
    }

    /// Prints a note to standard error, unless `--quiet` is given.
    pub(crate) fn note(&self, text: impl std::fmt::Display) {
        if !self.quiet {
            write_stderr(&format!("{text}\n"));
        }
    }

    /// Prints to standard error what kvctl does, if `--verbose` is given.
    pub(crate) fn trace(&self, text: impl std::fmt::Display) {
        if self.verbose {
            write_stderr(&format!("{text}\n"));
        }
    }

    /// Whether errors are coloured.
    pub(crate) fn colours(&self) -> bool {
        self.colours_on(io::stderr().is_terminal())
    }

    /// Whether the output is coloured.
    pub(crate) fn colours_output(&self) -> bool {
        self.colours_on(io::stdout().is_terminal())
    }

    fn colours_on(&self, terminal: bool) -> bool {
        match self.colour {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => terminal && std::env::var_os("NO_COLOR").is_none_or(|it| it.is_empty()),
        }
    }

    /// Whether the output is for people, on a terminal that can be drawn on.
    pub(crate) fn is_screen(&self) -> bool {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let is_for_people = matches!(self.format, Format::Auto | Format::Table);
        is_for_people && io::stdout().is_terminal() && !is_dumb
    }
}

/// Writes to standard output.
pub(crate) fn write(bytes: &[u8]) -> Result<(), Fault> {
    let mut out = io::stdout().lock();
    let written = out.write_all(bytes).and_then(|()| out.flush());
    written.map_err(|error| output_fault(&error))
}

/// Closes a file behind standard output to other users. A command that prints a private key, a
/// token, a context or a backup calls this before it changes anything.
pub(crate) fn make_private() -> Result<(), Fault> {
    let restrict = || {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let metadata = file.metadata()?;
        if metadata.is_file() && metadata.permissions().mode() & 0o077 != 0 {
            file.set_permissions(Permissions::from_mode(0o600))?;
        }
        Ok(())
    };
    restrict().map_err(|error: io::Error| {
        Fault::usage(format!("standard output cannot be made private: {error}"))
            .with_help("remove the file, and run umask 077 before you redirect the output")
    })
}

/// Writes an error as an object to standard output, if the format is JSON.
pub(crate) fn write_failure(fault: &Fault, format: Format) {
    let is_json = matches!(format, Format::Json | Format::Jsonl);
    let Some(failure) = fault.failure().filter(|_| is_json) else {
        return;
    };
    let line = json_line(failure.to_json());
    // If this write fails too, standard error and the exit code still tell the first error.
    let send = move || drop(write(&line));
    if failure.kind != ErrorKind::LockLost {
        return send();
    }
    // The end of this program tells its caller to stop working, so a full pipe must not delay it.
    let (done, wait) = mpsc::channel::<()>();
    std::thread::spawn(move || {
        send();
        drop(done);
    });
    let _ = wait.recv_timeout(LOST_LOCK_PATIENCE);
}

/// The error if standard output cannot be written.
pub(crate) fn output_fault(error: &io::Error) -> Fault {
    let code = if error.kind() == io::ErrorKind::BrokenPipe {
        ExitCode::ReaderGone
    } else {
        ExitCode::Internal
    };
    Fault::new(code, format!("standard output: {error}"))
}

/// Writes to standard error.
pub(crate) fn write_stderr(text: &str) {
    // If standard error is closed, the exit code still tells the result.
    let _ = io::stderr().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn printer(format: Format) -> Printer {
        Printer {
            format,
            quiet: false,
            verbose: false,
            colour: Colour::Never,
        }
    }

    #[test]
    fn auto_is_for_people_only_on_a_terminal() {
        struct Two;
        impl View for Two {
            fn human(&self) -> Vec<u8> {
                b"human".to_vec()
            }
            fn plain(&self) -> Vec<u8> {
                b"plain".to_vec()
            }
            fn json(&self) -> Value {
                json!({ "a": 1 })
            }
        }
        assert_eq!(printer(Format::Auto).render(&Two, true), b"human");
        assert_eq!(printer(Format::Auto).render(&Two, false), b"plain");
        assert_eq!(printer(Format::Plain).render(&Two, true), b"plain");
        assert_eq!(printer(Format::Raw).render(&Two, true), b"plain");
        assert_eq!(printer(Format::Table).render(&Two, false), b"human");
        assert_eq!(printer(Format::Fields).render(&Two, true), b"a\t1\n");
        for format in [Format::Json, Format::Jsonl] {
            assert_eq!(printer(format).render(&Two, true), b"{\"a\":1,\"v\":1}\n");
        }
    }

    #[test]
    fn each_record_of_a_list_is_a_line() {
        struct List;
        impl View for List {
            fn human(&self) -> Vec<u8> {
                Vec::new()
            }
            fn plain(&self) -> Vec<u8> {
                Vec::new()
            }
            fn json(&self) -> Value {
                json!({ "revision": 5, "items": [{ "a": 1 }, { "a": 2 }] })
            }
            fn list(&self) -> Option<&'static str> {
                Some("items")
            }
        }
        let lines = printer(Format::Jsonl).render(&List, false);
        assert_eq!(lines, b"{\"a\":1,\"v\":1}\n{\"a\":2,\"v\":1}\n");
        let fields = printer(Format::Fields).render(&List, false);
        assert_eq!(fields, b"items.0.a\t1\nitems.1.a\t2\nrevision\t5\n");
    }

    #[test]
    fn a_record_is_one_line_whatever_is_in_its_fields() {
        assert_eq!(record([b"a\tb".as_slice(), b"c\n"]), b"a\\tb\tc\\n\n");
    }
}
