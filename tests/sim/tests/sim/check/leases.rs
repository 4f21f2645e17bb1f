//! Tests the checkers of leases at both sides of each bound.

use kvd_sim::check::leases::{
    End, Life, Lives, Promise, Service, ServiceHistory, Us, at_most_so_late, never_early,
};

const SECOND: Us = 1_000_000;
/// The resolution of a node's clock.
const TICK: Us = 10_000;

/// Lease 7 of five seconds, granted or renewed at these seconds.
fn lease(renewed_at: &[u64], end: Option<(Us, End)>) -> Lives {
    let life = Life {
        ttl_us: 5 * SECOND,
        renewed_at: renewed_at.iter().map(|it| it * SECOND).collect(),
        end,
    };
    Lives::from([(7, life)])
}

fn expired(at: Us) -> Lives {
    lease(&[1], Some((at, End::Expired)))
}

fn sent(second: u64) -> Promise {
    Promise {
        lease: 7,
        sent_at: second * SECOND,
    }
}

/// A minute of a cluster that is up, except from second 2 to second 5.
fn minute(between: Service, elections: u64) -> ServiceHistory {
    let mut history = ServiceHistory::default();
    history.extend(2 * SECOND, Service::Up);
    history.extend(5 * SECOND, between);
    (0..elections).for_each(|_| history.note_election());
    history.extend(60 * SECOND, Service::Up);
    history
}

#[test]
fn lease_lasts_from_the_sending_and_outages_do_not_count() {
    for (between, earliest) in [
        (Service::Up, 6 * SECOND),
        (Service::Impaired, 6 * SECOND),
        (Service::Down, 9 * SECOND - TICK),
    ] {
        let check = |at| never_early(sent(1), &expired(at), &minute(between, 1));
        assert_eq!(check(earliest), Ok(()), "{between:?}");
        assert!(check(earliest - 1).is_err(), "{between:?}");
    }
}

#[test]
fn revoked_lease_may_end_early_but_is_not_renewed_afterwards() {
    let (lives, service) = (
        lease(&[1], Some((2 * SECOND, End::Revoked))),
        minute(Service::Up, 0),
    );
    assert_eq!(never_early(sent(1), &lives, &service), Ok(()));
    assert!(never_early(sent(3), &lives, &service).is_err());
    assert!(never_early(sent(1), &Lives::new(), &service).is_err());
}

#[test]
fn lease_is_late_by_a_second_and_two_for_each_election() {
    for (between, elections, latest) in [
        (Service::Up, 0, 7 * SECOND),
        (Service::Up, 2, 11 * SECOND),
        (Service::Impaired, 0, 10 * SECOND),
        (Service::Down, 1, 12 * SECOND),
    ] {
        let check = |at| at_most_so_late(&expired(at), &minute(between, elections));
        assert_eq!(check(latest), Ok(()), "{between:?}, {elections}");
        assert!(check(latest + 1).is_err(), "{between:?}, {elections}");
    }
}

#[test]
fn lease_is_late_also_if_it_never_ends_or_is_renewed_in_the_end() {
    let check = |renewed_at| at_most_so_late(&lease(renewed_at, None), &minute(Service::Up, 0));
    assert_eq!(check(&[50, 56]), Ok(()));
    assert!(check(&[50]).is_err());
    assert!(check(&[49, 56]).is_err());
}
