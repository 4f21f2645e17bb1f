//! Runs the model of the rule that keeps old and copied disks out.

use std::process::Command;

use kvd_tests::{long, run_build};
use test_tier::{need_programs, skip};

#[test]
fn model_of_lineage_gives_the_expected_results() {
    if let Err(missing) = need_programs(&["python3"]) {
        return skip(&missing);
    }
    let mut python = Command::new("python3");
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/model/lineage.py"));
    let printed = run_build(python.args(long().then_some("--full")));
    assert!(printed.contains("\n0 unexpected results"), "{printed}");
}
