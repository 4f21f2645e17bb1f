//! Removes from the output of `etcdctl` what may differ between two clusters.

use serde_json::Value;

/// A word of this many hexadecimal or decimal digits is an id of a member or lease.
const MIN_ID_DIGITS: usize = 10;

/// The number after one of these words is the id of the cluster, Raft's term, or the seconds that a
/// lease has left.
#[rustfmt::skip]
const BEFORE_VARYING: &[&str] =
    &["cluster", "cluster_id", "ClusterID", "raft_term", "RaftTerm", "remaining", "ttl"];

/// What may differ besides addresses, ids and terms.
#[derive(Clone, Copy)]
pub(super) enum Varies {
    Nothing,
    /// The order of members, which follows their ids or the time of their answers.
    Order,
    /// The order, and also versions, sizes, hashes, positions in the log and durations. Revisions
    /// are compared.
    Figures,
    /// The results of `check`, which depend on the machine. Only their kinds are compared.
    Verdicts,
}

pub(super) fn normalize(text: &str, varies: Varies) -> String {
    // These lines are the log of the client library, with times and pointers.
    let lines = text.lines().filter(|line| !line.starts_with("{\"level\":"));
    let lines = lines.map(|line| hide_numbers(line, varies));
    let mut lines = lines
        .filter_map(|line| simplify(line, varies))
        .collect::<Vec<_>>();
    if matches!(varies, Varies::Order | Varies::Figures) {
        lines.sort();
    }
    lines.join("\n")
}

/// Writes 0 in their place, so that JSON stays JSON.
fn hide_numbers(line: &str, varies: Varies) -> String {
    let is_in_word = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '.');
    let (mut hidden, mut previous) = (String::new(), "");
    for piece in line.split_inclusive(|letter| !is_in_word(letter)) {
        let word = piece.trim_end_matches(|letter| !is_in_word(letter));
        hidden += if is_hidden(previous, word, varies) {
            "0"
        } else {
            word
        };
        hidden += &piece[word.len()..];
        previous = if word.is_empty() { previous } else { word };
    }
    hidden
}

fn is_hidden(previous: &str, word: &str, varies: Varies) -> bool {
    let is_hexadecimal = !word.is_empty() && word.chars().all(|it| it.is_ascii_hexdigit());
    let is_number = word.starts_with(|letter: char| letter.is_ascii_digit());
    let is_revision = previous.to_lowercase().ends_with("revision");
    (is_hexadecimal && word.len() >= MIN_ID_DIGITS)
        || ((is_hexadecimal || is_number) && BEFORE_VARYING.contains(&previous))
        || (is_number && matches!(varies, Varies::Figures) && !is_revision)
}

fn simplify(line: String, varies: Varies) -> Option<String> {
    match varies {
        Varies::Nothing => Some(line),
        Varies::Order => Some(sort_within(&line)),
        Varies::Figures => Some(sort_within(&hide_sizes(&line))),
        Varies::Verdicts => {
            let kinds = [
                "Throughput",
                "Slowest request",
                "Stddev",
                "memory used",
                "error",
            ];
            let kind = kinds.into_iter().find(|kind| line.contains(kind));
            kind.map(str::to_owned)
        }
    }
}

/// The quota of kvd is 0, which JSON leaves out.
fn hide_sizes(line: &str) -> String {
    let line = line.replace("\"dbSizeQuota\":0,", "");
    let units = [" kB", " MB", " GB"].iter();
    units.fold(line, |line, unit| line.replace(unit, " B"))
}

/// Sorts the lists in a line, and removes the padding of a table.
fn sort_within(line: &str) -> String {
    if let Ok(mut json) = serde_json::from_str::<Value>(line) {
        sort_lists(&mut json);
        return json.to_string();
    }
    if line.starts_with("ETCD_INITIAL_CLUSTER=") {
        let mut members = line.split(['"', ',']).collect::<Vec<_>>();
        members.sort_unstable();
        return members.join(" ");
    }
    let words = line.split([' ', '-', '─']).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

fn sort_lists(json: &mut Value) {
    match json {
        Value::Object(fields) => fields.values_mut().for_each(sort_lists),
        Value::Array(elements) => elements.sort_by_key(Value::to_string),
        _ => {}
    }
}
