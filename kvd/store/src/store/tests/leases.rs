//! Leases, locks and transactions that use them.

use kvd_api::lease::LeaseChange;
use kvd_api::transaction::{Condition, Step, Transaction};

use super::*;

fn leased(key: &'static str, lease: u64) -> Step {
    Step::PutLeased {
        key: key.into(),
        value: "v".into(),
        lease,
        want_previous: false,
    }
}

fn grant(cluster: &mut Cluster, ttl_ms: u64) -> u64 {
    let result = cluster.run(Command::Lease(LeaseChange::Grant { id: 0, ttl_ms }));
    match result.results[..] {
        [OpResult::LeaseGranted { id, .. }] => id,
        _ => panic!("{result:?}"),
    }
}

fn expire(cluster: &mut Cluster, id: u64) -> CommandResult {
    let expire = LeaseChange::Expire { ids: vec![id] };
    done(cluster.send(&Write::internal(Command::Lease(expire)))).1
}

#[test]
fn keys_disappear_with_their_lease_in_one_revision_and_never_early() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let lease = grant(&mut cluster, 5_000);
    for key in ["a", "b", "c"] {
        cluster.run(Transaction::step(leased(key, lease)));
    }
    // A put without a lease takes the key out of it.
    cluster.run(put("c", "kept"));
    let before = cluster.replicas[0].revision();
    cluster.now_ms = 4_999;
    assert_eq!(expire(&mut cluster, lease).revision, before);
    cluster.now_ms = 5_000;
    let renew = LeaseChange::Renew { ids: vec![lease] };
    done(cluster.send(&Write::internal(Command::Lease(renew))));
    assert_eq!(expire(&mut cluster, lease).revision, before, "renewed");
    cluster.now_ms = 10_000;
    cluster.restart();
    assert_eq!(expire(&mut cluster, lease).revision, before + 1);
    assert_eq!((cluster.value("a"), cluster.value("b")), (None, None));
    assert_eq!(cluster.value("c"), Some("kept".into()));
    assert!(cluster.replicas[0].leases().is_empty());
}

#[test]
fn unknown_lease_and_keys_written_twice_are_refused_as_a_whole() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let then = vec![Step::Op(put("a", "1")), leased("b", 77)];
    let result = cluster.run(Transaction::new(Vec::new(), then, Vec::new()));
    assert_eq!(result.results, [OpResult::NoSuchLease { id: 77 }]);
    let delete = Step::Op(delete(KeyRange::Prefix("a".into())));
    for second in [Step::Op(put("a", "2")), delete] {
        let then = vec![Step::Op(put("a", "1")), second];
        let result = cluster.run(Transaction::new(Vec::new(), Vec::new(), then));
        assert_eq!(result.results, [OpResult::WrittenTwice { key: "a".into() }]);
    }
    assert_eq!(cluster.value("a"), None);
    assert_eq!(cluster.replicas[0].revision(), 0);
}

#[test]
fn write_with_a_fence_fails_once_the_lock_is_gone() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let lease = grant(&mut cluster, 1_000);
    let fence = cluster
        .run(Transaction::step(leased("lock/1", lease)))
        .revision;
    let fenced = |value: &'static str| {
        Transaction::new(
            vec![Condition::Held { fence }],
            vec![Step::Op(put("k", value))],
            Vec::new(),
        )
    };
    assert!(cluster.run(fenced("first")).succeeded);
    // A renewed value of the lock's key is still the same lock.
    cluster.run(Transaction::step(leased("lock/1", lease)));
    assert!(cluster.run(fenced("second")).succeeded);
    cluster.run(Command::Lease(LeaseChange::Revoke { id: lease }));
    assert!(!cluster.run(fenced("late")).succeeded);
    assert_eq!(cluster.value("k"), Some("second".into()));
}

#[test]
fn fence_counts_only_with_the_lease_of_its_key_from_version_10_on() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let [own, other] = [(); 2].map(|()| grant(&mut cluster, 60_000));
    let key: &str = format!("lock/{own:x}").leak();
    let fence = cluster.run(Transaction::step(leased(key, own))).revision;
    let is_held = |cluster: &mut Cluster| {
        let check = Transaction::new(vec![Condition::Held { fence }], Vec::new(), Vec::new());
        cluster.run(check).succeeded
    };
    cluster.run(Transaction::step(leased(key, other)));
    assert!(is_held(&mut cluster), "an old log keeps its results");

    done(cluster.send(&Write::internal(Command::BeginVersion10 {
        holds_users: false,
    })));
    cluster.restart();
    assert!(!is_held(&mut cluster));
    cluster.run(Transaction::step(leased(key, own)));
    assert!(is_held(&mut cluster));
}

#[test]
fn clients_neither_end_leases_for_the_cluster_nor_drop_history() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    for change in [
        Command::Lease(LeaseChange::Expire { ids: vec![1] }),
        Command::History(HistoryChange::Compact { revision: 1 }),
    ] {
        let refusal = refused(cluster.send(&Write::new(SessionRef::None, 0, change)));
        assert_eq!(refusal, ApplyRefusal::NotAuthorised);
    }
}
