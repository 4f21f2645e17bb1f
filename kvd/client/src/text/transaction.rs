//! The forms of a transaction: text with one condition or step a line, and JSON.

mod document;
mod words;

use std::fmt::Write as _;

use bytes::Bytes;
use kvd_api::command::{CmpOp, CommandResult, Compare, KeyRange, Op, OpResult, RangeQuery, Test};
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_api::wording::counted;
use serde_json::{Value, json};

use self::words::Word;
use super::documents::TransactionResult;
use super::escape::escape_into;

pub use self::document::from_json;

/// Why a text is no transaction.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[error("line {line}: {why}")]
pub struct ParseError {
    /// The first line that is wrong, counted from 1.
    pub line: usize,
    /// What is wrong with it.
    pub why: String,
}

/// Reads a transaction. `kvctl help txn` describes the lines. A `;` between spaces ends a line
/// too.
///
/// # Errors
/// Names the first line that is wrong.
pub fn parse(text: &[u8]) -> Result<Transaction, ParseError> {
    let mut transaction = Transaction::default();
    let mut is_otherwise = false;
    let mut last = 0;
    for (line, number) in text.split(|byte| *byte == b'\n').zip(1..) {
        let at = |why| ParseError { line: number, why };
        let words = words::split(line).map_err(at)?;
        for part in words.split(|word| word.is(";")) {
            let Some((verb, rest)) = part.split_first() else {
                continue;
            };
            last = number;
            let takes_prefix = verb.is("get") || verb.is("del");
            if !takes_prefix && part.iter().any(|word| word.is_quoted_prefix) {
                return Err(at("only get and del take a prefix".to_owned()));
            }
            if verb.is("if") {
                if is_otherwise || !transaction.then.is_empty() {
                    return Err(at("conditions come before the steps".to_owned()));
                }
                transaction.when.push(condition(rest).map_err(at)?);
            } else if verb.is("else") && rest.is_empty() && !is_otherwise {
                is_otherwise = true;
            } else {
                let step = step(verb, rest).map_err(at)?;
                if !is_otherwise {
                    transaction.then.push(step)
                } else {
                    transaction.otherwise.push(step)
                }
            }
        }
    }
    if transaction.then.is_empty() && transaction.otherwise.is_empty() {
        let why = "there is no step".to_owned();
        return Err(ParseError {
            line: last.max(1),
            why,
        });
    }
    Ok(transaction)
}

fn condition(words: &[Word]) -> Result<Condition, String> {
    let test = |key: &Word, test| {
        Ok(Condition::Key(Compare {
            key: bytes(key),
            test,
        }))
    };
    match words {
        [what, key] if what.is("exists") => test(key, Test::Present),
        [what, key] if what.is("absent") => test(key, Test::Absent),
        [what, fence] if what.is("held") => Ok(Condition::Held {
            fence: number(fence)?,
        }),
        [what, key, operator, given] => {
            let operator = comparison(operator)?;
            if what.is("value") {
                return test(key, Test::Value(operator, bytes(given)));
            }
            let given = number(given)?;
            if what.is("lease") {
                return Ok(Condition::Lease {
                    key: bytes(key),
                    op: operator,
                    lease: given,
                });
            }
            let number: fn(CmpOp, u64) -> Test = match () {
                () if what.is("version") => Test::Version,
                () if what.is("created") => Test::CreateRevision,
                () if what.is("modified") => Test::ModRevision,
                () => return Err(format!("{} cannot be compared", words::join(&what.bytes))),
            };
            test(key, number(operator, given))
        }
        [what, _, _, value @ ..] if what.is("value") && value.len() > 1 => {
            Err(value_needs_quotes(value))
        }
        _ => Err("expected a condition like: if value KEY = VALUE".to_owned()),
    }
}

fn comparison(word: &Word) -> Result<CmpOp, String> {
    let known = [
        ("=", CmpOp::Equal),
        ("!=", CmpOp::NotEqual),
        ("<", CmpOp::Less),
        (">", CmpOp::Greater),
    ];
    let found = known.into_iter().find(|(text, _)| word.is(text));
    let found = found.map(|(_, operator)| operator);
    found.ok_or_else(|| format!("expected = != < or >, not {}", words::join(&word.bytes)))
}

