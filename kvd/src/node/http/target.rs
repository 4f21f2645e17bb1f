//! The key of a request, and links to further pages. Keys are bytes, not always UTF-8.

use axum::http::Uri;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use super::conditions::{Parsed, flag, parameters, unknown};

/// What a link escapes of a key.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.');

/// What a request for `/ROUTE/KEY?PARAMETERS` names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// From the path, or from `?key=`: clients rewrite paths that have `.` or `..` as a part.
    pub(super) key: Bytes,
    /// From `?after=`.
    pub(super) after: Option<Bytes>,
    /// The other parameters, in order.
    pub(super) parameters: Vec<(String, String)>,
}

impl Target {
    pub(super) fn parse(uri: &Uri) -> Parsed<Target> {
        let path = uri.path().splitn(3, '/').nth(2).unwrap_or_default();
        let mut target = Target {
            key: decode(path),
            after: None,
            parameters: Vec::new(),
        };
        for part in uri.query().unwrap_or_default().split('&') {
            let bytes = |value: &str| decode(&value.replace('+', " "));
            match part.split_once('=').unwrap_or((part, "")) {
                ("key", value) if target.key.is_empty() => target.key = bytes(value),
                ("key", _) => return Err("give the key once: in the path or as ?key=".to_owned()),
                ("after", value) => target.after = Some(bytes(value)),
                _ => target.parameters.extend(parameters(Some(part))?),
            }
        }
        Ok(target)
    }

    /// As [`parse`](Target::parse), for a path without pages. `known` names its parameters.
    pub(super) fn parse_write(uri: &Uri, known: &str) -> Parsed<Target> {
        let target = Target::parse(uri)?;
        match target.after {
            Some(_) => Err(unknown("after", known)),
            None => Ok(target),
        }
    }

    /// Removes a parameter, and returns its value.
    pub(super) fn take(&mut self, name: &str) -> Parsed<Option<String>> {
        let named = self.parameters.extract_if(.., |(given, _)| given == name);
        let mut values: Vec<String> = named.map(|(_, value)| value).collect();
        match values.len() {
            0 | 1 => Ok(values.pop()),
            _ => Err(format!("give {name} once")),
        }
    }

    /// Removes a parameter that takes no value, and returns whether it was given.
    pub(super) fn take_flag(&mut self, name: &str) -> Parsed<bool> {
        let value = self.take(name)?;
        value.map_or(Ok(false), |value| flag(name, &value))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.parameters.iter().any(|(given, _)| given == name)
    }
}

fn decode(text: &str) -> Bytes {
    percent_decode_str(text).collect()
}

/// A key as the value of a parameter.
pub(super) fn encode(key: &[u8]) -> String {
    percent_encode(key, ESCAPED).to_string()
}

/// `?limit=N`.
pub(super) fn limit(value: &str, most: u32) -> Parsed<u32> {
    let limit = value.parse().ok().filter(|it| (1..=most).contains(it));
    limit.ok_or_else(|| format!("limit takes a number from 1 to {most}, found {value:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(uri: &str) -> Parsed<Target> {
        Target::parse(&uri.parse().expect("a URI"))
    }

    #[test]
    fn any_bytes_survive_a_link() {
        let key: Bytes = (0..=255).collect();
        let escaped = encode(&key);
        let target = parse(&format!("/get/?key={escaped}&after={escaped}")).unwrap();
        assert_eq!((&target.key, &target.after), (&key, &Some(key.clone())));
        assert_eq!(parse(&format!("/get/{escaped}")).unwrap().key, key);
    }

    #[test]
    fn plus_is_a_space_only_in_a_parameter_and_the_key_is_given_once() {
        assert_eq!(parse("/get/a+b/c").unwrap().key, "a+b/c");
        assert_eq!(parse("/get/?key=a+b").unwrap().key, "a b");
        assert!(parse("/get/a?key=b").is_err());
    }
}
