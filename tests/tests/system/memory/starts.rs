//! Tests that a node comes back with the memory that it ran with.

use kvd_tests::Cluster;

use super::data::{self, Lot};
use super::rig::{Rig, with_groups};

#[test]
fn node_with_the_smallest_budget_and_default_settings_starts_again() {
    with_groups(|| {
        let mut rig = Rig::start(64, Cluster::builder().nodes(1).as_shipped());
        rig.kvctl("set one 1");
        rig.stop(0);
        rig.start_stopped();
        rig.kvctl("get one");
    });
}

#[test]
fn full_follower_receives_a_full_snapshot_of_other_data() {
    with_groups(|| {
        let mut rig = Rig::start(64, Cluster::builder().set("snapshot", "keep", 1));
        let (mut old, mut new) = (Lot::new("old/", 4096), Lot::new("new/", 3000));
        old.fill(&rig);
        rig.wait_caught_up();
        // With a snapshot of its own, the follower holds the old data as soon as it starts.
        rig.discard_logs();
        let follower = (rig.leader() + 1) % 3;
        rig.stop(follower);

        data::delete(&rig, "old/");
        data::compact(&rig);
        new.must_reach(&rig, old.payload_bytes() * 3 / 4);
        new.fill(&rig);
        rig.discard_logs();
        let dropped = rig.cluster.view(rig.leader()).unwrap().snapshot_index;

        rig.start_stopped();
        rig.wait_caught_up();
        assert!(rig.cluster.view(follower).unwrap().snapshot_index >= dropped);
        rig.restart_all();
        rig.cluster.wait_converged();
        new.assert_kept(&rig);
    });
}