fn step(verb: &Word, words: &[Word]) -> Result<Step, String> {
    let put = |key: &Word, value: &Word| Op::Put {
        key: bytes(key),
        value: bytes(value),
        want_previous: false,
    };
    let is_put = verb.is("put") || verb.is("set");
    let op = match words {
        [key, value] if is_put => put(key, value),
        [key, value, lease] if is_put => {
            let not_a_lease = |_| {
                let needs_quotes = value_needs_quotes(&words[1..]);
                format!("only the number of a lease may follow the value; {needs_quotes}")
            };
            return Ok(Step::PutLeased {
                key: bytes(key),
                value: bytes(value),
                lease: number(lease).map_err(not_a_lease)?,
                want_previous: false,
            });
        }
        [_, value @ ..] if is_put && value.len() > 2 => return Err(value_needs_quotes(value)),
        // An unset variable in `del $PREFIX*` must not empty the store.
        [key] if verb.is("del") && key.prefix().is_some_and(<[u8]>::is_empty) => {
            return Err("the prefix is empty; del-all deletes all keys".to_owned());
        }
        [] if verb.is("del-all") => Op::Delete {
            range: KeyRange::Prefix(Bytes::new()),
            want_previous: false,
        },
        [start, end] if verb.is("del-range") => Op::Delete {
            range: between(start, end),
            want_previous: false,
        },
        [start, end] if verb.is("get-range") => Op::Range(RangeQuery::new(between(start, end))),
        [key] if verb.is("del") => Op::Delete {
            range: range(key),
            want_previous: false,
        },
        [key] if verb.is("get") => Op::Range(RangeQuery::new(range(key))),
        [key] if verb.is("incr") => Op::Increment {
            key: bytes(key),
            by: 1,
        },
        [key, by] if verb.is("incr") => Op::Increment {
            key: bytes(key),
            by: number(by)?,
        },
        _ => {
            let verb = words::join(&verb.bytes);
            let words = counted(words.len(), "word");
            return Err(format!("{verb} with {words} is not a step"));
        }
    };
    Ok(Step::Op(op))
}

/// The error for a value of several words.
fn value_needs_quotes(value: &[Word]) -> String {
    let parts: Vec<&[u8]> = value.iter().map(|word| &word.bytes[..]).collect();
    let quoted = words::join(&parts.join(&b' '));
    format!("a value with spaces needs quotes: {quoted}")
}

fn range(key: &Word) -> KeyRange {
    match key.prefix() {
        Some(prefix) => KeyRange::Prefix(Bytes::copy_from_slice(prefix)),
        None => KeyRange::Key(bytes(key)),
    }
}

fn between(start: &Word, end: &Word) -> KeyRange {
    KeyRange::Between {
        start: bytes(start),
        end: bytes(end),
    }
}

fn bytes(word: &Word) -> Bytes {
    Bytes::copy_from_slice(&word.bytes)
}

fn number<T: std::str::FromStr>(word: &Word) -> Result<T, String> {
    let text = std::str::from_utf8(&word.bytes).ok();
    let number = text.and_then(|text| text.parse().ok());
    number.ok_or_else(|| format!("expected a number, not {}", words::join(&word.bytes)))
}

/// Says what a transaction does, in the form that [`parse`] reads.
#[must_use]
pub fn explain(transaction: &Transaction) -> String {
    let mut text = String::new();
    for condition in &transaction.when {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "if {}", condition_text(condition));
    }
    text.extend(transaction.then.iter().map(step_line));
    if !transaction.otherwise.is_empty() {
        text.push_str("else\n");
        text.extend(transaction.otherwise.iter().map(step_line));
    }
    text.truncate(text.trim_end().len());
    text
}

fn condition_text(condition: &Condition) -> String {
    let sign = |operator: &CmpOp| match operator {
        CmpOp::Equal => "=",
        CmpOp::NotEqual => "!=",
        CmpOp::Less => "<",
        CmpOp::Greater => ">",
    };
    let compared = |what, key: &[u8], operator, given: String| {
        format!("{what} {} {} {given}", words::join(key), sign(operator))
    };
    match condition {
        Condition::Key(Compare { key, test }) => match test {
            Test::Absent => format!("absent {}", words::join(key)),
            Test::Present => format!("exists {}", words::join(key)),
            Test::Version(op, given) => compared("version", key, op, given.to_string()),
            Test::CreateRevision(op, given) => compared("created", key, op, given.to_string()),
            Test::ModRevision(op, given) => compared("modified", key, op, given.to_string()),
            Test::Value(op, given) => compared("value", key, op, words::join(given)),
        },
        Condition::Lease { key, op, lease } => compared("lease", key, op, lease.to_string()),
        Condition::Held { fence } => format!("held {fence}"),
        other => format!("{other:?}"),
    }
}

fn step_line(step: &Step) -> String {
    let ranged = |verb: &str, range: &KeyRange| match range {
        KeyRange::Prefix(prefix) if !prefix.is_empty() => {
            format!("{verb} {}*", words::join(prefix))
        }
        KeyRange::Prefix(_) | KeyRange::All if verb == "del" => "del-all".to_owned(),
        KeyRange::Prefix(_) | KeyRange::All => format!("{verb} *"),
        KeyRange::Key(key) => format!("{verb} {}", words::join(key)),
        KeyRange::Between { start, end } => {
            format!("{verb}-range {} {}", words::join(start), words::join(end))
        }
    };
    let text = match step {
        Step::Op(op) => match op {
            Op::Put { key, value, .. } => {
                format!("put {} {}", words::join(key), words::join(value))
            }
            Op::Delete { range, .. } => ranged("del", range),
            Op::Range(query) => ranged("get", &query.range),
            Op::Increment { key, by } => format!("incr {} {by}", words::join(key)),
        },
        Step::PutLeased {
            key, value, lease, ..
        } => format!("put {} {} {lease}", words::join(key), words::join(value)),
        _ => format!("{step:?}"),
    };
    text + "\n"
}

