//! Runs the models of the rules that keep old and copied disks out. They take minutes and do not
//! depend on the programs, so they belong to the long forms.

use std::path::Path;
use std::process::Command;

use kvd_tests::run_build;
use test_tier::{need_long, need_programs, skip};

fn assert_expected_results(model: &str) {
    if let Err(missing) = need_long().and_then(|()| need_programs(&["python3"])) {
        return skip(&missing);
    }
    let models = Path::new(env!("CARGO_MANIFEST_DIR")).join("model");
    let mut python = Command::new("python3");
    python.arg(models.join(model));
    let printed = run_build(python.arg("--full"));
    assert!(printed.contains("\n0 unexpected results"), "{printed}");
}

#[test]
fn model_of_lineage_gives_the_expected_results() {
    assert_expected_results("lineage.py");
}

#[test]
fn model_of_copies_gives_the_expected_results() {
    assert_expected_results("copies.py");
}
