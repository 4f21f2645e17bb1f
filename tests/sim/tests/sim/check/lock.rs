//! Tests the checker of a lock on one queue.

use kvd_sim::check::lock::{Finding, Tenure, one_holder, waits_for_a_participant};

/// 2 holds the lock until revision 8. The key of 3 is deleted while it waits, so 4 is next.
fn queue() -> Vec<Tenure> {
    let tenures = [(2, Some(8)), (3, Some(6)), (4, None)];
    tenures.map(|(fence, left)| Tenure { fence, left }).into()
}

fn finding(fence: u64, revision: u64, waits_for: Option<u64>) -> Finding {
    Finding {
        fence,
        revision,
        waits_for,
    }
}

#[test]
fn only_the_oldest_participant_holds_the_lock() {
    let holders = |revision| -> Vec<u64> {
        let holds = |fence: &u64| one_holder(finding(*fence, revision, None), &queue()).is_ok();
        (1..10).filter(holds).collect()
    };
    assert_eq!(holders(1), [0; 0]);
    assert_eq!(holders(2), [2]);
    assert_eq!(holders(7), [2]);
    assert_eq!(holders(8), [4]);
}

#[test]
fn client_waits_only_for_older_participants() {
    let awaited = |revision| -> Vec<u64> {
        let waits = |it: &u64| waits_for_a_participant(finding(4, revision, Some(*it)), &queue());
        (1..10).filter(|it| waits(it).is_ok()).collect()
    };
    assert_eq!(awaited(5), [2, 3]);
    assert_eq!(awaited(6), [2]);
    assert_eq!(awaited(8), [0; 0]);
}
