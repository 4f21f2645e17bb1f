//! Counts requests and outcomes, and collects mismatches.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kvd_etcd_proto::WatchRequest;
use serde_json::Value;

use super::differences::Answers;
use super::request::{Request, list};
use super::server::Way;

/// Longer requests and answers are cut when they are printed.
const MAX_SHOWN: usize = 2000;

/// The outcomes that each call must have had, by the ends of their names. Each of them is expected
/// about 20 times or more in 5,000 requests.
#[rustfmt::skip]
const REQUIRED: &[(&str, &[&str])] = &[
    ("over", &["Grpc", "Gateway"]),
    ("kv/range", &["kvs", "more", "not provided", "compacted", "future revision"]),
    ("kv/put", &[
        "prev_kv", "key is not provided", "key not found", "lease not found", "value is provided",
        "lease is provided", "too large",
    ]),
    ("kv/deleterange", &["deleted", "prev_kvs", "not provided"]),
    ("kv/txn", &[
        "succeeded", "kvs", "more", "prev_kv", "prev_kvs", "response_txn", "not provided",
        "duplicate key given in txn request", "operations in txn request", "key not found",
        "lease not found", "compacted", "future revision",
    ]),
    ("kv/compaction", &["ok", "compacted", "future revision"]),
    ("lease/grant", &["ok", "already exists", "lease TTL"]),
    ("lease/revoke", &["ok", "not found"]),
    ("lease/keepalive", &["TTL"]),
    ("lease/timetolive", &["grantedTTL", "keys"]),
    ("lease/leases", &["with leases"]),
    ("watch", &[
        "with kv", "prev_kv", "type", "canceled", "compact_revision", "range is empty",
        "on the WatchStream", "progress", "over Gateway",
    ]),
];

#[derive(Default)]
pub(super) struct Report {
    /// Number of requests that both servers got.
    pub(super) compared: usize,
    counts: BTreeMap<String, usize>,
    /// For each kind of mismatch, how often it occurred and its shortest example.
    mismatches: BTreeMap<String, (usize, String)>,
}

impl Report {
    pub(super) fn add(&mut self, other: Report) {
        self.compared += other.compared;
        for (what, count) in other.counts {
            *self.counts.entry(what).or_default() += count;
        }
        for (kind, (count, example)) in other.mismatches {
            self.add_mismatch(kind, count, example);
        }
    }

    pub(super) fn count(&mut self, what: impl Into<String>) {
        *self.counts.entry(what.into()).or_default() += 1;
    }

    pub(super) fn count_request(&mut self, request: &Request, way: Way, answer: &Value) {
        self.compared += 1;
        self.count(request.route());
        self.count(format!("over {way:?}"));
        self.count_outcome(request.route(), answer);
    }

    pub(super) fn count_watch_request(&mut self, request: &WatchRequest) {
        self.compared += 1;
        self.count(match (&request.create_request, &request.cancel_request) {
            (Some(_), _) => "watch create",
            (_, Some(_)) => "watch cancel",
            _ => "watch progress",
        });
    }

    pub(super) fn count_watch_answers(&mut self, entries: &[Value]) {
        for entry in entries {
            self.count_outcome("watch", entry);
        }
    }

    fn count_outcome(&mut self, call: &str, answer: &Value) {
        if let Some(refusal) = answer["message"]
            .as_str()
            .or(answer["cancel_reason"].as_str())
        {
            return self.count(format!("{call}: {refusal}"));
        }
        self.count(format!("{call}: ok"));
        let mut fields = BTreeSet::new();
        find_counted_fields(answer, &mut fields);
        for field in fields {
            self.count(format!("{call}: with {field}"));
        }
    }

    /// Returns whether the answers are equal.
    pub(super) fn compare(
        &mut self,
        what: &str,
        request: impl FnOnce() -> String,
        answers: &Answers,
    ) -> bool {
        for difference in &answers.removed {
            self.count(format!("listed difference {difference:?}"));
        }
        let Some(place) = first_difference(&answers.etcd, &answers.kvd) else {
            return true;
        };
        let [request, etcd, kvd] = [request(), answers.etcd.to_string(), answers.kvd.to_string()]
            .map(|text| text.chars().take(MAX_SHOWN).collect::<String>());
        let example = format!("request: {request}\netcd:    {etcd}\nkvd:     {kvd}");
        let [etcd, kvd] =
            [&answers.etcd, &answers.kvd].map(|it| it["message"].as_str().unwrap_or("ok"));
        self.add_mismatch(format!("{what}, at {place} ({etcd} / {kvd})"), 1, example);
        false
    }

    fn add_mismatch(&mut self, kind: String, count: usize, example: String) {
        let (total, shortest) = self.mismatches.entry(kind).or_default();
        *total += count;
        if shortest.is_empty() || example.len() < shortest.len() {
            *shortest = example;
        }
    }

    pub(super) fn assert_no_mismatch(&self) {
        for (kind, (count, example)) in &self.mismatches {
            println!("mismatch in {kind}, count {count}\n{example}\n");
        }
        assert!(
            self.mismatches.is_empty(),
            "kvd does not answer as etcd does: {:?}",
            self.mismatches.keys()
        );
    }

    pub(super) fn assert_coverage(&self) {
        for (call, outcomes) in REQUIRED {
            for outcome in *outcomes {
                let is_it = |what: &String| what.starts_with(call) && what.ends_with(outcome);
                assert!(self.counts.keys().any(is_it), "no {call} had {outcome:?}");
            }
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{:>8} requests compared", self.compared)?;
        let mut counts = self.counts.iter();
        counts.try_for_each(|(what, count)| writeln!(out, "{count:>8} {what}"))
    }
}

/// Collects the names of the fields that show what kind of answer this is, at any depth.
fn find_counted_fields<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    for element in list(value) {
        find_counted_fields(element, found);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        match name.as_str() {
            "result" | "responses" => find_counted_fields(field, found),
            "response_range" | "response_put" | "response_delete_range" | "response_txn" => {
                found.insert(name);
                find_counted_fields(field, found);
            }
            "header" | "ID" | "watch_id" | "count" | "HTTP status" | "HTTP content type" => {}
            _ => drop(found.insert(name)),
        }
    }
}

/// The path of the first field that differs, without positions in lists.
fn first_difference(one: &Value, other: &Value) -> Option<String> {
    if one == other {
        return None;
    }
    let inner = match (one, other) {
        (Value::Object(fields), Value::Object(others)) => {
            let below = |name| {
                Some(format!(
                    "/{name}{}",
                    first_difference(&one[name], &other[name])?
                ))
            };
            fields.keys().chain(others.keys()).find_map(below)
        }
        (Value::Array(elements), Value::Array(others)) => {
            let mut pairs = elements.iter().zip(others);
            pairs.find_map(|(one, other)| first_difference(one, other))
        }
        _ => None,
    };
    Some(inner.unwrap_or_default())
}
