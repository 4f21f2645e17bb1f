//! Pictures and titles state only facts from the records.

use crate::sample::{node, role};
use crate::{NodeRecords, Presence, Story, Trouble, Window, draw_html, draw_svg, draw_text};

const STARTED: &str = r#""started","version":"0.1.1","last":2"#;
const FOLLOWS: &str = r#""leader","term":1,"leader":"n1""#;
const WITHOUT_N3: &str = r#""members","index":5,"voters":["n1","n2"],"learners":[]"#;

/// Records with their times in milliseconds.
fn records(name: &str, first: &[(u64, &str)], later: &[(u64, &str)]) -> NodeRecords {
    let all = first.iter().chain(later).map(|(ms, it)| (ms * 1_000, *it));
    node(name, &all.collect::<Vec<_>>())
}

/// n1 is the first leader of a new cluster from second 1 on, and then records this.
fn leader(later: &[(u64, &str)]) -> NodeRecords {
    let elected = role("candidate", "leader", 1, "election_won");
    let first = [(990, r#""votes_asked","term":1"#), (1_000, &elected)];
    records("n1", &first, later)
}

fn follower(name: &str, later: &[(u64, &str)]) -> NodeRecords {
    records(name, &[(1_001, FOLLOWS)], later)
}

fn missing(name: &str) -> NodeRecords {
    NodeRecords::missing(name, "no answer")
}

fn up(peer: &str) -> String {
    format!(r#""link_up","peer":"{peer}""#)
}

fn down(peer: &str) -> String {
    format!(r#""link_down","peer":"{peer}""#)
}

/// The story from a second until second 30. Nodes without records do not answer.
fn since(second: i64, nodes: Vec<NodeRecords>) -> Story {
    let mut window = Window::since(second * 1_000_000, 30_000_000);
    for node in &nodes {
        let presence = if node.records.is_empty() {
            Presence::Silent
        } else {
            Presence::Runs
        };
        window = window.with(&node.node, presence);
    }
    Story::merge(nodes).within(&window)
}

/// Lane, trouble, and start and end in milliseconds.
fn marks(story: &Story) -> Vec<(usize, Trouble, i64, i64)> {
    let marks = story.course().marks.into_iter();
    let marks = marks.map(|it| (it.lane, it.trouble, it.from_us / 1_000, it.to_us / 1_000));
    marks.collect()
}

#[track_caller]
fn assert_drawn(story: &Story, part: &str) {
    let text = draw_text(story, true);
    assert!(text.contains(part), "{text}");
}

#[test]
fn stop_of_the_next_process_does_not_hide_a_crash() {
    let farewell = r#""peer_stopped","peer":"n2""#;
    let n1 = leader(&[
        (15_000, STARTED),
        (16_010, &up("n2")),
        (16_500, farewell),
        (16_500, &down("n2")),
    ]);
    let n2 = follower("n2", &[(16_000, STARTED), (16_490, r#""stopping""#)]);
    let marks = marks(&since(0, vec![n1, n2]));
    assert_eq!(marks[1], (1, Trouble::Crash, 1_001, 16_000));
}

#[test]
fn crash_that_nobody_saw_has_a_bound() {
    let restart = [(16_000, STARTED)];
    let story = since(0, vec![leader(&restart), follower("n2", &restart)]);
    assert_drawn(
        &story,
        "n1: CRASHED for at most 15.0 s from 00:00:01 or later",
    );
    assert_drawn(&story, "?   ?   ... 14.9 s ...");
    let picture = draw_svg(&story);
    assert_eq!(picture.matches("span mark crash unsure").count(), 2);
    assert!(picture.contains("span outage unsure") && !picture.contains("(15.0 s)"));
}

#[test]
fn link_that_a_restart_replaces_does_not_date_the_crash() {
    let n1 = leader(&[(10_020, &down("n2")), (10_020, &up("n2"))]);
    let story = since(2, vec![n1, follower("n2", &[(10_000, STARTED)])]);
    assert_drawn(&story, "n2: CRASHED for at most 980 ms");
}

#[test]
fn new_learner_is_not_missed_before_it_was_added() {
    let added = r#""members","index":5,"voters":["n1"],"learners":["n2"]"#;
    let story = since(2, vec![leader(&[(29_000, added)]), missing("n2")]);
    assert_eq!(marks(&story), [(1, Trouble::Silent, 29_000, 30_000)]);
}

#[test]
fn silence_that_no_record_dates_has_no_start() {
    let story = since(2, vec![leader(&[]), missing("n2")]);
    let title = "n2 has been silent for an unknown time; n1 kept leading term 1";
    assert_eq!(story.headline(), title);
}

#[test]
fn trouble_from_before_the_window_keeps_its_start() {
    let story = since(29, vec![leader(&[(8_000, &down("n2"))]), missing("n2")]);
    let title = "n2 has been silent since 00:00:07; n1 kept leading term 1";
    assert_eq!(story.headline(), title);
    assert_drawn(&story, "\n               L   :   n2: SILENT since 00:00:07");
}

#[test]
fn outage_from_before_the_window_keeps_its_length() {
    let n1 = leader(&[
        (5_150, r#""majority_unheard","peers":["n2"],"ms":150"#),
        (5_400, &role("leader", "follower", 1, "quorum_lost")),
    ]);
    let story = since(29, vec![n1, missing("n2")]);
    assert_drawn(&story, "NO LEADER for 25.0 s so far");
    assert!(!draw_svg(&story).contains("1.0 s"));
}

#[test]
fn removal_is_no_cut() {
    let others = [(1_002, &up("n3")[..]), (20_000, WITHOUT_N3)];
    let lost = down("n3");
    let others = [&others[..], &[(20_020, &lost)]].concat();
    let n3 = follower("n3", &[(20_015, &down("n1")), (20_025, &down("n2"))]);
    let story = since(2, vec![leader(&others), follower("n2", &others), n3]);
    let title = "n3 was removed at 00:00:20; n1 kept leading term 1";
    assert_eq!(story.headline(), title);
    assert_eq!(marks(&story).len(), 1);
}

#[test]
fn removal_that_was_undone_has_no_mark() {
    let all = r#""members","index":1,"voters":["n1","n2","n3"],"learners":[]"#;
    let n2 = [(1_002, &up("n3")[..]), (20_000, WITHOUT_N3), (21_000, all)];
    let nodes = vec![leader(&[]), follower("n2", &n2), follower("n3", &[])];
    assert_eq!(marks(&since(2, nodes)), []);
}

#[test]
fn pause_before_the_first_leader_is_not_the_title() {
    let elected = role("candidate", "leader", 1, "election_won");
    let first = [
        (900, r#""paused","ms":211"#),
        (990, r#""votes_asked","term":1"#),
        (1_000, &elected),
    ];
    let title = |n1| since(0, vec![n1, follower("n2", &[])]).headline();
    assert_eq!(title(records("n1", &first, &[])), title(leader(&[])));
}

#[test]
fn pause_of_all_nodes_names_them_and_hides_the_leader() {
    let pause = [(13_000, r#""paused","ms":3000"#)];
    let nodes = vec![leader(&pause), follower("n2", &pause)];
    let story = since(2, nodes);
    let title =
        "n1 and n2 did not run for 3.0 s from 00:00:10; writes had to wait for the leader n1";
    assert_eq!(story.headline(), title);
}

#[test]
fn paused_leader_is_not_drawn_as_leading_and_all_signs_are_explained() {
    let story = since(0, vec![leader(&[(13_000, r#""paused","ms":3000"#)])]);
    assert_drawn(&story, ":   ... 3.0 s ...");
    for sign in ["# event", "* elected", ": down, paused or cut off"] {
        assert_drawn(&story, sign);
    }
}

#[test]
fn title_claims_nothing_for_a_time_without_records() {
    let story = || Story::merge(vec![leader(&[(8_000, &down("n2"))])]);
    let title = |window: Window| story().within(&window).headline();
    let none = "the records show nothing of this time";
    assert_eq!(title(Window::between(0, 500_000)), none);
    assert_eq!(title(Window::since(90_000_000, 30_000_000)), none);
    let recent = || Window::since(2_000_000, 30_000_000);
    assert_eq!(title(recent()), "n1 led term 1 the whole time (28.0 s)");
    let ended = "n1 led term 1 when the records ended at 00:00:08";
    assert_eq!(title(recent().with("n1", Presence::NotAsked)), ended);
}

#[test]
fn cut_of_a_follower_begins_when_it_last_heard_the_leader() {
    let unheard = r#""leader_unheard","term":1,"leader":"n1","ms":544"#;
    let n3 = [
        (10_544, unheard),
        (11_100, &down("n1")),
        (11_500, &down("n2")),
        (13_000, &up("n1")),
    ];
    let nodes = vec![leader(&[]), follower("n2", &[]), follower("n3", &n3)];
    assert_eq!(marks(&since(2, nodes)), [(2, Trouble::Cut, 10_000, 13_000)]);
}

#[test]
fn node_without_records_has_the_stops_that_others_saw() {
    let n1 = leader(&[
        (5_000, r#""peer_stopped","peer":"n2""#),
        (5_000, &down("n2")),
        (9_000, &up("n2")),
        (21_000, &down("n2")),
    ]);
    let expected = [
        (1, Trouble::Stop, 5_000, 9_000),
        (1, Trouble::Silent, 20_000, 30_000),
    ];
    assert_eq!(marks(&since(2, vec![n1, missing("n2")])), expected);
}

#[test]
fn page_knows_where_the_incident_is() {
    let page = |later: &[(u64, &str)]| draw_html(&since(2, vec![leader(later)]));
    assert!(page(&[(13_000, r#""paused","ms":3000"#)]).contains("<figure data-incident="));
    assert!(page(&[]).contains("<figure>"));
}

#[test]
fn reign_ends_with_a_crash_that_only_the_leader_recorded() {
    let n1 = leader(&[
        (5_000, r#""committed","index":2"#),
        (16_000, STARTED),
        (16_100, r#""leader","term":2,"leader":"n2""#),
    ]);
    assert_eq!(since(0, vec![n1]).course().reigns[0].to_us, 5_000_000);
}

#[test]
fn survivor_is_not_cut_off_from_nodes_whose_records_end() {
    let n2 = follower("n2", &[(11_000, &down("n1"))]);
    let window = Window::since(0, 30_000_000).with("n1", Presence::NotAsked);
    let story = Story::merge(vec![leader(&[]), n2]).within(&window);
    assert_eq!(marks(&story), []);
}
