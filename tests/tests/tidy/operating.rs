//! The operator's manual is complete, and the unit does what it says.

use kvd::exit::ExitCode;

#[test]
fn page_explains_each_exit_code() {
    let page = include_str!("../../../docs/guides/troubleshooting.md");
    for code in ExitCode::ALL {
        assert!(page.contains(&format!("\n| {code} |")), "{code}");
    }
}

/// systemd counts restarts until a manual start, so a pause that grows would stay long for ever.
#[test]
fn unit_restarts_after_a_fixed_pause() {
    let unit = include_str!("../../../deploy/kvd.service");
    let pauses = ["RestartSec=", "RestartSteps=", "RestartMaxDelaySec="];
    assert_eq!(pauses.map(|key| unit.contains(key)), [true, false, false]);
}
