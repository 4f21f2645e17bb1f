//! The line editor of the shell, for people at a terminal.
//!
//! It runs on a thread of its own, so that a signal can end the demo while a line is being typed.

use std::borrow::Cow;
use std::cell::Cell;
use std::io;
use std::sync::mpsc::{self, Receiver, Sender};

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::history::MemHistory;
use rustyline::validate::Validator;
use rustyline::{ColorMode, CompletionType, Config, Context, Editor, Helper};

use super::commands;
use super::input::Input;
use super::output;
use super::prompt::Prompt;
use super::text::{Medium, Text, Tone};
use crate::exit::Failure;

/// A request for the next line.
struct Question {
    /// Names of the nodes, for completion and for the width of the prompt.
    nodes: Vec<String>,
}

/// A terminal with a line editor. Dropping it restores the mode of the terminal, also while the
/// editor waits for a key.
pub(super) struct Terminal {
    questions: Sender<Question>,
    original: Termios,
}

impl Terminal {
    /// Starts the editor. It answers each question with one input.
    pub(super) fn open(inputs: Sender<Input>, prompt: Prompt) -> Result<Terminal, Failure> {
        let cannot =
            |error: &(dyn std::error::Error + 'static)| Failure::start("the line editor", error);
        let original = tcgetattr(io::stdin()).map_err(|error| cannot(&io::Error::from(error)))?;
        let config = Config::builder()
            .completion_type(CompletionType::List)
            // Only then does the editor ask for the prompt each time it draws. Whether there are
            // colours is decided by `output::render`.
            .color_mode(ColorMode::Forced)
            // Pasted lines are executed one after the other, as typed ones are.
            .bracketed_paste(false)
            .auto_add_history(true)
            .build();
        let history = MemHistory::with_config(&config);
        let mut editor = Editor::with_history(config, history).map_err(|error| cannot(&error))?;
        editor.set_helper(Some(Typist {
            prompt,
            ..Typist::default()
        }));
        // A terminal without cursor movements has no printer, and then nothing is above the prompt.
        if let Ok(printer) = editor.create_external_printer() {
            output::print_above_with(printer);
        }
        let (questions, asked) = mpsc::channel();
        std::thread::spawn(move || answer(editor, &asked, &inputs));
        Ok(Terminal {
            questions,
            original,
        })
    }

    /// Asks for the next line.
    pub(super) fn ask(&self, nodes: Vec<String>) {
        // This fails if the editor has ended, and then its last input says so.
        let _ = self.questions.send(Question { nodes });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        output::stop_printing_above();
        // This fails if the terminal was closed.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.original);
    }
}

/// Reads a line for each question, until the shell or the terminal is gone.
fn answer(
    mut editor: Editor<Typist, MemHistory>,
    questions: &Receiver<Question>,
    inputs: &Sender<Input>,
) {
    for Question { nodes } in questions {
        let typist = editor.helper_mut().expect("the editor has a helper");
        let width = typist.prompt.width(&nodes);
        let prompt = typist.prompt.text(width).render(Medium::Terminal);
        typist.nodes = nodes;
        let input = loop {
            match editor.readline(&prompt) {
                Ok(line) => break Input::Line(Ok(line)),
                // As in other shells, Ctrl-C discards what was typed.
                Err(ReadlineError::Interrupted)
                    if editor.helper().is_some_and(|typist| typist.has_text.take()) => {}
                Err(ReadlineError::Interrupted | ReadlineError::Eof) => break Input::End,
                Err(error) => break failed(error),
            }
        };
        if inputs.send(input).is_err() {
            return;
        }
    }
}

fn failed(error: ReadlineError) -> Input {
    let error = match error {
        ReadlineError::Io(error) => error,
        ReadlineError::Errno(error) => error.into(),
        error => io::Error::other(error),
    };
    match error.raw_os_error() {
        // The terminal was closed.
        Some(code) if code == rustix::io::Errno::IO.raw_os_error() => Input::End,
        _ => Input::Line(Err(error)),
    }
}

/// Completes and explains what is being typed.
#[derive(Default)]
struct Typist {
    prompt: Prompt,
    nodes: Vec<String>,
    /// Whether there was text when the line last changed.
    has_text: Cell<bool>,
}

/// Grey text behind the cursor.
struct Missing {
    text: String,
    is_whole: bool,
}

impl Hint for Missing {
    fn display(&self) -> &str {
        &self.text
    }

    fn completion(&self) -> Option<&str> {
        self.is_whole.then_some(&self.text)
    }
}

impl Hinter for Typist {
    type Hint = Missing;

    fn hint(&self, line: &str, cursor: usize, _: &Context<'_>) -> Option<Missing> {
        self.has_text.set(!line.is_empty());
        let at_end = cursor == line.len();
        let (text, is_whole) = at_end.then(|| commands::hint(line)).flatten()?;
        Some(Missing { text, is_whole })
    }
}

impl Completer for Typist {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let (start, words) = commands::complete(&line[..cursor], &self.nodes);
        let pair = |word: String| Pair {
            replacement: format!("{word} "),
            display: word,
        };
        Ok((start, words.into_iter().map(pair).collect()))
    }
}

impl Highlighter for Typist {
    /// Replaces the prompt with which the line began by the present one.
    fn highlight_prompt<'b, 's: 'b, 'p: 'b>(
        &'s self,
        first: &'p str,
        is_own: bool,
    ) -> Cow<'b, str> {
        if is_own {
            Cow::Owned(output::render(&self.prompt.text(first.len())))
        } else {
            // The search in the history has a prompt of its own.
            Cow::Borrowed(first)
        }
    }

    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        Cow::Owned(output::render(&Text::new(Tone::Faint, hint)))
    }
}

impl Validator for Typist {}

impl Helper for Typist {}
