//! Parses the query parameters and headers of a request.
//!
//! Unknown ones are refused: ignoring one could do what the client did not want, such as
//! overwriting a key in spite of `?cas=0`.

use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use bytes::Bytes;
use percent_encoding::percent_decode;

use kvd_api::command::{CmpOp, Compare, Test};
use kvd_api::protocol::Consistency;

/// The tag that every value matches.
const ANY: &[u8] = b"*";

/// The parsed part of a request, or the reason why it is invalid.
pub(super) type Parsed<T> = Result<T, String>;

/// The decoded parameters of a query, in order.
pub(super) fn parameters(query: Option<&str>) -> Parsed<Vec<(String, String)>> {
    let parts = query.unwrap_or_default().split('&');
    let parts = parts.filter(|part| !part.is_empty());
    parts
        .map(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            Ok((decode(name)?, decode(value)?))
        })
        .collect()
}

fn decode(text: &str) -> Parsed<String> {
    let text = text.replace('+', " ");
    let decoded = percent_decode(text.as_bytes()).decode_utf8();
    let decoded = decoded.map_err(|_| format!("parameter {text:?} is not UTF-8"))?;
    Ok(decoded.into_owned())
}

/// A parameter that takes no value. Generated clients cannot leave it out, and send `true`.
pub(super) fn flag(name: &str, value: &str) -> Parsed<bool> {
    match value {
        "" | "true" => Ok(true),
        _ => Err(format!("{name} takes no value, found {value:?}")),
    }
}

/// A parameter that takes a number.
pub(super) fn number(name: &str, value: &str) -> Parsed<u64> {
    let number = value.parse();
    number.map_err(|_| format!("{name} takes a number, found {value:?}"))
}

/// `?consistency=`.
pub(super) fn consistency(value: &str) -> Parsed<Consistency> {
    match value {
        "linearizable" => Ok(Consistency::Linearizable),
        "local" => Ok(Consistency::Local),
        _ => Err("consistency is linearizable or local".to_owned()),
    }
}

/// The message for a parameter that a path does not support.
pub(super) fn unknown(name: &str, known: &str) -> String {
    format!("unknown parameter {name:?}; known here: {known}")
}

/// What must hold of a key before it is changed, and the status code of the answer if it does not
/// hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Condition {
    test: Held,
    pub(super) otherwise: StatusCode,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Held {
    Absent,
    Present,
    Version(u64),
    /// The key was last changed in one of these revisions. Never empty.
    Revision(Vec<u64>),
}

impl Condition {
    /// Whether [`compare`](Condition::compare) needs the present revision of the key.
    pub(super) fn has_choice(&self) -> bool {
        matches!(&self.test, Held::Revision(revisions) if revisions.len() > 1)
    }

    /// The same condition in a transaction. That has no "or", so of several revisions it tests the
    /// one that the key had a moment ago: `present`.
    pub(super) fn compare(&self, key: &Bytes, present: Option<u64>) -> Compare {
        let test = match &self.test {
            Held::Absent => Test::Absent,
            Held::Present => Test::Present,
            Held::Version(version) => Test::Version(CmpOp::Equal, *version),
            Held::Revision(revisions) => {
                let listed = present.filter(|present| revisions.contains(present));
                match listed.unwrap_or(revisions[0]) {
                    // An absent key counts as revision 0, but no `ETag` matches it. This test
                    // never holds.
                    0 => Test::ModRevision(CmpOp::Less, 0),
                    revision => Test::ModRevision(CmpOp::Equal, revision),
                }
            }
        };
        Compare {
            key: key.clone(),
            test,
        }
    }
}

/// All conditions of a write: `?if-absent`, `?if-version=N`, and the standard HTTP headers.
/// `known` names all parameters of the path.
pub(super) fn conditions(
    parameters: &[(String, String)],
    headers: &HeaderMap,
    known: &str,
) -> Parsed<Vec<Condition>> {
    let mut conditions = Vec::new();
    for (name, value) in parameters {
        let test = match name.as_str() {
            "if-absent" => {
                flag(name, value)?;
                Held::Absent
            }
            "if-version" => Held::Version(number(name, value)?),
            _ => return Err(unknown(name, known)),
        };
        conditions.push(Condition {
            test,
            otherwise: StatusCode::CONFLICT,
        });
    }
    let matched = match &tags(headers, header::IF_MATCH)[..] {
        [] => None,
        [ANY] => Some(Held::Present),
        tags => {
            let revisions = tags.iter().copied().map(revision_of);
            Some(Held::Revision(revisions.collect::<Parsed<_>>()?))
        }
    };
    let unmatched = match &tags(headers, header::IF_NONE_MATCH)[..] {
        [] => None,
        [ANY] => Some(Held::Absent),
        _ => return Err("If-None-Match takes only * in a write".to_owned()),
    };
    conditions.extend(matched.into_iter().chain(unmatched).map(|test| Condition {
        test,
        otherwise: StatusCode::PRECONDITION_FAILED,
    }));
    Ok(conditions)
}

