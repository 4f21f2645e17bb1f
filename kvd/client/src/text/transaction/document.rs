//! A transaction as JSON, with the words of the text form.

use bytes::Bytes;
use kvd_api::command::{CmpOp, Compare, KeyRange, Op, RangeQuery, Test};
use kvd_api::transaction::{Condition, Step, Transaction};
use serde::Deserialize;
use serde_json::Value;

use crate::text::json::value_bytes;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(default, rename = "if")]
    conditions: Vec<When>,
    #[serde(default)]
    then: Vec<Do>,
    #[serde(default, rename = "else")]
    otherwise: Vec<Do>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum When {
    Exists(Text),
    Absent(Text),
    Held(u64),
    Value(Compared<Text>),
    Version(Compared<u64>),
    Created(Compared<u64>),
    Modified(Compared<u64>),
    Lease(Compared<u64>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Compared<T> {
    key: Text,
    #[serde(default)]
    op: Sign,
    to: T,
}

#[derive(Default, Deserialize)]
enum Sign {
    #[default]
    #[serde(rename = "=")]
    Equal,
    #[serde(rename = "!=")]
    NotEqual,
    #[serde(rename = "<")]
    Less,
    #[serde(rename = ">")]
    Greater,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Do {
    Put {
        key: Text,
        value: Text,
        lease: Option<u64>,
    },
    Incr {
        key: Text,
        #[serde(default = "one")]
        by: i64,
    },
    Del(Keys),
    Get(Keys),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Keys {
    Key(Text),
    Prefix(Text),
}

/// A string, or `{"b64": "..."}`.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
struct Text(Bytes);

impl TryFrom<Value> for Text {
    type Error = String;

    fn try_from(value: Value) -> Result<Text, String> {
        value_bytes(&value).map(|bytes| Text(bytes.into()))
    }
}

fn one() -> i64 {
    1
}

/// Reads a transaction from JSON. `GET /openapi.json` of a node describes it.
///
/// # Errors
/// Says what is wrong, and where.
pub fn from_json(text: &[u8]) -> Result<Transaction, String> {
    let document: Document = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    if document.then.is_empty() && document.otherwise.is_empty() {
        return Err("there is no step".to_owned());
    }
    let steps = |steps: Vec<Do>| steps.into_iter().map(Step::from).collect();
    Ok(Transaction::new(
        document
            .conditions
            .into_iter()
            .map(Condition::from)
            .collect(),
        steps(document.then),
        steps(document.otherwise),
    ))
}

impl From<Sign> for CmpOp {
    fn from(sign: Sign) -> CmpOp {
        match sign {
            Sign::Equal => CmpOp::Equal,
            Sign::NotEqual => CmpOp::NotEqual,
            Sign::Less => CmpOp::Less,
            Sign::Greater => CmpOp::Greater,
        }
    }
}

impl<T> Compared<T> {
    fn test(self, test: impl FnOnce(CmpOp, T) -> Test) -> Condition {
        Condition::Key(Compare {
            key: self.key.0,
            test: test(self.op.into(), self.to),
        })
    }
}

impl From<When> for Condition {
    fn from(when: When) -> Condition {
        let of_key = |Text(key), test| Condition::Key(Compare { key, test });
        match when {
            When::Exists(key) => of_key(key, Test::Present),
            When::Absent(key) => of_key(key, Test::Absent),
            When::Held(fence) => Condition::Held { fence },
            When::Value(compared) => compared.test(|op, Text(value)| Test::Value(op, value)),
            When::Version(compared) => compared.test(Test::Version),
            When::Created(compared) => compared.test(Test::CreateRevision),
            When::Modified(compared) => compared.test(Test::ModRevision),
            When::Lease(Compared { key, op, to }) => Condition::Lease {
                key: key.0,
                op: op.into(),
                lease: to,
            },
        }
    }
}

impl From<Keys> for KeyRange {
    fn from(keys: Keys) -> KeyRange {
        match keys {
            Keys::Key(Text(key)) => KeyRange::Key(key),
            Keys::Prefix(Text(prefix)) => KeyRange::Prefix(prefix),
        }
    }
}

impl From<Do> for Step {
    fn from(step: Do) -> Step {
        match step {
            Do::Put {
                key: Text(key),
                value: Text(value),
                lease: Some(lease),
            } => Step::PutLeased {
                key,
                value,
                lease,
                want_previous: false,
            },
            Do::Put {
                key: Text(key),
                value: Text(value),
                lease: None,
            } => Step::Op(Op::Put {
                key,
                value,
                want_previous: false,
            }),
            Do::Incr { key: Text(key), by } => Step::Op(Op::Increment { key, by }),
            Do::Del(keys) => Step::Op(Op::Delete {
                range: keys.into(),
                want_previous: false,
            }),
            Do::Get(keys) => Step::Op(Op::Range(RangeQuery::new(keys.into()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::transaction::parse;

    #[test]
    fn json_means_the_same_as_the_text_with_its_words() {
        let json = r#"{
            "if": [
                { "value": { "key": "stock/1", "to": "free" } },
                { "version": { "key": "a", "op": ">", "to": 3 } },
                { "lease": { "key": "a", "op": "!=", "to": 0 } },
                { "exists": "a" }, { "absent": "b" }, { "held": 17 }
            ],
            "then": [
                { "put": { "key": "stock/1", "value": { "b64": "c29sZA==" } } },
                { "put": { "key": "s", "value": "v", "lease": 7 } },
                { "incr": { "key": "n" } }, { "incr": { "key": "m", "by": -2 } },
                { "del": { "prefix": "tmp/" } }, { "del": { "key": "x" } }
            ],
            "else": [ { "get": { "key": "stock/1" } } ]
        }"#;
        let text = "if value stock/1 = free ; if version a > 3 ; if lease a != 0
            if exists a ; if absent b ; if held 17
            put stock/1 sold ; put s v 7 ; incr n ; incr m -2 ; del tmp/* ; del x
            else ; get stock/1";
        assert_eq!(
            from_json(json.as_bytes()),
            Ok(parse(text.as_bytes()).unwrap())
        );
    }

    #[test]
    fn refusals_name_what_is_wrong() {
        for (json, why) in [
            ("", "EOF"),
            ("{}", "no step"),
            (r#"{"then":[{"put":{"key":"a"}}]}"#, "`value`"),
            (r#"{"then":[{"put":{"key":"a","value":1}}]}"#, "write \"1\""),
            (r#"{"then":[{"drop":{"key":"a"}}]}"#, "`drop`"),
            (r#"{"when":[],"then":[{"incr":{"key":"a"}}]}"#, "`when`"),
            (r#"{"then":[{"incr":{"key":"a","to":1}}]}"#, "`to`"),
            (r#"{"if":[{"value":{"key":"a","op":"~","to":"b"}}]}"#, "`~`"),
        ] {
            let error = from_json(json.as_bytes()).unwrap_err();
            assert!(error.contains(why), "{json}: {error}");
        }
    }
}
