//! The untyped `store` takes what 0.1.1 took, and the commands that 0.1.2 has refused stay refused.

#[path = "../../../testdata/released/machine/cases.rs"]
mod cases;

use kvd::kv::command::{CommandResult, OpResult};
use kvd::kv::store::Applied;
use kvd::machine::SubmitError;
use kvd::node::Node;
use kvd_tests::{PATIENCE, scratch_root};

use self::cases::{Answer, Cases, REFUSED, SOUND, UNSOUND};
use super::data::{read_json, unpack};
use super::logs::replay;

fn result_of_machine(applied: Applied) -> Option<CommandResult> {
    let Applied::Done { result, .. } = applied else {
        panic!("the entry had no effect: {applied:?}");
    };
    let is_of_machine = matches!(
        result.results[..],
        [OpResult::Answered { .. } | OpResult::WriteRefused { .. }]
    );
    is_of_machine.then_some(result)
}

/// Checks that the commands of a release keep their results, and counts the refused ones.
fn refused_in_log_of(release: &str) -> usize {
    let dir = unpack(&format!("{release}-machine"));
    let outcomes = replay(dir.path(), Cases.into()).into_iter();
    let results: Vec<CommandResult> = outcomes.filter_map(result_of_machine).collect();
    let released = read_json(&dir.path().join("results.json"));
    assert_eq!(serde_json::to_value(&results).expect("JSON"), released);
    results.iter().filter(|result| !result.succeeded).count()
}

#[test]
fn commands_that_a511d44a_has_refused_keep_their_results() {
    let all = SOUND.len() + UNSOUND.len() + REFUSED.len();
    assert_eq!(refused_in_log_of("a511d44a"), all);
}

#[test]
fn commands_that_b200f09f_has_taken_keep_their_results() {
    assert_eq!(refused_in_log_of("b200f09f"), REFUSED.len());
}

#[test]
fn commands_that_da28e6c2_has_taken_keep_their_results() {
    assert_eq!(refused_in_log_of("da28e6c2"), REFUSED.len());
}

async fn assert_present_rules(node: Node) {
    let cases = node.client(PATIENCE).machine::<Cases>();
    for (all, answer) in [
        (&SOUND[..], Answer::Loaded(true)),
        (&UNSOUND, Answer::Stored),
    ] {
        for case in all {
            let found = cases.submit(case).await;
            assert!(found.as_ref().ok() == Some(&answer), "{case:?}: {found:?}");
        }
    }
    for case in REFUSED {
        let found = cases.submit(&case).await;
        assert!(
            matches!(found, Err(SubmitError::Undone(_))),
            "{case:?}: {found:?}"
        );
    }
    node.stop().expect("it has not failed");
}

#[tokio::test]
async fn store_takes_sound_types_from_the_first_command_on_and_after_a_snapshot() {
    let dir = tempfile::tempdir_in(scratch_root()).unwrap();
    let open = || Node::open_with(dir.path(), Cases).expect("it starts");
    assert_present_rules(open()).await;

    let node = open();
    node.client(PATIENCE).discard_log().await.unwrap();
    node.stop().unwrap();
    assert_present_rules(open()).await;
}
