//! The words in a line of an interactive shell.
//!
//! A word that begins with a quote ends with the next one of the same kind, and may hold spaces.
//! Between double quotes, `\"`, `\\`, `\n`, `\r` and `\t` are escapes. Everywhere else, quotes and
//! backslashes are ordinary characters, so `it's` and `C:\temp` need no quotes.

use super::splitter::{RawWord, Splitter};

/// The words of a line.
///
/// # Errors
/// A sentence for the user about a wrong quote or escape.
pub fn split(line: &str) -> Result<Vec<String>, String> {
    let words = Splitter::new(line.as_bytes(), char::is_whitespace);
    words.map(|raw| decode(&raw)).collect()
}

/// A text as one word of a POSIX shell, for a command that the user is to paste.
#[must_use]
pub fn for_shell(text: &str) -> String {
    let is_plain = |it: char| it.is_alphanumeric() || "/._-:,".contains(it);
    if text.chars().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

fn decode(raw: &RawWord<'_>) -> Result<String, String> {
    // Nothing is lost: the splitter cuts between characters.
    let text = String::from_utf8_lossy(raw.text);
    let Some(quote) = raw.quote else {
        return Ok(text.into_owned());
    };
    let word = match quote {
        '"' => unescape(&text)?,
        _ => text.to_string(),
    };
    if raw.is_unclosed {
        return Err(format!("the quote {quote}{text} is not closed"));
    }
    match String::from_utf8_lossy(raw.suffix).chars().next() {
        Some(glued) => Err(format!(
            "a space is missing between the closing {quote} and {glued}"
        )),
        None => Ok(word),
    }
}

fn unescape(text: &str) -> Result<String, String> {
    let mut word = String::new();
    let mut chars = text.chars();
    while let Some(next) = chars.next() {
        match next {
            '\\' => word.extend(chars.next().map(unescape_char).transpose()?),
            _ => word.push(next),
        }
    }
    Ok(word)
}

fn unescape_char(escaped: char) -> Result<char, String> {
    match escaped {
        '"' | '\\' => Ok(escaped),
        'n' => Ok('\n'),
        'r' => Ok('\r'),
        't' => Ok('\t'),
        _ => Err(format!(
            "\\{escaped} is not an escape; write \\\\ for a backslash between double quotes"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_keep_spaces_and_escapes_are_decoded() {
        for (line, words) in [
            (
                r#"set greeting "hello  world" @n2"#,
                &["set", "greeting", "hello  world", "@n2"][..],
            ),
            (r#"set k 'say "hi" \n'"#, &["set", "k", r#"say "hi" \n"#]),
            (r#"set k "a\tb\"c\\d""#, &["set", "k", "a\tb\"c\\d"]),
            (r#"set k """#, &["set", "k", ""]),
            (r"set it's C:\temp", &["set", "it's", r"C:\temp"]),
            ("  set\tk  v ", &["set", "k", "v"]),
            ("\u{e4}\u{a0}'\u{e0}'\u{2003}b", &["\u{e4}", "\u{e0}", "b"]),
            ("", &[]),
        ] {
            assert_eq!(
                split(line).as_deref(),
                Ok(&words.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>()[..]),
                "{line}"
            );
        }
    }

    #[test]
    fn an_open_quote_is_named() {
        for (line, why) in [
            (
                r#"set k "hello world"#,
                r#"the quote "hello world is not closed"#,
            ),
            ("set k 'x", "the quote 'x is not closed"),
            (r#"set k "x\"#, r#"the quote "x\ is not closed"#),
            (r#"set k "a"b"#, "a space is missing"),
            (r#"set k "a\q""#, r"\q is not an escape"),
        ] {
            let error = split(line).unwrap_err();
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
