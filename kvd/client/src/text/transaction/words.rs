//! The words in a line of a transaction: any bytes, prefixes with `*`, and comments with `#`.

use crate::text::splitter::{RawWord, Splitter};

/// A word, and whether it was quoted: `"KEY*"` is a key, `KEY*` a prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) bytes: Vec<u8>,
    pub(super) is_quoted: bool,
    /// A star follows the closing quote, as in `"two words"*`. It is not among the bytes.
    pub(super) is_quoted_prefix: bool,
}

impl Word {
    pub(super) fn is(&self, text: &str) -> bool {
        !self.is_quoted && self.bytes == text.as_bytes()
    }

    /// The prefix that the word stands for, if it ends with a star outside of quotes.
    pub(super) fn prefix(&self) -> Option<&[u8]> {
        if self.is_quoted {
            self.is_quoted_prefix.then_some(&self.bytes)
        } else {
            self.bytes.strip_suffix(b"*")
        }
    }
}

/// The words of a line, up to a comment.
///
/// # Errors
/// Says what is wrong with a word.
pub(super) fn split(line: &[u8]) -> Result<Vec<Word>, String> {
    let is_comment = |raw: &RawWord<'_>| raw.quote.is_none() && raw.text.starts_with(b"#");
    Splitter::new(line, |c| c.is_ascii_whitespace())
        .take_while(|raw| !is_comment(raw))
        .map(|raw| decode(&raw))
        .collect()
}

fn decode(raw: &RawWord<'_>) -> Result<Word, String> {
    if raw.is_unclosed {
        return Err("a quoted word has no end".to_owned());
    }
    let bytes = match raw.quote {
        Some('"') => unescape(raw.text)?,
        Some(_) | None => raw.text.to_vec(),
    };
    let is_quoted = raw.quote.is_some();
    // `put a 1;` is ambiguous: the semicolon may belong to the value.
    if !is_quoted && bytes.len() > 1 && bytes.ends_with(b";") {
        let word = join(&bytes);
        return Err(format!(
            "write a space before a ; that ends a step, or quotes around {word}"
        ));
    }
    let is_quoted_prefix = raw.suffix == b"*";
    if !is_quoted_prefix && !raw.suffix.is_empty() {
        return Err("a space is missing after a quoted word".to_owned());
    }
    Ok(Word {
        bytes,
        is_quoted,
        is_quoted_prefix,
    })
}

/// As in the output of kvctl, and `\"` for a quote.
fn unescape(text: &[u8]) -> Result<Vec<u8>, String> {
    let mut word = Vec::new();
    for (number, part) in split_at_quotes(text).enumerate() {
        if number > 0 {
            word.push(b'"');
        }
        word.extend(crate::text::escape::unescape(part)?);
    }
    Ok(word)
}

/// The parts between escaped quotes.
fn split_at_quotes(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let mut at = 0;
        while at < text.len() {
            match (text[at], text.get(at + 1)) {
                (b'\\', Some(b'"')) => {
                    rest = Some(&text[at + 2..]);
                    return Some(&text[..at]);
                }
                (b'\\', _) => at += 2,
                _ => at += 1,
            }
        }
        Some(text)
    })
}

/// A word as [`split`] reads it back.
pub(super) fn join(bytes: &[u8]) -> String {
    let text = crate::text::escape::escape(bytes);
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'#*\\=<>!".contains(byte);
    if !bytes.is_empty() && !bytes.ends_with(b";") && bytes.iter().all(is_plain) {
        text
    } else {
        format!("\"{}\"", text.replace('"', "\\\""))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn texts(line: &str) -> Vec<String> {
        let words = split(line.as_bytes()).unwrap();
        words
            .into_iter()
            .map(|word| String::from_utf8(word.bytes).unwrap())
            .collect()
    }

    #[test]
    fn words_are_separated_by_spaces_unless_they_are_quoted() {
        assert_eq!(texts("  put a\tb  # no more"), ["put", "a", "b"]);
        assert_eq!(
            texts(r#"put 'a "b' "c d\n\"\\""#),
            ["put", "a \"b", "c d\n\"\\"]
        );
        assert_eq!(texts("''"), [""]);
        assert_eq!(texts("a\u{a0}b # it's \"open"), ["a\u{a0}b"]);
    }

    #[test]
    fn open_quotes_and_unknown_escapes_are_refused() {
        for bad in ["\"a", "'a", r#""\q""#, r#""a"b"#, r#""\"#] {
            assert!(split(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn every_word_reads_back(bytes in any::<Vec<u8>>()) {
            let line = join(&bytes);
            let words = split(line.as_bytes()).unwrap();
            prop_assert_eq!(words.len(), 1);
            prop_assert_eq!(&words[0].bytes, &bytes);
        }
    }
}
