use super::*;
use crate::offline::lost_quorum::plan::tests::survivor;
use kvd_core::peers::lineage::{Incarnation, Known, Line};

/// The plan for n1 of five.
fn plan() -> Plan {
    Plan::of(vec![survivor(1, 90, 3)])
}

fn leaderless() -> Standing {
    Standing {
        line: Some(Line::default()),
        voters: vec![(1..=5).collect()],
        commit: 80,
        ..Standing::default()
    }
}

fn answers<const N: usize>(replies: [Reply; N]) -> Answers {
    let mut answers = Answers::default();
    for (id, reply) in (2..).zip(replies) {
        answers.note(id, &format!("n{id}"), reply);
    }
    answers
}

#[test]
fn members_that_answer_stop_a_recovery_once_they_are_a_majority_with_the_survivor() {
    let up = || Reply::Answered(leaderless());
    assert_eq!(answers([up(), Reply::Silent]).obstacle(&plan()), None);
    let two = answers([up(), up(), Reply::Silent]);
    assert_eq!(two.obstacle(&plan()), Some(Obstacle::Majority));
    assert_eq!(two.to_abandon(), ["n2", "n3"]);
    // Machines that have joined again with empty disks elect nobody.
    let empty = || Reply::Answered(Standing::default());
    assert_eq!(answers([empty(), empty()]).obstacle(&plan()), None);
}

#[test]
fn one_member_with_a_leader_or_of_another_line_stops_a_recovery() {
    let led = Standing {
        has_leader: true,
        commit: 100,
        ..leaderless()
    };
    let led = answers([Reply::Answered(led), Reply::Silent]);
    let mut plan = plan();
    assert_eq!(led.obstacle(&plan), Some(Obstacle::Leader));
    led.correct(&mut plan);
    assert_eq!(plan.loss.entries_at_least, 10);
    assert!(!plan.lost.contains(&NodeId(2)) && plan.lost.contains(&NodeId(3)));

    let mut known = Known::default();
    known.meet(1, Incarnation::LEFT_BEHIND);
    let recovered = Standing {
        line: Some(Line::of(&known)),
        ..leaderless()
    };
    let other = answers([Reply::Answered(recovered)]);
    assert_eq!(other.obstacle(&plan), Some(Obstacle::OtherLine));
}

#[test]
fn member_that_could_not_be_asked_is_not_silent() {
    for reply in [Reply::NotAsked("no key".to_owned()), Reply::TooOld] {
        let mut answers = answers([reply]);
        answers.note(2, "n2", Reply::Silent);
        assert_eq!(answers.obstacle(&plan()), Some(Obstacle::Unknown));
    }
}

#[test]
fn member_with_more_writes_and_the_original_of_a_directory_stop_a_recovery() {
    let ahead = Standing {
        commit: 91,
        ..leaderless()
    };
    let ahead = answers([Reply::Answered(ahead)]);
    assert_eq!(ahead.obstacle(&plan()), Some(Obstacle::Ahead));
    let mut original = Answers::default();
    original.note(1, "n1", Reply::Answered(leaderless()));
    assert_eq!(original.obstacle(&plan()), Some(Obstacle::Copy));
}
