//! The operator's manual is complete, and the unit does what it says.

use kvd::exit::ExitCode;

use crate::sources;

const REFUSALS: &str = include_str!("../../../docs/reference/refusals.md");

#[test]
fn page_explains_each_exit_code() {
    for code in ExitCode::ALL {
        assert!(REFUSALS.contains(&format!("\n| {code} |")), "{code}");
    }
}

/// systemd counts restarts until a manual start, so a pause that grows would stay long for ever.
#[test]
fn unit_restarts_after_a_fixed_pause() {
    let unit = include_str!("../../../deploy/kvd.service");
    let pauses = ["RestartSec=", "RestartSteps=", "RestartMaxDelaySec="];
    assert_eq!(pauses.map(|key| unit.contains(key)), [true, false, false]);
}

/// Readers search the page for the message that they have got, so the quotations must be exact.
#[test]
fn messages_of_a_start_are_quoted_as_the_program_writes_them() {
    let mut product = String::new();
    for (_, text) in sources(&["rs"])
        .iter()
        .filter(|(file, _)| !file.contains("tests"))
    {
        product.extend(text.split("\\\n").map(str::trim_start));
    }
    let tables = REFUSALS.split("\n\n");
    let tables = tables.filter(|table| table.starts_with("| message |"));
    let cells = tables
        .flat_map(str::lines)
        .filter_map(|row| row.split('|').nth(1));
    let mut messages: Vec<_> = cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    assert!(messages.len() > 100, "{messages:?}");
    messages.retain(|message| !product.contains(message));
    assert_eq!(messages, [""; 0], "in no source");
}
