//! Writes rows of CSV (RFC 4180) whose cells a spreadsheet does not run as formulas.
//!
//! Such a cell gets an apostrophe in front, which `import` removes. A cell that looks like the
//! result gets one too, so removing one apostrophe always gives the text back.

/// The first line of the file.
pub(in crate::command) const HEADER: &str = "key,value\n";

/// The row of a key and its value.
pub(in crate::command) fn row(key: &str, value: &str) -> String {
    let [quotes_key, quotes_value] = quotes(key, value);
    format!("{},{}\n", cell(key, quotes_key), cell(value, quotes_value))
}

/// Whether the key and the value of a row get quotes.
///
/// Both get them if the row looks like a header, or if a cell with an apostrophe needs quotes
/// anyway. Other programs write such a row with fewer quotes, so `import` can tell it from theirs.
pub(in crate::command) fn quotes(key: &str, value: &str) -> [bool; 2] {
    let cells = [key, value];
    let has = |name: &str| cells.iter().any(|it| it.trim().eq_ignore_ascii_case(name));
    let is_marked = |text: &str| needs_apostrophe(text.as_bytes());
    let quotes_both =
        has("key") && has("value") || cells.iter().any(|it| is_marked(it) && needs_quotes(it));
    cells.map(|text| quotes_both || is_marked(text) || needs_quotes(text))
}

/// Spreadsheets also split at semicolons and tabs. Some readers remove spaces and byte order marks.
fn needs_quotes(text: &str) -> bool {
    text.contains([',', ';', '\t', '"', '\r', '\n', '\u{feff}']) || text.trim() != text
}

fn cell(text: &str, is_quoted: bool) -> String {
    let quoted = |mark| format!("\"{mark}{}\"", text.replace('"', "\"\""));
    if needs_apostrophe(text.as_bytes()) {
        quoted("'")
    } else if is_quoted {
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
            assert_eq!(row(text, text), format!("{expected},{expected}\n"));
        }
    }
}
