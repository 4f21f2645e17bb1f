use serde_json::json;

use super::*;
use crate::golden;
use crate::protocol::{Concern, Request, RequestFrame, Response, ResponseFrame};
use crate::status::{NodeRole, NodeStatus, RepairProgress, StorageState};

/// Voters n1 to n`count` in term 3, all linked and led by n1.
fn cluster(count: usize) -> Survey {
    let names: Vec<String> = (1..=count).map(|number| format!("n{number}")).collect();
    let answer = |name: &String| Contact::Answered {
        status: Box::new(NodeStatus {
            name: name.clone(),
            term: 3,
            uptime_s: 60,
            leader: Some("n1".to_owned()),
            voters: names.clone(),
            ..NodeStatus::default()
        }),
        vitals: Some(Vitals {
            round_trips_us: names.iter().map(|name| (name.clone(), 100)).collect(),
            ..Vitals::default()
        }),
    };
    let mut survey = Survey {
        members: names.iter().map(|it| (it.clone(), answer(it))).collect(),
        ..Survey::default()
    };
    node(&mut survey, "n1").0.role = NodeRole::Leader;
    survey
}

fn node<'a>(survey: &'a mut Survey, name: &str) -> (&'a mut NodeStatus, &'a mut Vitals) {
    let Some(Contact::Answered { status, vitals }) = survey.members.get_mut(name) else {
        panic!("{name} does not answer");
    };
    (status, vitals.as_mut().unwrap())
}

fn kill(survey: &mut Survey, name: &str) {
    let silent = Contact::Silent("connection refused".to_owned());
    survey.members.insert(name.to_owned(), silent);
}

fn cut(survey: &mut Survey, one: &str, other: &str) {
    node(survey, one).1.round_trips_us.remove(other);
    node(survey, other).1.round_trips_us.remove(one);
}

#[test]
fn state_and_margin_follow_the_number_of_dead_voters() {
    use State::{Degraded, Healthy, Unavailable};
    for (count, dead, state, survives) in [
        (1, 0, Healthy, 0),
        (2, 0, Healthy, 0),
        (2, 1, Unavailable, 0),
        (3, 0, Healthy, 1),
        (3, 1, Degraded, 0),
        (3, 2, Unavailable, 0),
        (3, 3, Unavailable, 0),
        (4, 1, Degraded, 0),
        (5, 0, Healthy, 2),
        (5, 1, Degraded, 1),
        (5, 2, Degraded, 0),
        (5, 3, Unavailable, 0),
    ] {
        let mut survey = cluster(count);
        for number in count - dead + 1..=count {
            kill(&mut survey, &format!("n{number}"));
        }
        let health = assess(&survey);
        let found = (health.state, health.survives, health.reasons.is_empty());
        assert_eq!(found, (state, survives, dead == 0), "{dead} of {count}");
    }
}

#[test]
fn degraded_cluster_says_why_and_what_it_survives() {
    let mut survey = cluster(3);
    kill(&mut survey, "n3");
    let expected = json!({
        "state": "degraded",
        "summary": "2 of 3 voters, leader n1, term 3; the next failure stops the cluster",
        "reasons": ["n3: connection refused"],
        "survives": 0,
    });
    assert_eq!(json!(assess(&survey)), expected);
    let alone = assess(&cluster(1)).to_string();
    assert_eq!(alone, "healthy: 1 of 1 voter, leader n1, term 3");
}

#[test]
fn last_voter_is_well_although_it_has_no_leader() {
    let mut survey = cluster(3);
    kill(&mut survey, "n1");
    kill(&mut survey, "n2");
    node(&mut survey, "n3").0.leader = None;
    let health = assess(&survey);
    assert_eq!(health.summary, "1 of 3 voters, no leader, term 3");
    let cause = "no leader: 1 voter is well, 2 are needed";
    assert_eq!(health.reasons[0], cause);
}

#[test]
fn slow_disk_degrades_the_cluster_but_counts_for_the_quorum() {
    let mut survey = cluster(3);
    node(&mut survey, "n2").1.slow_sync_ms = Some(2000);
    let health = assess(&survey);
    let sentence = "degraded: 3 of 3 voters, leader n1, term 3; 1 slow disk; the cluster survives \
                    1 more failure";
    assert_eq!(health.to_string(), sentence);
    let reason = "n2: its disk is slow: a sync takes 2000 ms";
    assert_eq!(health.reasons, [reason]);
}

