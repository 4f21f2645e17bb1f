//! Writes rows of CSV (RFC 4180) whose cells a spreadsheet does not run as formulas.
//!
//! Such a cell gets an apostrophe in front, which `import` removes. A cell that looks like the
//! result gets one too, so removing one apostrophe always gives the text back.

/// The first line of the file.
pub(in crate::command) const HEADER: &str = "key,value\n";

/// The row of a key and its value.
pub(in crate::command) fn row(key: &str, value: &str) -> String {
    // Without quotes, `import` would take this row for the header of a second file.
    match (key, value) {
        ("key", "value") => "\"key\",\"value\"\n".to_owned(),
        _ => format!("{},{}\n", cell(key), cell(value)),
    }
}

fn cell(text: &str) -> String {
    let quoted = |mark| format!("\"{mark}{}\"", text.replace('"', "\"\""));
    // Spreadsheets also split at semicolons and tabs, and some readers trim spaces.
    let needs_quotes = text.contains([',', ';', '\t', '"', '\r', '\n']) || text.trim() != text;
    if needs_apostrophe(text.as_bytes()) {
        quoted("'")
    } else if needs_quotes {
        quoted("")
    } else {
        text.to_owned()
    }
}

/// Whether the text, after any apostrophes, begins like a formula. A number with a sign does not.
pub(in crate::command) fn needs_apostrophe(text: &[u8]) -> bool {
    let apostrophes = text.iter().take_while(|byte| **byte == b'\'').count();
    match &text[apostrophes..] {
        [b'+' | b'-', digits @ ..] => !is_number(digits),
        [first, ..] => b"=@\t\r".contains(first),
        [] => false,
    }
}

fn is_number(text: &[u8]) -> bool {
    let mut parts = text.splitn(2, |byte| *byte == b'.');
    parts.all(|part| !part.is_empty() && part.iter().all(u8::is_ascii_digit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_become_text_and_numbers_stay_numbers() {
        for (text, expected) in [
            ("=1+1", "\"'=1+1\""),
            ("@SUM(A1)", "\"'@SUM(A1)\""),
            ("-1+A1", "\"'-1+A1\""),
            ("+", "\"'+\""),
            ("\t=1", "\"'\t=1\""),
            ("'=1", "\"''=1\""),
            ("a;=1", "\"a;=1\""),
            ("-1.5", "-1.5"),
            ("'tis", "'tis"),
            ("say \"hi\"", "\"say \"\"hi\"\"\""),
        ] {
            assert_eq!(cell(text), expected);
        }
    }
}