/// The result of a transaction, one line for each step and for each key that was read. Fields are
/// separated by tabs and escaped.
#[must_use]
pub fn result_text(result: &CommandResult) -> String {
    let mut text = String::new();
    for step in &result.results {
        if let OpResult::Put { version, .. } = step {
            push_line(&mut text, &[b"put", &digits(version)]);
        } else if let OpResult::Deleted { count, .. } = step {
            push_line(&mut text, &[b"del", &digits(count)]);
        } else if let OpResult::Incremented { value, .. } = step {
            push_line(&mut text, &[b"incr", &digits(value)]);
        } else if let OpResult::Range(range) = step {
            if range.items.is_empty() {
                push_line(&mut text, &[b"get"]);
            }
            for item in &range.items {
                push_line(&mut text, &[b"get", &item.key, &item.value]);
            }
        }
    }
    text
}

fn digits(number: impl ToString) -> Vec<u8> {
    number.to_string().into_bytes()
}

fn push_line(text: &mut String, fields: &[&[u8]]) {
    for (at, field) in fields.iter().enumerate() {
        if at > 0 {
            text.push('\t');
        }
        escape_into(text, field);
    }
    text.push('\n');
}

/// The result of a transaction as JSON, with one object for each step.
#[must_use]
pub fn result_json(result: &CommandResult) -> Value {
    json!(TransactionResult::from(result))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEXT: &str = "if value stock/1 = free\nif held 17\nput stock/1 \"sold out\"\nput s v 7\nincr n -2\ndel tmp/*\nelse\nget stock/1";

    #[test]
    fn text_reads_back_as_the_same_transaction() {
        let transaction = parse(TEXT.as_bytes()).unwrap();
        assert_eq!((transaction.when.len(), transaction.then.len()), (2, 4));
        assert_eq!(explain(&transaction), TEXT);
        assert_eq!(
            parse(explain(&transaction).as_bytes()).unwrap(),
            transaction
        );
    }

    #[test]
    fn a_star_ends_a_prefix_unless_it_is_quoted() {
        let step = |text: &str| parse(text.as_bytes()).unwrap().then.remove(0);
        let del = |range| {
            Step::Op(Op::Delete {
                range,
                want_previous: false,
            })
        };
        assert_eq!(step("del a*"), del(KeyRange::Prefix("a".into())));
        assert_eq!(step("del \"a*\""), del(KeyRange::Key("a*".into())));
    }

    #[test]
    fn a_semicolon_between_spaces_ends_a_line() {
        let text = "if exists a ; put a \";\" ; else ; get 'a;'";
        let transaction = parse(text.as_bytes()).unwrap();
        assert_eq!(
            explain(&transaction),
            "if exists a\nput a \";\"\nelse\nget \"a;\""
        );
    }

    #[test]
    fn the_wrong_line_is_named() {
        for (text, line) in [
            ("", 1),
            ("# nothing\n\n", 1),
            ("put a 1\nput b", 2),
            ("put a 1\nif exists a", 2),
            ("if version a = x\nput a 1", 1),
            ("if size a = 1\nput a 1", 1),
            ("if exists a", 1),
            ("frob a", 1),
            ("put a 1;", 1),
            ("del ''*", 1),
            ("put 'a'* 1", 1),
            ("put a 1\nelse\nelse", 3),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert_eq!(error.line, line, "{text:?}: {}", error.why);
        }
    }

    #[test]
    fn ranges_read_back() {
        let text = "del-range a \"b c\"\nget-range a b\ndel-all\nget *";
        assert_eq!(explain(&parse(text.as_bytes()).unwrap()), text);
    }

    #[test]
    fn set_is_another_word_for_put() {
        assert_eq!(parse(b"set b 2 ; set c 3 7"), parse(b"put b 2 ; put c 3 7"));
    }

    proptest! {
        #[test]
        fn explained_keys_and_prefixes_read_back(key in "[a *;#'\"\\\\\n\u{e4}]{1,4}") {
            let key = Bytes::from(key);
            let get = |range| Step::Op(Op::Range(RangeQuery::new(range)));
            let steps = vec![get(KeyRange::Key(key.clone())), get(KeyRange::Prefix(key))];
            let transaction = Transaction::new(Vec::new(), steps, Vec::new());
            prop_assert_eq!(parse(explain(&transaction).as_bytes()), Ok(transaction));
        }
    }
}
