#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::*;

fn start(counter: u64, id: u64) -> Incarnation {
    Incarnation { counter, id }
}

#[test]
fn directory_contains_its_own_starts_and_none_of_a_copy() {
    let mut original = Starts::joined(7);
    let first = original.begin(70);
    original.announce();
    let mut copy = original.clone();
    let second = original.begin(71);
    let copied = copy.begin(72);
    assert_eq!(
        (first, second, copied),
        (start(1, 70), start(2, 71), start(2, 72))
    );
    for one in [original.birth(), first, second] {
        assert!(original.contains(one), "{one}");
    }
    assert!(!original.contains(copied));
    assert!(!original.contains(start(3, 73)));
    // However often the copy is started, it never contains the second start of the original.
    for id in 0..20 {
        copy.begin(id);
        copy.announce();
        assert_eq!(copy.missing(&[first, second].into()), Some(second));
    }
    assert_eq!(copy.missing(&[copy.birth(), copied].into()), None);
}

#[test]
fn new_directory_lacks_the_creation_of_the_former_one() {
    let mut anew = Starts::joined(8);
    anew.begin(80);
    assert_eq!(
        anew.missing(&[start(0, 7), start(5, 75)].into()),
        Some(start(0, 7))
    );
}

/// A node that restarts in a loop while a peer is down must not be locked out by that peer.
#[test]
fn starts_that_are_no_longer_kept_count_as_proven() {
    let mut starts = Starts::joined(7);
    let early = starts.begin(70);
    starts.announce();
    for id in 0..2 * STARTS_KEPT as u64 {
        starts.begin(id);
        starts.announce();
    }
    assert_eq!(starts.kept(), STARTS_KEPT);
    assert!(starts.contains(early));
    assert!(starts.contains(starts.newest()));
    assert!(
        !starts.contains(start(0, 8)),
        "the creation of a directory is never forgotten"
    );
}

#[test]
fn unannounced_starts_are_forgotten_first() {
    let mut starts = Starts::joined(7);
    let announced = starts.begin(70);
    assert!(starts.announce());
    assert!(!starts.announce());
    for id in 0..2 * STARTS_KEPT as u64 {
        assert_eq!(starts.begin(id), start(id + 2, id));
    }
    assert_eq!(starts.kept(), STARTS_KEPT);
    assert!(starts.contains(announced));
    assert!(!starts.contains(start(1, 99)));
    assert!(!starts.contains(start(5, 99)));
}

#[test]
fn birth_stays_among_the_incarnations_that_are_kept() {
    let mut known = Known::default();
    assert!(known.meet(1, start(0, 7)));
    for counter in 1..=20 {
        assert!(known.meet(1, start(counter, counter)));
    }
    assert!(!known.meet(1, start(20, 20)));
    assert_eq!(known.met[&1].len(), MET_KEPT);
    assert_eq!(known.birth(1), Some(start(0, 7)));
    assert!(known.met[&1].contains(&start(20, 20)));
}