/// Whether a request has conditions in its headers.
pub(super) fn has_conditions(headers: &HeaderMap) -> bool {
    headers.contains_key(header::IF_MATCH) || headers.contains_key(header::IF_NONE_MATCH)
}

/// The status code that takes the place of a value with this `ETag`, if a condition of the read
/// says so (RFC 9110, 13.2.2).
pub(super) fn instead_of_value(headers: &HeaderMap, etag: &str) -> Option<StatusCode> {
    let matches = |tag: &[u8]| tag == ANY || tag == etag.as_bytes();
    let wanted = tags(headers, header::IF_MATCH);
    if !wanted.is_empty() && !wanted.into_iter().any(matches) {
        return Some(StatusCode::PRECONDITION_FAILED);
    }
    // A proxy that compresses marks the tags as weak.
    let mut held = tags(headers, header::IF_NONE_MATCH).into_iter();
    let is_held = held.any(|tag| matches(tag.strip_prefix(b"W/").unwrap_or(tag)));
    is_held.then_some(StatusCode::NOT_MODIFIED)
}

/// The elements of all headers with this name. An empty header has one, so that it is not ignored.
fn tags(headers: &HeaderMap, name: HeaderName) -> Vec<&[u8]> {
    let lists = headers.get_all(name).iter();
    let tags = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    tags.map(<[u8]>::trim_ascii).collect()
}

/// The revision in an `ETag` that this endpoint has made.
fn revision_of(tag: &[u8]) -> Parsed<u64> {
    let text = std::str::from_utf8(tag).unwrap_or_default();
    let revision = text.trim_matches('"').parse().ok();
    revision
        .filter(|revision| etag(*revision) == text)
        .ok_or_else(|| "If-Match takes ETags as GET /get/KEY gives them, or *".to_owned())
}

/// The `ETag` of a key that was last changed in this revision.
pub(super) fn etag(revision: u64) -> String {
    format!("\"{revision}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str, headers: &[(HeaderName, &str)]) -> Parsed<Vec<Held>> {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.clone(), value.parse().expect("a header")))
            .collect();
        let conditions = conditions(&parameters(Some(query))?, &headers, "")?;
        Ok(conditions.into_iter().map(|it| it.test).collect())
    }

    #[test]
    fn conditions_come_from_parameters_and_headers() {
        assert_eq!(parse("", &[]), Ok(vec![]));
        assert_eq!(parse("if-absent", &[]), Ok(vec![Held::Absent]));
        assert_eq!(parse("if-absent=&", &[]), Ok(vec![Held::Absent]));
        assert_eq!(parse("if%2Dversion=3", &[]), Ok(vec![Held::Version(3)]));
        let own = etag(18204);
        let found = parse("", &[(header::IF_MATCH, &own)]);
        assert_eq!(found, Ok(vec![Held::Revision(vec![18204])]));
        let found = parse("", &[(header::IF_NONE_MATCH, "*")]);
        assert_eq!(found, Ok(vec![Held::Absent]));
    }

    #[test]
    fn refusals_name_what_was_not_understood() {
        for (query, word) in [
            ("cas=0", "cas"),
            ("rev=1", "rev"),
            ("if-version=", "if-version"),
            ("if-version=-1", "-1"),
            ("if-absent=no", "no"),
            ("%FF=1", "%FF"),
        ] {
            let refusal = parse(query, &[]).expect_err(query);
            assert!(refusal.contains(word), "{query}: {refusal}");
        }
        for tag in ["18204", "W/\"1\"", "\"1\", *", "\"01\"", "", "\"x\""] {
            let refusal = parse("", &[(header::IF_MATCH, tag)]).expect_err(tag);
            assert!(refusal.contains("If-Match"), "{refusal}");
        }
    }
}
