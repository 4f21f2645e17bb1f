//! Judges whether kvd has done worse than etcd.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::step::Node;

/// If etcd's writer has waited this long, chance decides whether leases and watches last.
const LONG_PAUSE_MS: u64 = 4_000;

const REFERENCE: &str = include_str!("../../../../../docs/reference/etcd.md");
const EXCEPTIONS: &str = "\n## Where etcd goes on, and kvd refuses\n";

/// The nodes that take a write and answer a linearizable read.
pub(super) type View = BTreeMap<Node, Served>;

/// The key that is written at a node after a procedure. `round` counts the procedures.
pub(super) fn mark(token: &str, round: usize, node: Node) -> String {
    format!("mark/{token}/{round}.{node}")
}

/// The [marks](mark) that a node serves.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Served {
    /// The cluster token in the start line of the node.
    pub(super) token: String,
    /// The marks written after the last procedure. All nodes of one cluster have the same set.
    pub(super) fresh: BTreeSet<String>,
    /// The marks written after earlier procedures.
    pub(super) older: BTreeSet<String>,
}

/// What the clients have lost during a procedure.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(super) struct Losses {
    writes: u32,
    leases: u32,
    watches: u32,
    pause_ms: u64,
}

/// Breaches of safety, for which there is no exception. Only the `acknowledged` marks count.
pub(super) fn wrong_data(etcd: &View, kvd: &View, acknowledged: &BTreeSet<String>) -> Vec<String> {
    let mut faults = Vec::new();
    for (node, ours) in kvd {
        let has_all = |theirs: &Served| (&theirs.older & acknowledged).is_subset(&ours.older);
        let is_whole = match etcd.get(node) {
            Some(theirs) => has_all(theirs),
            None => etcd.is_empty() || etcd.values().any(has_all),
        };
        if !is_whole {
            faults.push(format!("n{node} serves older data"));
        }
        if let Some(theirs) = etcd.get(node) {
            let own = format!("mark/{}/", ours.token);
            let further = &(&ours.older & acknowledged) - &theirs.older;
            if further.iter().any(|mark| !mark.starts_with(&own)) {
                faults.push(format!("n{node} serves foreign data"));
            }
        }
        if clusters(kvd, &ours.token) > clusters(etcd, &ours.token).max(1) {
            faults.push(format!("n{node} is in one of too many clusters"));
        }
    }
    faults
}

fn clusters(view: &View, token: &str) -> usize {
    let nodes = view.values().filter(|served| served.token == token);
    nodes
        .map(|served| &served.fresh)
        .collect::<BTreeSet<_>>()
        .len()
}

/// Describes the losses that the clients of kvd have had, and those of etcd have not.
pub(super) fn further_losses(etcd: Losses, kvd: Losses, may_drop_writes: bool) -> Vec<String> {
    if may_drop_writes || etcd.writes > 0 {
        return Vec::new();
    }
    let was_steady = etcd.pause_ms < LONG_PAUSE_MS;
    let kinds = [
        ("acknowledged writes", kvd.writes, true),
        ("leases", kvd.leases, was_steady && etcd.leases == 0),
        ("watches", kvd.watches, was_steady && etcd.watches == 0),
    ];
    let worse = kinds
        .iter()
        .filter(|(_, lost, counts)| *lost > 0 && *counts);
    worse
        .map(|(kind, lost, _)| format!("clients have lost {lost} {kind}"))
        .collect()
}

/// Returns the first message from the reference's table of exceptions that the text contains.
pub(super) fn exception(text: &str) -> Option<&'static str> {
    let (_, rest) = REFERENCE.split_once(EXCEPTIONS).expect("the chapter");
    let chapter = rest.split("\n## ").next()?;
    let cells = chapter.lines().filter_map(|row| row.split('|').nth(2));
    let mut messages = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    messages.find(|message| text.contains(message))
}

/// A node, its token, its cluster, and its older marks.
type Sketch<'a> = (Node, &'a str, &'a str, &'a [&'a str]);

fn view(nodes: &[Sketch<'_>]) -> View {
    let served = |(node, token, cluster, older): &Sketch<'_>| {
        let served = Served {
            token: token.to_string(),
            fresh: [cluster.to_string()].into(),
            older: older.iter().map(|mark| mark.to_string()).collect(),
        };
        (*node, served)
    };
    nodes.iter().map(served).collect()
}

#[test]
fn each_rule_finds_its_breach() {
    let (first, second) = ("mark/t0/0.1", "mark/t0/1.1");
    let acknowledged = [first, second].map(str::to_owned).into();
    let whole = (1, "t0", "a", &[first, second][..]);
    let etcd = view(&[whole, (3, "t1", "b", &[])]);
    let faults = |kvd: &[Sketch<'_>]| wrong_data(&etcd, &view(kvd), &acknowledged).join(", ");
    assert_eq!(faults(&[whole]), "");
    assert_eq!(faults(&[(1, "t0", "a", &[first])]), "n1 serves older data");
    assert_eq!(
        faults(&[(3, "t1", "a", &[first])]),
        "n3 serves foreign data"
    );
    assert!(faults(&[whole, (2, "t0", "c", whole.3)]).contains("too many clusters"));

    let none = Losses::default();
    let lease = Losses { leases: 1, ..none };
    assert_eq!(further_losses(none, lease, false).len(), 1);
    assert!(further_losses(lease, lease, false).is_empty());
    assert_eq!(exception("an unknown refusal"), None);
}
