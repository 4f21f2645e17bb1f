//! Writes the lines of the log, on its own thread, and counts those that cannot be written.

use std::io::{self, ErrorKind, IsTerminal as _, Write};
use std::time::SystemTime;

use crate::node::observe::names::{name_ids, name_ids_in_json};
use kvd_api::wording::counted;
use tracing::Level;

use super::style::Style;

/// Takes one whole line with each call of `write`, and never fails.
pub(super) struct Output<W> {
    out: W,
    style: Style,
    /// Lines that could not be written and are not reported yet, with the last error.
    lost: Option<(u64, io::Error)>,
    /// The output ends in the middle of a line.
    is_torn: bool,
}

impl<W: Write> Output<W> {
    pub(super) fn new(out: W, style: Style) -> Output<W> {
        Output {
            out,
            style,
            lost: None,
            is_torn: false,
        }
    }

    /// The report of a loss comes before the next line. It does not take the queue, where it would
    /// be lost like the others.
    fn write_after_loss(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_torn {
            self.write_whole(b"\n")?;
        }
        if let Some((lines, error)) = &self.lost {
            let text = format!("{} lost: {error}", counted(lines, "log line"));
            self.write_whole(&self.style.message(Level::WARN, &text, SystemTime::now()))?;
            self.lost = None;
        }
        self.write_whole(line)
    }

    fn write_whole(&mut self, mut rest: &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            match self.out.write(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    rest = &rest[written..];
                    self.is_torn = !rest.is_empty();
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let named = if self.style.is_json {
            name_ids_in_json(line)
        } else {
            name_ids(line)
        };
        if !is_printed_above_prompt(&named)
            && let Err(error) = self.write_after_loss(&named)
        {
            let before = self.lost.take().map_or(0, |(lines, _)| lines);
            self.lost = Some((before + 1, error));
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// On the terminal of a demo's shell, a log line must not destroy the line that is being typed.
fn is_printed_above_prompt(line: &[u8]) -> bool {
    io::stderr().is_terminal()
        && crate::cli::demo::print_above(String::from_utf8_lossy(line).trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Disk {
        text: Vec<u8>,
        bytes_max: usize,
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            match bytes.len().min(self.bytes_max - self.text.len()) {
                0 => Err(io::Error::other("full")),
                taken => self.text.write(&bytes[..taken]),
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn lines_that_a_full_disk_did_not_take_are_reported_once_there_is_room() {
        let disk = Disk {
            text: Vec::new(),
            bytes_max: 6,
        };
        let style = Style {
            is_json: false,
            has_etcd_keys: false,
            has_priorities: false,
        };
        let mut output = Output::new(disk, style);
        for line in ["one\n", "two\n", "three\n"] {
            output.write_all(line.as_bytes()).unwrap();
        }
        output.out.bytes_max = 100;
        for line in ["four\n", "five\n"] {
            output.write_all(line.as_bytes()).unwrap();
        }
        let text = String::from_utf8(output.out.text).unwrap();
        assert_eq!(text, "one\ntw\n2 log lines lost: full\nfour\nfive\n");
    }
}
