//! Text with colours, and how it is written to a terminal or a file. Pure.

use clap::builder::styling::{AnsiColor, Style};
use kvd_client::text::escape::printable;

/// What a piece of text means. It decides the colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tone {
    Plain,
    /// Something works, or works again.
    Good,
    /// A fault that the cluster may survive.
    Warning,
    /// An error, or a node that is gone.
    Bad,
    /// A heading or an answer.
    Strong,
    /// Something to type or to open.
    Command,
    /// A detail.
    Faint,
}

/// Where text goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Medium {
    /// A file or a pipe, which gets the text as it is.
    File,
    /// A terminal. Control characters are escaped, so that a value cannot control it.
    Terminal,
    /// The same, with colours.
    ColourTerminal,
}

/// Pieces of text, each with its tone.
#[derive(Clone, Debug, Default)]
pub(super) struct Text(Vec<(Tone, String)>);

impl Tone {
    fn style(self) -> Style {
        match self {
            Tone::Plain => Style::new(),
            Tone::Good => AnsiColor::Green.on_default(),
            Tone::Warning => AnsiColor::Yellow.on_default(),
            Tone::Bad => AnsiColor::Red.on_default(),
            Tone::Strong => Style::new().bold(),
            Tone::Command => AnsiColor::Cyan.on_default(),
            Tone::Faint => Style::new().dimmed(),
        }
    }
}

impl Text {
    pub(super) fn new(tone: Tone, words: impl Into<String>) -> Text {
        Text::default().then(tone, words)
    }

    /// Appends a piece.
    pub(super) fn then(mut self, tone: Tone, words: impl Into<String>) -> Text {
        self.0.push((tone, words.into()));
        self
    }

    /// The characters to write.
    pub(super) fn render(&self, medium: Medium) -> String {
        let piece = |(tone, words): &(Tone, String)| match medium {
            Medium::File => words.clone(),
            Medium::Terminal => printable(words.as_bytes()),
            Medium::ColourTerminal => {
                let style = tone.style();
                format!("{style}{}{style:#}", printable(words.as_bytes()))
            }
        };
        self.0.iter().map(piece).collect()
    }
}

/// Breaks each line between words, so that its parts fit into `columns` if their words do.
pub(super) fn wrap(text: &str, columns: usize) -> String {
    let lines: Vec<String> = text.lines().map(|line| wrap_line(line, columns)).collect();
    lines.join("\n")
}

fn wrap_line(line: &str, columns: usize) -> String {
    let mut parts: Vec<String> = Vec::new();
    for word in line.split(' ') {
        match parts.last_mut() {
            Some(part) if part.chars().count() + word.chars().count() < columns => {
                part.push(' ');
                part.push_str(word);
            }
            Some(_) | None => parts.push(word.to_owned()),
        }
    }
    parts.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_broken_between_words() {
        assert_eq!(wrap("n2 leads term 5 again", 8), "n2 leads\nterm 5\nagain");
        assert_eq!(
            wrap("\n  a b\nunavailable since", 8),
            "\n  a b\nunavailable\nsince"
        );
    }
}
