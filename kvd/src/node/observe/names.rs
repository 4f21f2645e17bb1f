//! Replaces the ids of nodes in log lines, which are random 64-bit numbers, by their names.

use std::borrow::Cow;
use std::collections::HashMap;

use kvd_api::protocol::MemberAddress;
use parking_lot::RwLock;

/// Minimum length of a decimal id. One in a thousand random ids is shorter, and stays a number.
const DIGITS_MIN: usize = 17;

/// The names of all members that any node of this process has known, by id.
static NAMES: RwLock<Option<HashMap<u64, String>>> = RwLock::new(None);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Text,
    Json,
}

/// Remembers the names of members.
pub(crate) fn remember(members: &[MemberAddress]) {
    let mut names = NAMES.write();
    let names = names.get_or_insert_default();
    for member in members {
        names.insert(member.id, member.name.clone());
    }
}

/// Replaces the ids of nodes in a log line by their names. Ids are written in decimal or as 16
/// hexadecimal digits.
#[must_use]
pub(crate) fn name_ids(line: &[u8]) -> Cow<'_, [u8]> {
    replace_known(line, Syntax::Text)
}

/// As [`name_ids`], for a line of JSON. An id that is a number becomes a string.
#[must_use]
pub(crate) fn name_ids_in_json(line: &[u8]) -> Cow<'_, [u8]> {
    replace_known(line, Syntax::Json)
}

fn replace_known(line: &[u8], syntax: Syntax) -> Cow<'_, [u8]> {
    let names = NAMES.read();
    match &*names {
        Some(names) => replace(line, names, syntax),
        None => Cow::Borrowed(line),
    }
}

fn replace<'a>(line: &'a [u8], names: &HashMap<u64, String>, syntax: Syntax) -> Cow<'a, [u8]> {
    let mut named: Vec<u8> = Vec::new();
    let mut copied = 0;
    let mut at = 0;
    let mut needs_quotes = syntax == Syntax::Json;
    while at < line.len() {
        let word = line[at..]
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric());
        let end = at + word.count();
        if let Some(name) = id_in(&line[at..end]).and_then(|id| names.get(&id)) {
            let quote = if needs_quotes { "\"" } else { "" };
            named.extend_from_slice(&line[copied..at]);
            named.extend_from_slice([quote, name, quote].concat().as_bytes());
            copied = end;
        }
        at = end + 1;
        match (syntax, &line[end..]) {
            (Syntax::Json, [b'"', ..]) => needs_quotes = !needs_quotes,
            // The letters of an escape belong to no word.
            (Syntax::Json, [b'\\', b'u', ..]) => at += "uXXXX".len(),
            (Syntax::Json, [b'\\', ..]) => at += 1,
            (Syntax::Json | Syntax::Text, _) => {}
        }
    }
    if copied == 0 {
        return Cow::Borrowed(line);
    }
    named.extend_from_slice(&line[copied..]);
    Cow::Owned(named)
}

/// The id that a word stands for: `17047577487994770569`, the same after an `n`, or 16 hexadecimal
/// digits.
fn id_in(word: &[u8]) -> Option<u64> {
    let word = std::str::from_utf8(word).ok()?;
    let decimal = word.strip_prefix('n').unwrap_or(word);
    if decimal.len() >= DIGITS_MIN {
        return decimal.parse().ok();
    }
    if word.len() == 16 {
        return u64::from_str_radix(word, 16).ok();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_stays_json() {
        let id = 17_047_577_487_994_770_569_u64;
        let names = HashMap::from([(id, "alpha".to_owned())]);
        let text = |node: &str| format!("a \" {node} \\\n{node}\u{1}{node}");
        let line = serde_json::json!({ "a": text(&id.to_string()), "peer": id }).to_string();
        let named = replace(line.as_bytes(), &names, Syntax::Json);
        let named: serde_json::Value = serde_json::from_slice(&named).expect("JSON");
        assert_eq!(
            named,
            serde_json::json!({ "a": text("alpha"), "peer": "alpha" })
        );
    }

    #[test]
    fn ids_become_names_and_everything_else_stays() {
        let id = 17_047_577_487_994_770_569;
        let names = HashMap::from([(id, "n2".to_owned())]);
        let named = |line: &str| {
            let named = replace(line.as_bytes(), &names, Syntax::Text).into_owned();
            String::from_utf8(named).expect("text stays text")
        };
        assert_eq!(
            named("leader of term 2 is n17047577487994770569"),
            "leader of term 2 is n2"
        );
        assert_eq!(named("peer=17047577487994770569 up"), "peer=n2 up");
        assert_eq!(named(&format!("node {id:016x}, ")), "node n2, ");
        for line in [
            "",
            "17047577487994770568",
            "x17047577487994770569",
            "a b",
            "\u{e4} 1",
        ] {
            assert_eq!(named(line), line);
        }
    }
}
