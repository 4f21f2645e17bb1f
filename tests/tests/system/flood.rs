//! More writes than a leader can take.
//!
//! The long tier runs this alone. Beside other clusters the writes arrive no faster than the leader
//! commits them, and so they never queue.

use kvd_tests::{Cluster, Flood};

/// The leader proposes a bounded number of writes ahead. These clients send several times as many,
/// so that most of the time passes before the proposal.
#[test]
fn why_names_too_many_requests() {
    let mut cluster = Cluster::steady();
    let mut flooded = cluster.leader();
    let mut flood = Flood::begin(&cluster, flooded);
    cluster.eventually_at_leader("too many requests", |leader| {
        if leader != flooded {
            test_tier::report_repetition("a flood, because the leader has changed");
            flood = Flood::begin(&cluster, leader);
            flooded = leader;
        }
        let busy = format!("too many requests: new writes wait on n{}", leader + 1);
        // Only the last seconds: clients that still connect are not what is asked about.
        let told = cluster.kvctl(&["why", "slow", "--since", "10s", "--timeout", "30s"]);
        println!("{} writes: {}", flood.answered(), told.text());
        told.text().contains(&busy)
    });
}
