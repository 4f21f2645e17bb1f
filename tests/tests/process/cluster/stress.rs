//! The stress test for a few seconds. The system tier runs it for longer.

use std::time::Duration;

use kvd_tests::stress;

#[test]
#[ignore = "slow"]
fn nothing_is_lost_while_servers_die_and_wake_and_elections_are_many() {
    stress(Duration::from_secs(5));
}
