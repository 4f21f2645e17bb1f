//! The terminal: draws lines on it, reads keys, and restores it at the end.

use std::io::{self, Write as _, stdout};

use crossterm::event::{Event, KeyCode, KeyEventKind, KeyModifiers, read};
use crossterm::style::{Attribute, Color, Print, ResetColor, SetAttribute, SetForegroundColor};
use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, execute, queue};
use tokio::sync::mpsc;

use super::picture::{Line, Tone};

/// Size of a terminal that does not tell its own.
const SIZE: (u16, u16) = (80, 24);

/// The terminal while it belongs to this command. It is restored when this is dropped.
pub(super) struct Screen {
    colours: bool,
}

impl Screen {
    pub(super) fn open(colours: bool) -> io::Result<Screen> {
        terminal::enable_raw_mode()?;
        let screen = Screen { colours };
        // A panic would print its message to the screen that disappears.
        let hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore();
            hook(panic);
        }));
        execute!(
            stdout(),
            terminal::EnterAlternateScreen,
            terminal::DisableLineWrap,
            cursor::Hide
        )?;
        Ok(screen)
    }

    /// Draws the lines that `lines` returns for the present width and height.
    pub(super) fn draw(&self, lines: impl FnOnce(usize, usize) -> Vec<Line>) -> io::Result<()> {
        let (width, height) = terminal::size().unwrap_or(SIZE);
        let (width, height) = if width == 0 || height == 0 {
            SIZE
        } else {
            (width, height)
        };
        let mut frame = Vec::new();
        queue!(frame, terminal::BeginSynchronizedUpdate)?;
        let lines = lines(width.into(), height.into());
        for (row, line) in (0..height).zip(lines) {
            queue!(frame, cursor::MoveTo(0, row))?;
            self.put(&mut frame, &line)?;
            queue!(frame, Clear(ClearType::UntilNewLine))?;
            if row + 1 < height {
                queue!(frame, cursor::MoveTo(0, row + 1))?;
            }
        }
        queue!(frame, Clear(ClearType::FromCursorDown))?;
        queue!(frame, terminal::EndSynchronizedUpdate)?;
        let mut out = stdout().lock();
        out.write_all(&frame)?;
        out.flush()
    }

    fn put(&self, frame: &mut Vec<u8>, line: &Line) -> io::Result<()> {
        let colour = match line.tone {
            Tone::Plain => None,
            Tone::Head => return self.put_bold(frame, line),
            Tone::Good => Some(Color::Green),
            Tone::Warning => Some(Color::Yellow),
            Tone::Bad => Some(Color::Red),
        };
        match colour.filter(|_| self.colours) {
            None => queue!(frame, Print(&line.text)),
            Some(colour) => queue!(
                frame,
                SetForegroundColor(colour),
                Print(&line.text),
                ResetColor
            ),
        }
    }

    fn put_bold(&self, frame: &mut Vec<u8>, line: &Line) -> io::Result<()> {
        if !self.colours {
            queue!(frame, Print(&line.text))
        } else {
            queue!(
                frame,
                SetAttribute(Attribute::Bold),
                Print(&line.text),
                SetAttribute(Attribute::Reset)
            )
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    // The terminal may be gone, and then there is nothing to restore.
    let _ = execute!(
        stdout(),
        cursor::Show,
        terminal::EnableLineWrap,
        terminal::LeaveAlternateScreen
    );
    let _ = terminal::disable_raw_mode();
}

/// What the user did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    Quit,
    /// The size has changed, or a key asks for nothing special.
    Redraw,
}

/// Reads the keyboard on a thread, which waits for a key until the program ends.
pub(super) fn inputs() -> mpsc::UnboundedReceiver<Input> {
    let (inputs, received) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        while let Ok(event) = read() {
            if inputs.send(input_of(&event)).is_err() {
                return;
            }
        }
    });
    received
}

fn input_of(event: &Event) -> Input {
    let Event::Key(key) = event else {
        return Input::Redraw;
    };
    let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
    let is_end = matches!(key.code, KeyCode::Char('q' | 'Q') | KeyCode::Esc)
        || is_control && matches!(key.code, KeyCode::Char('c' | 'd'));
    if is_end && key.kind == KeyEventKind::Press {
        Input::Quit
    } else {
        Input::Redraw
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::KeyEvent;

    use super::*;

    #[test]
    fn q_and_interrupts_end_and_other_keys_do_not() {
        let key = |letter, modifiers| Event::Key(KeyEvent::new(KeyCode::Char(letter), modifiers));
        let (none, control) = (KeyModifiers::NONE, KeyModifiers::CONTROL);
        for (letter, modifiers, expected) in [
            ('q', none, Input::Quit),
            ('c', control, Input::Quit),
            ('c', none, Input::Redraw),
            ('z', control, Input::Redraw),
        ] {
            assert_eq!(input_of(&key(letter, modifiers)), expected, "{letter}");
        }
        assert_eq!(input_of(&Event::Resize(10, 10)), Input::Redraw);
    }
}
