//! The operator's manual is complete.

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
