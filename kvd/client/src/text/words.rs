//! Splits a line of an interactive shell into words. Pure.
//!
//! A word that begins with a quote ends with the next one of the same kind, and may hold spaces.
//! Between double quotes, `\"`, `\\`, `\n`, `\r` and `\t` are escapes. Everywhere else, quotes and
//! backslashes are ordinary characters, so `it's` and `C:\temp` need no quotes.

/// The words of a line.
///
/// # Errors
/// A sentence for the user about a wrong quote or escape.
pub fn split(line: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        let (word, behind) = match first {
            '"' | '\'' => quoted(first, &rest[1..])?,
            _ => {
                let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
                (rest[..end].to_owned(), &rest[end..])
            }
        };
        words.push(word);
        rest = behind.trim_start();
    }
    Ok(words)
}

/// A quoted word, and what follows it. `text` begins after the opening quote.
fn quoted(quote: char, text: &str) -> Result<(String, &str), String> {
    let mut word = String::new();
    let mut chars = text.char_indices();
    while let Some((at, next)) = chars.next() {
        match next {
            _ if next == quote => {
                let behind = &text[at + 1..];
                return match behind.chars().next() {
                    Some(glued) if !glued.is_whitespace() => Err(format!(
                        "a space is missing between the closing {quote} and {glued}"
                    )),
                    _ => Ok((word, behind)),
                };
            }
            '\\' if quote == '"' => match chars.next() {
                Some((_, escaped)) => word.push(unescape(escaped)?),
                None => break,
            },
            _ => word.push(next),
        }
    }
    Err(format!("the quote {quote}{text} is not closed"))
}

fn unescape(escaped: char) -> Result<char, String> {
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
