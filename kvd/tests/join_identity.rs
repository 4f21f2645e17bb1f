//! The identity of a data directory on a disk that loses power at every call.

use std::collections::BTreeSet;
use std::path::Path;

use kvd::exit::{ExitCode, Failure};
use kvd_api::protocol::MemberAddress;
use kvd_core::peers::lineage::{Lacks, Refused};
use kvd_core::storage::identity::{self, NewIdentity, NodeIdentity};
use raft_log::Fs as _;
use raft_log::fs::SimFs;
use raft_net::ClusterId;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

const CLUSTER: ClusterId = ClusterId(0xc0ff_ee42);
const NODE: u64 = 7;
const PEER: u64 = 8;

fn member(id: u64) -> MemberAddress {
    MemberAddress {
        name: format!("n{id}"),
        id,
        address: format!("10.0.0.{id}:7400"),
    }
}

fn new_identity() -> NewIdentity {
    NewIdentity {
        cluster: CLUSTER,
        cluster_name: "prod".to_owned(),
        node: NODE,
        name: "n7".to_owned(),
        members: vec![member(NODE), member(PEER)],
    }
}

fn data() -> &'static Path {
    Path::new("/data")
}

/// A disk with a complete identity on it.
fn joined(seed: u64) -> SimFs {
    let fs = SimFs::new(seed);
    fs.create_dir_all(data()).unwrap();
    identity::create(&fs, data(), &new_identity()).unwrap();
    fs
}

fn open(fs: &SimFs) -> NodeIdentity<SimFs> {
    NodeIdentity::open(fs, data(), CLUSTER, NODE).unwrap().0
}

#[test]
fn an_interrupted_creation_leaves_no_identity_or_the_complete_one() {
    for call in 0.. {
        let fs = SimFs::new(call);
        fs.create_dir_all(data()).unwrap();
        let first = fs.calls();
        fs.power_cut_at_call(first + call + 1);
        let created = identity::create(&fs, data(), &new_identity());
        fs.restart();
        fs.power_cut(&mut StdRng::seed_from_u64(call));
        if identity::exists(&fs, data()).unwrap() {
            assert_eq!(open(&fs).members(), new_identity().members);
        } else {
            assert!(created.is_err(), "acknowledged and lost at call {call}");
            identity::create(&fs, data(), &new_identity()).unwrap();
            assert_eq!(open(&fs).node(), NODE);
        }
        if created.is_ok() {
            return;
        }
    }
}

#[test]
fn no_boot_pair_is_ever_used_twice_whatever_call_loses_power() {
    for call in 0..64 {
        let fs = joined(call);
        let mut used = vec![open(&fs).begin_incarnation(&fs).unwrap()];
        fs.power_cut_at_call(fs.calls() + call + 1);
        if let Ok((mut identity, _)) = NodeIdentity::open(&fs, data(), CLUSTER, NODE)
            && let Ok(pair) = identity.begin_incarnation(&fs)
        {
            used.push(pair);
        }
        fs.restart();
        fs.power_cut(&mut StdRng::seed_from_u64(call));
        let next = open(&fs).begin_incarnation(&fs).unwrap();
        for pair in used {
            assert!(
                pair.0 < next.0,
                "{pair:?} then {next:?} after a cut at call {call}"
            );
        }
    }
}

/// The known starts, and the mark that this directory was refused, survive any power cut intact.
#[test]
fn lineage_is_the_one_before_or_the_new_one_whatever_call_loses_power() {
    for call in 0..64 {
        let fs = joined(call);
        let mut identity = open(&fs);
        identity.begin_incarnation(&fs).unwrap();
        let before = identity.lineage().clone();
        let mut refused = before.clone();
        refused.known.hold(PEER, 9);
        refused.refused = Some(Refused {
            by: PEER,
            why: Lacks::Entries { held: 9, last: 8 },
        });
        fs.power_cut_at_call(fs.calls() + call + 1);
        let recorded = identity.record_lineage(refused.clone());
        drop(identity);
        fs.restart();
        fs.power_cut(&mut StdRng::seed_from_u64(call));
        let found = open(&fs).lineage().clone();
        if recorded.is_ok() {
            assert_eq!(found, refused, "acknowledged and lost at call {call}");
            return;
        }
        assert!([before, refused].contains(&found), "call {call}: {found:?}");
    }
    panic!("never recorded");
}

