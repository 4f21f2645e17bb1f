//! Explanations of changes that involve several nodes, or whose records are incomplete.

use super::Cause::{self, Command, Crash, Cut, MajorityDown, Pause, Stop};
use crate::sample::{node, role};
use crate::{NodeRecords, Presence, Story, Window};

const STARTED: &str = r#""started","version":"0.1.0","last":9"#;
const STOPPING: &str = r#""stopping""#;
const TRANSFER: &str = r#""transfer_started","to":"n2""#;

/// A node that has the role `first` in term 1, and records these events. Times are milliseconds.
fn records(name: &str, first: &str, later: &[(u64, &str)]) -> NodeRecords {
    let all = [&[(1_000, first)], later].concat();
    let all: Vec<(u64, &str)> = all.iter().map(|(ms, it)| (ms * 1_000, *it)).collect();
    node(name, &all)
}

fn leader(later: &[(u64, &str)]) -> NodeRecords {
    records("n1", &elected(1), later)
}

fn follower(name: &str, later: &[(u64, &str)]) -> NodeRecords {
    records(name, r#""leader","term":1,"leader":"n1""#, later)
}

fn missing(name: &str) -> NodeRecords {
    NodeRecords::missing(name, "no answer")
}

fn elected(term: u64) -> String {
    role("candidate", "leader", term, "election_won")
}

fn unheard(ms: u64) -> String {
    format!(r#""leader_unheard","term":1,"leader":"n1","ms":{ms}"#)
}

fn link(way: &str, peer: &str) -> String {
    format!(r#""link_{way}","peer":"{peer}""#)
}

/// Checks the last change, from the colon of its sentence on.
#[track_caller]
fn check(nodes: Vec<NodeRecords>, causes: &[Cause], text: &str) {
    let window = nodes.iter().fold(Window::since(0, 30_000_000), |all, it| {
        let presence = if it.records.is_empty() {
            Presence::Silent
        } else {
            Presence::Runs
        };
        all.with(&it.node, presence)
    });
    let story = Story::merge(nodes).within(&window);
    let change = story.changes().pop().unwrap();
    assert_eq!(change.explanation.text.split_once(": ").unwrap().1, text);
    assert_eq!(change.causes, causes);
}

#[test]
fn paused_followers_are_an_alternative_to_a_silent_leader() {
    let (paused, unheard) = (r#""paused","ms":3000"#, unheard(3_350));
    let woke = [(9_600, paused), (9_950, &unheard[..])];
    let n2 = follower("n2", &[&woke[..], &[(10_000, &elected(2))]].concat());
    check(
        vec![missing("n1"), n2, follower("n3", &woke)],
        &[Crash, Pause, Cut, MajorityDown],
        "n1 lost its majority (n2 and n3 were paused), or fell silent before \
         (it crashed, hangs or is cut off); no leader for 3.4 s",
    );
}

#[test]
fn stop_of_a_leader_that_lost_its_majority_is_named() {
    let isolated = r#""majority_unheard","peers":["n2","n3"],"ms":150"#;
    let fall = role("leader", "follower", 1, "quorum_lost");
    let nodes = |n3: &[(u64, &str)]| {
        let n1 = [(5_001, STOPPING), (5_150, isolated), (5_400, &fall)];
        let n2 = [(5_000, STOPPING), (9_000, STARTED), (10_000, &elected(2))];
        vec![leader(&n1), follower("n2", &n2), follower("n3", n3)]
    };
    check(
        nodes(&[(5_000, STOPPING), (9_000, STARTED)]),
        &[Stop],
        "all nodes were told to stop; no leader for 5.0 s",
    );
    check(
        nodes(&[(9_000, r#""paused","ms":4000"#)]),
        &[MajorityDown],
        "n1 lost its majority (n2 was stopped, n3 was paused), and n1 was told to stop; \
         no leader for 5.0 s",
    );
}

#[test]
fn leader_that_is_no_member_any_more_fell_silent() {
    let n2 = follower("n2", &[(9_980, &unheard(520)), (10_000, &elected(2))]);
    check(
        vec![n2, follower("n3", &[])],
        &[Crash, Pause, Cut],
        "n1 fell silent (it crashed, hangs or is cut off); no leader for 540 ms",
    );
}

#[test]
fn records_that_were_not_read_may_hide_a_leader() {
    check(
        vec![follower("n2", &[(10_000, &elected(3))])],
        &[],
        "n1 led term 1, and its records were not read; another node may have led term 2",
    );
}

#[test]
fn lost_link_that_prevents_an_election_is_named() {
    let (down, up, unheard) = (link("down", "n3"), link("up", "n3"), unheard(400));
    let cut = [(4_000, &down[..]), (6_400, &unheard[..])];
    check(
        vec![
            missing("n1"),
            follower("n2", &cut),
            follower("n3", &cut[1..]),
        ],
        &[Crash, Pause, Cut],
        "n1 does not answer; n1 fell silent (it crashed, hangs or is cut off), \
         and n2 had lost the link to n3",
    );
    let n2 = follower("n2", &[cut[0], cut[1], (9_900, &up), (10_000, &elected(2))]);
    check(
        vec![leader(&[(20_000, STARTED)]), n2, follower("n3", &[])],
        &[Crash],
        "n1 crashed, and n2 had lost the link to n3; no leader for 4.0 s",
    );
}

#[test]
fn paused_or_silent_node_that_prevents_an_election_is_named() {
    let paused = follower("n3", &[(9_900, r#""paused","ms":3800"#)]);
    for (n3, words) in [(paused, "was paused"), (missing("n3"), "was silent")] {
        let n2 = [
            (6_400, &unheard(400)[..]),
            (7_100, &link("down", "n3")),
            (10_000, &elected(2)),
        ];
        check(
            vec![leader(&[(9_800, STARTED)]), follower("n2", &n2), n3],
            &[Crash],
            &format!("n1 crashed, and n3 {words}; no leader for 4.0 s"),
        );
    }
}

#[test]
fn removed_node_has_no_part_in_an_outage() {
    let members = r#""members","index":5,"voters":["n1","n2","n3"],"learners":[]"#;
    let nodes = vec![
        leader(&[(2_000, members), (9_800, STARTED)]),
        follower("n2", &[(6_400, &unheard(400)), (10_000, &elected(2))]),
        follower("n3", &[(5_000, STOPPING), (20_000, STARTED)]),
        follower("n4", &[(3_000, &link("down", "n2"))]),
    ];
    check(
        nodes,
        &[Crash],
        "n1 crashed, and n3 was down; no leader for 4.0 s",
    );
}

/// The clock of n1 is minutes behind, and no record shows that. The followers wake, hear old
/// messages of n1, and then miss it.
#[test]
fn followers_that_just_woke_were_not_cut_off_whatever_the_clocks_say() {
    let isolated = r#""majority_unheard","peers":["n2","n3"],"ms":150"#;
    let fall = role("leader", "follower", 1, "quorum_lost");
    let woke = (25_000, r#""paused","ms":400"#);
    let nodes = vec![
        leader(&[(5_000, isolated), (5_200, &fall)]),
        follower(
            "n2",
            &[woke, (25_300, &unheard(300)), (25_310, &elected(2))],
        ),
        follower("n3", &[woke, (25_305, &unheard(305))]),
    ];
    let story = Story::merge(nodes);
    let change = story.changes().pop().unwrap();
    assert!(change.causes.contains(&MajorityDown), "{change:?}");
}

/// n3 votes for n2 although it has not missed n1, which may have handed over.
#[test]
fn election_that_only_a_voter_recorded_has_no_known_cause() {
    let n3 = [
        (9_995, r#""vote_granted","term":2,"to":"n2""#),
        (10_000, r#""leader","term":2,"leader":"n2""#),
    ];
    for n1 in [missing("n1"), leader(&[(20_000, STARTED)])] {
        let mut story = Story::merge(vec![n1, missing("n2"), follower("n3", &n3)]);
        story = story.within(&Window::since(0, 30_000_000).with("n1", Presence::Silent));
        let change = story.changes().pop().unwrap();
        assert_eq!(change.causes, [], "{change:?}");
    }
}

/// n1 may have led until its followers stopped, and stopped with them.
#[test]
fn followers_that_restarted_did_not_hear_their_leader_fall_silent() {
    let timeout = role("follower", "pre_candidate", 1, "election_timeout");
    let restart = [(5_000, STOPPING), (9_000, STARTED)];
    let n2 = [(9_400, &timeout[..]), (9_410, &elected(2))];
    let nodes = vec![
        missing("n1"),
        follower("n2", &[restart, n2].concat()),
        follower("n3", &restart),
    ];
    let window = Window::since(0, 30_000_000).with("n1", Presence::Silent);
    let change = Story::merge(nodes).within(&window).changes().pop().unwrap();
    assert_eq!(change.causes, [], "{change:?}");
}

/// The record of the leader seems later than it was.
#[test]
fn pause_after_the_election_is_not_its_cause() {
    let isolated = r#""majority_unheard","peers":["n2","n3"],"ms":150"#;
    let woke = (12_000, r#""paused","ms":1950"#);
    let nodes = vec![
        leader(&[(10_150, isolated)]),
        follower("n2", &[(9_990, &unheard(400)), (10_000, &elected(2)), woke]),
        follower("n3", &[(9_995, &unheard(400)), woke]),
    ];
    let change = Story::merge(nodes).changes().pop().unwrap();
    assert!(change.causes.contains(&Cut), "{change:?}");
}

/// Only the records of the followers show that n4 is not a voter.
#[test]
fn learner_has_no_part_in_an_outage() {
    let members = r#""members","index":5,"voters":["n1","n2","n3"],"learners":["n4"]"#;
    let n2 = [
        (2_000, members),
        (9_990, &unheard(400)),
        (10_000, &elected(2)),
    ];
    let nodes = vec![
        missing("n1"),
        follower("n2", &n2),
        follower("n3", &[(2_000, members)]),
        missing("n4"),
    ];
    check(
        nodes,
        &[Crash, Pause, Cut],
        "n1 fell silent (it crashed, hangs or is cut off); no leader for 410 ms",
    );
}

#[test]
fn node_that_was_down_has_no_part_in_a_hand_over() {
    let fall = role("leader", "follower", 2, "higher_term");
    let takeover = role("follower", "candidate", 2, "transfer");
    let nodes = vec![
        leader(&[(9_985, STOPPING), (9_985, TRANSFER), (9_992, &fall)]),
        follower("n2", &[(9_990, &takeover), (10_000, &elected(2))]),
        follower("n3", &[(5_000, STOPPING), (20_000, STARTED)]),
    ];
    let text = "n1 was told to stop, and handed over; no leader for 10 ms";
    check(nodes, &[Stop], text);
}

#[test]
fn transfer_that_took_effect_after_its_failure_is_no_ordinary_one() {
    let fall = role("leader", "follower", 2, "higher_term");
    let aborted = r#""transfer_aborted","to":"n2""#;
    let n2 = [
        (9_550, r#""paused","ms":2100"#),
        (9_600, &role("follower", "candidate", 2, "transfer")),
        (10_000, &elected(2)),
    ];
    let n1 = leader(&[(7_600, TRANSFER), (7_900, aborted), (9_650, &fall)]);
    check(
        vec![n1, follower("n2", &n2), follower("n3", &[])],
        &[Command],
        "leadership was transferred from n1 by command, but n2 was paused for 2.1 s \
         and took over after n1 had given up the transfer; no leader for 400 ms",
    );
}

#[test]
fn recovery_explains_only_the_election_that_follows_it() {
    let n2 = [
        (6_400, &unheard(400)[..]),
        (7_000, STOPPING),
        (9_500, STARTED),
        (9_500, r#""recovered""#),
        (10_000, &elected(3)),
        (15_000, STARTED),
        (15_400, &elected(4)),
    ];
    let story = Story::merge(vec![follower("n2", &n2)]);
    let changes = story.changes();
    assert_eq!(
        changes[0].explanation.text,
        "n2 was elected for term 3 at 00:00:10: the cluster was recovered from the data of n2 \
         after n1 fell silent (it crashed, hangs or is cut off); no leader for 4.0 s"
    );
    assert_eq!(serde_json::json!(changes[0].causes)[0], "recovery");
    assert_eq!(changes[1].causes, [Crash]);
}

#[test]
fn outage_of_older_nodes_follows_an_election_timeout() {
    let timeout = role("follower", "pre_candidate", 1, "election_timeout");
    let n2 = follower("n2", &[(9_996, &timeout), (10_000, &elected(2))]);
    check(
        vec![leader(&[(20_000, STARTED)]), n2, follower("n3", &[])],
        &[Crash],
        "n1 crashed; no leader for at least 4 ms after an election timeout",
    );
}
