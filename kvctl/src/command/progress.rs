//! Shows on standard error how far long work is.

use std::fmt::Display;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::output::Printer;

const TEMPLATE: &str = "{prefix} {bar:20} {percent:>3}%  {wide_msg}";
const STEPS: u64 = 1_000;

/// A bar on a terminal. Elsewhere only the line at its end is printed.
pub(super) struct Progress {
    title: String,
    bar: ProgressBar,
    printer: Printer,
}

impl Progress {
    pub(super) fn new(title: String, printer: Printer) -> Progress {
        let bar = if printer.quiet {
            ProgressBar::hidden()
        } else {
            ProgressBar::new(STEPS)
        };
        let style = ProgressStyle::with_template(TEMPLATE).expect("the template is constant");
        let bar = bar.with_style(style).with_prefix(title.clone());
        Progress {
            title,
            bar: bar.with_finish(ProgressFinish::AndClear),
            printer,
        }
    }

    /// `done` goes from 0 to 1.
    pub(super) fn show(&self, done: f64, text: String) {
        self.bar.set_position((done.min(1.0) * STEPS as f64) as u64);
        self.bar.set_message(text);
    }

    /// Replaces the bar with a line.
    pub(super) fn finish(self, result: impl Display) {
        self.bar.finish_and_clear();
        self.printer.note(format_args!("{}: {result}", self.title));
    }
}