#[test]
fn a_directory_in_use_is_not_opened_a_second_time_and_nothing_in_it_changes() {
    let fs = joined(1);
    let mut identity = open(&fs);
    identity.begin_incarnation(&fs).unwrap();
    let before = fs.bytes(&data().join("identity"));
    let failure = Failure::from(NodeIdentity::open(&fs, data(), CLUSTER, NODE).unwrap_err());
    assert_eq!(failure.code, ExitCode::DirectoryInUse);
    assert_eq!(fs.bytes(&data().join("identity")), before);
    drop(identity);
    open(&fs);
}

/// Case 21: one damaged copy is reported and mended, two are refused; nothing is guessed.
#[test]
fn one_damaged_copy_is_mended_and_two_are_refused_as_damage() {
    let file = data().join("identity");
    let fs = joined(1);
    let pair = open(&fs).begin_incarnation(&fs).unwrap();
    let half = fs.bytes(&file).len() as u64 / 2;
    fs.flip_bit(&file, 8 * 40);
    let (identity, report) = NodeIdentity::open(&fs, data(), CLUSTER, NODE).unwrap();
    assert!(report.is_some());
    assert_eq!((identity.boot_counter(), identity.boot_id()), pair);
    drop(identity);
    assert!(
        NodeIdentity::open(&fs, data(), CLUSTER, NODE)
            .unwrap()
            .1
            .is_none()
    );
    fs.flip_bit(&file, 8 * 40);
    fs.flip_bit(&file, 8 * (half + 40));
    let failure = Failure::from(NodeIdentity::open(&fs, data(), CLUSTER, NODE).unwrap_err());
    assert_eq!(failure.code, ExitCode::DataDamaged);
    assert!(failure.file.is_some());
}

/// Case 51: after a failed sync nothing more is acknowledged.
#[test]
fn after_a_failed_sync_no_start_is_recorded_any_more() {
    let fs = joined(1);
    let mut identity = open(&fs);
    fs.fail_sync(fs.syncs() + 1, 5);
    let lineage = identity.lineage().clone();
    assert!(identity.record_lineage(lineage.clone()).is_err());
    assert!(identity.record_lineage(lineage).is_err());
    assert!(identity.begin_incarnation(&fs).is_err());
}

/// A restarted node applies its log again, and meanwhile reports a table in which the peer was
/// still a member.
#[test]
fn member_that_was_removed_stays_so_whatever_older_table_is_told() {
    let fs = joined(1);
    let mut identity = open(&fs);
    let removed = BTreeSet::from([PEER]);
    identity
        .record_members(vec![member(NODE)], removed)
        .unwrap();
    let older = vec![member(NODE), member(PEER)];
    identity.record_members(older, BTreeSet::new()).unwrap();
    assert_eq!(identity.removed_members(), BTreeSet::from([PEER]));
}

#[test]
fn identity_keeps_the_latest_of_any_number_of_removed_members() {
    let fs = joined(1);
    let mut identity = open(&fs);
    let mut removed = BTreeSet::new();
    // The latest have the lowest ids.
    let ids = (0..2_000).map(|number| u64::MAX - number);
    for id in ids.clone() {
        let members = vec![member(NODE), member(id)];
        identity.record_members(members, removed.clone()).unwrap();
        removed.insert(id);
    }
    identity
        .record_members(vec![member(NODE)], removed)
        .unwrap();
    drop(identity);
    assert_eq!(open(&fs).removed_members(), ids.rev().take(128).collect());
}

/// After a restart, the node must know which peers to dial and admit before it has applied the
/// entries that name them.
#[test]
fn members_that_came_and_went_are_remembered_whatever_call_loses_power() {
    for call in 0..64 {
        let fs = joined(call);
        let mut identity = open(&fs);
        fs.power_cut_at_call(fs.calls() + call + 1);
        let now = vec![member(NODE), member(9)];
        let recorded = identity.record_members(now.clone(), BTreeSet::from([PEER]));
        drop(identity);
        fs.restart();
        fs.power_cut(&mut StdRng::seed_from_u64(call));
        let identity = open(&fs);
        assert_eq!(identity.members(), new_identity().members);
        if identity.known_members() == now {
            assert_eq!(identity.removed_members(), BTreeSet::from([PEER]));
        } else {
            assert!(recorded.is_err(), "acknowledged and lost at call {call}");
            assert_eq!(identity.known_members(), new_identity().members);
            assert!(identity.removed_members().is_empty());
        }
        if recorded.is_ok() {
            return;
        }
    }
    panic!("never recorded");
}