#[test]
fn members_that_answer_but_take_no_write_do_not_count() {
    let mut survey = cluster(7);
    node(&mut survey, "n2").0.storage.state = StorageState::Full;
    node(&mut survey, "n3").0.state_hash.alarm = Some("its state differs".to_owned());
    node(&mut survey, "n4").0.leader = None;
    let repairing = node(&mut survey, "n5").0;
    repairing.storage.state = StorageState::Repairing;
    repairing.repair = Some(RepairProgress {
        damaged: 2,
        first: 17,
        waiting_for: vec!["n6".to_owned()],
    });
    kill(&mut survey, "n6");
    survey.concerns.insert("n6".into(), "refused".into());
    let expected = [
        "no quorum: 2 voters are well, 4 are needed",
        "n2: no space left for its log",
        "n3: its state differs",
        "n4: it does not hear the leader n1",
        "n5: storage is repairing: 2 damaged entries, the oldest 17, waiting for n6",
        "n6: refused",
    ];
    let health = assess(&survey);
    assert_eq!(health.reasons, expected);
    assert_eq!(health.voters.not_lost, 6);
}

#[test]
fn learner_that_is_cut_off_degrades_the_cluster_and_leaves_the_margin() {
    let mut survey = cluster(4);
    node(&mut survey, "n4").0.role = NodeRole::Learner;
    let (leader, vitals) = node(&mut survey, "n1");
    leader.learners.extend(leader.voters.pop());
    vitals.round_trips_us.remove("n4");
    let health = assess(&survey);
    assert_eq!((health.state, health.survives), (State::Degraded, 1));
    assert!(health.summary.contains("1 learner is not well"), "{health}");
}

#[test]
fn joint_configuration_needs_both_majorities() {
    let mut survey = cluster(5);
    let (leader, vitals) = node(&mut survey, "n1");
    leader.voters = ["n1", "n4", "n5"].map(String::from).into();
    vitals.outgoing_voters = ["n1", "n2", "n3"].map(String::from).into();
    assert_eq!(assess(&survey).survives, 1);
    kill(&mut survey, "n2");
    let health = assess(&survey);
    assert_eq!((health.state, health.survives), (State::Degraded, 0));
    kill(&mut survey, "n3");
    assert_eq!(assess(&survey).state, State::Unavailable);
}

#[test]
fn linked_members_count_unless_the_leader_misses_them() {
    let mut survey = cluster(3);
    survey.members.insert("n3".into(), Contact::Linked);
    assert_eq!(assess(&survey).state, State::Healthy);
    node(&mut survey, "n1").1.round_trips_us.remove("n3");
    assert_eq!(assess(&survey).state, State::Degraded);
    survey.members.insert("n1".into(), Contact::Linked);
    assert_eq!(assess(&survey).leader.as_deref(), Some("n1"));
}

#[test]
fn missing_link_between_followers_degrades_the_cluster() {
    let mut survey = cluster(3);
    cut(&mut survey, "n2", "n3");
    let expected = json!({
        "state": "degraded",
        "summary": "3 of 3 voters, leader n1, term 3; 1 missing link; the next failure can stop \
                    the cluster",
        "reasons": ["n2 and n3 have no link"],
        "survives": 0,
    });
    assert_eq!(json!(assess(&survey)), expected);
    // n2 sees the same, although it cannot ask n3.
    survey.members.insert("n3".into(), Contact::Linked);
    assert_eq!(json!(assess(&survey)), expected);
}

#[test]
fn link_is_not_missing_while_it_comes_up() {
    let mut survey = cluster(3);
    node(&mut survey, "n2").1.round_trips_us.remove("n3");
    assert_eq!(assess(&survey).state, State::Healthy);
    cut(&mut survey, "n2", "n3");
    node(&mut survey, "n3").0.uptime_s = 1;
    assert_eq!(assess(&survey).state, State::Healthy);
}

