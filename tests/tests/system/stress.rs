//! The stress test at full length.

use std::time::Duration;

use kvd_tests::stress;
use test_tier::long;

#[test]
fn nothing_is_lost_while_servers_die_and_wake_and_elections_are_many() {
    stress(Duration::from_secs(if long() { 600 } else { 20 }));
}
