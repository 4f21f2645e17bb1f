//! The operator's manual is complete, and the unit does what it says.

use kvd::exit::ExitCode;

#[test]
fn page_explains_each_exit_code_and_each_alert() {
    let page = include_str!("../../../docs/operating.md");
    let rules = include_str!("../../../deploy/prometheus.rules.yml").lines();
    let alerts = rules.filter_map(|line| Some(format!("`{}`", line.split_once("- alert: ")?.1)));
    for name in alerts.chain(ExitCode::ALL.map(|code| code.to_string())) {
        assert!(page.contains(&format!("\n| {name} |")), "{name}");
    }
}

/// systemd counts restarts until a manual start, so a pause that grows would stay long for ever.
#[test]
fn unit_restarts_after_a_fixed_pause() {
    let unit = include_str!("../../../deploy/kvd.service");
    let pauses = ["RestartSec=", "RestartSteps=", "RestartMaxDelaySec="];
    assert_eq!(pauses.map(|key| unit.contains(key)), [true, false, false]);
}