#[test]
fn margin_counts_the_voters_that_could_be_elected() {
    let mut survey = cluster(5);
    for (one, other, survives) in [
        ("n4", "n5", 2),
        ("n3", "n5", 1),
        ("n3", "n4", 1),
        ("n2", "n5", 1),
        ("n2", "n4", 0),
    ] {
        cut(&mut survey, one, other);
        assert_eq!(assess(&survey).survives, survives, "{one} and {other}");
    }
}

#[test]
fn majority_without_a_leader_is_not_said_to_be_too_few() {
    let mut survey = cluster(3);
    kill(&mut survey, "n1");
    let cause = "no leader: 2 voters are well, but none is elected";
    assert_eq!(assess(&survey).reasons[0], cause);
    cut(&mut survey, "n2", "n3");
    let expected = [
        "no leader: 2 voters are well, but none has links to a majority",
        "n1: connection refused",
        "n2 and n3 have no link",
    ];
    assert_eq!(assess(&survey).reasons, expected);
}

#[test]
fn deposed_leader_and_its_follower_are_not_well() {
    let mut survey = cluster(5);
    for name in ["n3", "n4", "n5"] {
        let status = node(&mut survey, name).0;
        (status.term, status.leader) = (4, Some("n4".to_owned()));
    }
    node(&mut survey, "n4").0.role = NodeRole::Leader;
    let health = assess(&survey);
    assert_eq!((health.state, health.survives), (State::Degraded, 0));
    let expected = ["n1", "n2"].map(|name| format!("{name}: it does not hear the leader n4"));
    assert_eq!(health.reasons, expected);
}

#[test]
fn address_that_belongs_to_no_member_does_not_degrade_the_cluster() {
    let mut survey = cluster(3);
    kill(&mut survey, "10.0.0.9:7400");
    let health = assess(&survey);
    assert_eq!((health.state, health.problems.len()), (State::Healthy, 1));
}

#[test]
fn standstill_of_the_leader_and_two_lines_make_the_cluster_unavailable() {
    let mut stuck = cluster(3);
    node(&mut stuck, "n1").1.standstill = Some("why".to_owned());
    let mut split = cluster(3);
    split.two_lines = Some("why".to_owned());
    for health in [assess(&stuck), assess(&split)] {
        assert_eq!((health.state, health.survives), (State::Unavailable, 0));
        assert_eq!(health.reasons, ["why"]);
    }
}

#[test]
fn of_two_leaders_the_one_in_the_higher_term_counts() {
    let mut survey = cluster(3);
    node(&mut survey, "n1").0.term = 4;
    node(&mut survey, "n2").0.role = NodeRole::Leader;
    assert_eq!(assess(&survey).leader.as_deref(), Some("n1"));
}

#[test]
fn members_with_the_same_note_share_a_line() {
    let note = |(member, text): (&str, &str)| Concern {
        member: member.to_owned(),
        text: text.to_owned(),
    };
    let notes = [("n1", "ends"), ("n1", "old"), ("n2", "ends")].map(note);
    assert_eq!(grouped(&notes), ["n1, n2: ends", "n1: old"]);
}

#[test]
fn requests_and_responses_keep_their_bytes() {
    let vitals = Vitals {
        slow_sync_ms: Some(300),
        is_halted: true,
        standstill: Some("stands".into()),
        outgoing_voters: vec!["n1".into()],
        round_trips_us: [("n2".into(), 9)].into(),
        packets: [("n2".into(), Packets { sent: 7, lost: 1 })].into(),
        authorities: vec![TrustedAuthority::new("ca", "0f".into())],
        etcd_authorities: Vec::new(),
    };
    let mut survey = cluster(1);
    kill(&mut survey, "n2");
    survey.members.insert("n3".into(), Contact::Linked);
    survey.concerns.insert("n2".into(), "refused".into());
    let requests = [Request::Vitals, Request::Survey].map(|body| {
        let name = format!("{body:?}");
        (name, RequestFrame { id: 1, body }.encode().to_vec())
    });
    let responses = [
        Response::Vitals(Box::new(vitals)),
        Response::Survey(Box::new(survey)),
    ];
    let responses = responses.map(|body| {
        let name = format!("{body:?}");
        (name, ResponseFrame { id: 1, body }.encode().to_vec())
    });
    golden::check(
        concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/health.txt"),
        &[requests, responses].concat(),
    );
}
