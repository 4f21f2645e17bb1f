use raft_core::Term;

use super::*;
use kvd_core::storage::freshness::Moment;

fn id(index: u64, term: u64) -> EntryId {
    EntryId {
        index: LogIndex(index),
        term: Term(term),
    }
}

/// Node `node` of five, whose log ends with this entry.
pub(in crate::offline::lost_quorum) fn survivor(node: u64, index: u64, term: u64) -> Survivor {
    Survivor {
        dir: PathBuf::from(format!("/n{node}")),
        cluster: ClusterId(7),
        cluster_name: "prod".to_owned(),
        node,
        name: format!("n{node}"),
        last: id(index, term),
        usable: id(index, term),
        commit: LogIndex(index / 2),
        snapshot: None,
        written_ms: None,
        freshness: None,
        lineage: Lineage::joined(node),
        names: BTreeMap::new(),
        configurations: vec![Configuration::new((1..=5).map(NodeId))],
        faults: Vec::new(),
    }
}

fn fresh(mut survivor: Survivor, at_ms: u64, index: u64) -> Survivor {
    survivor.freshness = Some(Freshness::default().then(Moment { at_ms, index }));
    survivor
}

#[test]
fn later_term_counts_before_the_longer_log_and_a_diverged_state_last() {
    let longer = survivor(1, 90, 3);
    let later = survivor(2, 80, 4);
    let mut diverged = survivor(3, 99, 4);
    diverged.faults.push(Fault::Diverged);
    let plan = Plan::of(vec![diverged, longer, later]);
    assert_eq!(plan.newest().name, "n2");
    assert_eq!(plan.lost, [3, 4, 5].map(NodeId).into());
}

#[test]
fn nothing_is_missing_only_if_the_lost_nodes_could_commit_nothing_alone() {
    let two = Plan::of(vec![survivor(1, 90, 3), survivor(2, 90, 3)]);
    assert!(!two.has_quorum && !two.loss.is_none);
    let three = Plan::of((1..=3).map(|node| survivor(node, 90, 3)).collect());
    assert!(three.has_quorum && three.loss.is_none);
    // Two of four nodes can elect no leader, and the other two could commit nothing without them.
    let of_four = |node| Survivor {
        configurations: vec![Configuration::new((1..=4).map(NodeId))],
        ..survivor(node, 90, 3)
    };
    let half = Plan::of(vec![of_four(1), of_four(2)]);
    assert!(!half.has_quorum && half.loss.is_none);
    // During a change the old half decides as well, and it is lost.
    let joint = Configuration {
        voters_outgoing: [3, 4, 5].map(NodeId).into(),
        ..Configuration::new([1, 2, 6].map(NodeId))
    };
    let changing = |node| Survivor {
        configurations: vec![joint.clone()],
        ..survivor(node, 90, 3)
    };
    let changing = Plan::of(vec![changing(1), changing(2)]);
    assert!(!changing.has_quorum && changing.loss.is_none);
}

#[test]
fn last_moment_within_the_usable_log_bounds_the_loss() {
    let earlier = fresh(survivor(1, 90, 3), 1_000, 85);
    let later = fresh(survivor(2, 80, 3), 2_000, 80);
    let loss = Plan::of(vec![earlier.clone(), later.clone()]).loss;
    assert_eq!(loss.after, Some((2_000, "n2".to_owned())));
    assert_eq!(loss.entries_at_least, 0);
    // Entries after 82 of the newest log are damaged, so its own moment covers entries that cannot
    // be used.
    let damaged = Survivor {
        usable: id(82, 3),
        faults: vec![Fault::Damaged("rot".to_owned())],
        ..earlier
    };
    let loss = Plan::of(vec![damaged, later]).loss;
    assert_eq!(loss.after, Some((2_000, "n2".to_owned())));
    assert_eq!(loss.entries_at_least, 3);
    assert!(!loss.is_none);
}

#[test]
fn entries_that_others_held_are_certainly_missing() {
    let mut one = survivor(1, 90, 3);
    one.lineage.known.hold(4, 95);
    let loss = Plan::of(vec![one]).loss;
    assert_eq!((loss.entries_at_least, loss.after), (5, None));
}

/// Copies of three of five disks are no majority if one of them is a week old: its node has
/// acknowledged more since.
#[test]
fn older_copy_does_not_count_as_a_member() {
    let all = |node| survivor(node, 90, 3);
    let mut knows = all(1);
    knows.lineage.known.hold(3, 90);
    let older = survivor(3, 40, 3);
    let plan = Plan::of(vec![knows, all(2), older]);
    let why = Lacks::Entries { held: 90, last: 40 };
    assert_eq!(plan.survivors[2].faults, [Fault::Older(why)]);
    assert!(!plan.has_quorum && !plan.loss.is_none);

    let mut knows = all(1);
    let start = Incarnation { counter: 4, id: 44 };
    knows.lineage.known.meet(3, start);
    let plan = Plan::of(vec![knows, all(2), all(3)]);
    assert_eq!(
        plan.survivors[2].faults,
        [Fault::Older(Lacks::Start(start))]
    );
    assert!(!plan.has_quorum);
}

/// n1 was recovered. n2 was left behind, and had seen more elections.
#[test]
fn later_line_counts_before_the_later_term() {
    let mut recovered = survivor(1, 1_000_000, 4);
    recovered.lineage.known.meet(2, Incarnation::LEFT_BEHIND);
    let mut left = fresh(survivor(2, 90, 9), 5_000, 90);
    left.lineage
        .known
        .meet(1, Incarnation { counter: 0, id: 9 });
    let plan = Plan::of(vec![left, recovered]);
    assert_eq!(plan.newest().name, "n1");
    assert_eq!(plan.survivors[0].faults, [Fault::EarlierLine]);
    assert_eq!(plan.survivors[1].faults, []);
    assert_eq!((plan.loss.entries_at_least, plan.loss.after), (0, None));
}

#[test]
fn refused_directory_is_the_last_resort() {
    let mut refused = survivor(1, 90, 4);
    let why = Lacks::Entries { held: 99, last: 90 };
    refused.faults.push(Fault::Refused(why));
    let plan = Plan::of(vec![refused.clone(), survivor(2, 80, 3)]);
    assert_eq!(plan.newest().name, "n2");
    let text = Plan::of(vec![refused]).text();
    assert!(
        text.contains("Only as a last resort: kvd recover"),
        "{text}"
    );
}
