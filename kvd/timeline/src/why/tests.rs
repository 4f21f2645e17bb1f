//! Explanations of hand-written records. The simulator checks the explanations for running nodes.

use super::Cause::{self, Command, Crash, Cut, Diverged, Drain, FullDisk, Pause, SlowDisk, Stop};
use crate::sample::{node, role};
use crate::{NodeRecords, Presence, Story, Trouble, Window};

/// Events with their times in milliseconds.
type Events = Vec<(u64, String)>;

const STARTED: &str = r#""started","version":"0.1.0","last":9"#;
const TRANSFER: &str = r#""transfer_started","to":"n2""#;
const SLOW_DISK: &str = r#""slow_disk","ms":310"#;
const ISOLATED: &str = r#""majority_unheard","peers":["n2","n3"],"ms":150"#;

fn events(list: &[(u64, &str)]) -> Events {
    list.iter()
        .map(|(ms, it)| (*ms, (*it).to_owned()))
        .collect()
}

fn records(name: &str, parts: &[Events]) -> NodeRecords {
    let mut all: Vec<(u64, &str)> = (parts.iter().flatten())
        .map(|(ms, it)| (ms * 1_000, &it[..]))
        .collect();
    all.sort_by_key(|(us, _)| *us);
    node(name, &all)
}

/// n1 is elected at second 1, and then records this.
fn n1(later: &[(u64, &str)]) -> NodeRecords {
    let elected = role("candidate", "leader", 1, "election_won");
    let first = events(&[(990, r#""votes_asked","term":1"#), (1_000, &elected)]);
    records("n1", &[first, events(later)])
}

fn follows() -> Events {
    events(&[(1_001, r#""leader","term":1,"leader":"n1""#)])
}

/// n2 is elected at second 10, after these events.
fn n2(before: Events) -> NodeRecords {
    let elected = events(&[(10_000, &role("candidate", "leader", 2, "election_won"))]);
    records("n2", &[follows(), before, elected])
}

/// The election timeout of a node of an older release.
fn timeout() -> Events {
    let timeout = role("follower", "pre_candidate", 1, "election_timeout");
    events(&[
        (9_980, &timeout),
        (
            9_990,
            &role("pre_candidate", "candidate", 2, "pre_vote_won"),
        ),
    ])
}

fn measured_timeout() -> Events {
    let unheard = r#""leader_unheard","term":1,"leader":"n1","ms":520"#;
    [events(&[(9_980, unheard)]), timeout()].concat()
}

fn takeover() -> Events {
    events(&[(9_990, &role("follower", "candidate", 2, "transfer"))])
}

fn story(nodes: Vec<NodeRecords>, silent: &[&str]) -> Story {
    let mut window = Window::since(0, 30_000_000);
    for node in &nodes {
        let is_silent = silent.contains(&&node.node[..]);
        window = window.with(
            &node.node,
            if is_silent {
                Presence::Silent
            } else {
                Presence::Runs
            },
        );
    }
    Story::merge(nodes).within(&window)
}

#[track_caller]
fn check(old: NodeRecords, before: Events, causes: &[Cause], text: &str) {
    let silent: &[&str] = if old.records.is_empty() { &["n1"] } else { &[] };
    let story = story(vec![old, n2(before), records("n3", &[follows()])], silent);
    let change = story.changes().pop().unwrap();
    assert_eq!(
        change.explanation.text,
        format!("n2 was elected for term 2 at 00:00:10: {text}")
    );
    assert_eq!(change.causes, causes);
    let evidence = change.explanation.evidence.iter();
    assert!(evidence.map(|it| story.entries[*it].at_us).is_sorted());
    assert_eq!(story.headline(), change.explanation.text);
    assert_eq!(story.clone().condensed().course(), story.course());
}

#[test]
fn earlier_events_of_a_reign_are_no_cause() {
    let aborted = r#""transfer_aborted","to":"n2""#;
    for earlier in [
        &[(3_000, TRANSFER), (3_300, aborted)][..],
        &[(3_000, SLOW_DISK)],
        &[(3_000, r#""paused","ms":900"#)],
        &[(3_000, ISOLATED), (3_050, r#""majority_heard""#)],
    ] {
        let old = n1(&[earlier, &[(20_000, STARTED)]].concat());
        check(
            old,
            measured_timeout(),
            &[Crash],
            "n1 crashed; no leader for 540 ms",
        );
    }
}

#[test]
fn hand_overs_have_their_motive() {
    let deposed = role("leader", "follower", 2, "higher_term");
    let cases: [((u64, &str), &[Cause], &str); 6] = [
        (
            (3_000, SLOW_DISK),
            &[Command],
            "leadership was transferred from n1 by command",
        ),
        (
            (9_985, SLOW_DISK),
            &[SlowDisk],
            "the disk of n1 was too slow (a sync hung for 310 ms)",
        ),
        (
            (9_985, r#""stopping""#),
            &[Stop],
            "n1 was told to stop, and handed over",
        ),
        (
            (9_985, r#""unfit","why":"drained""#),
            &[Drain],
            "n1 was drained",
        ),
        (
            (9_985, r#""unfit","why":"full_disk""#),
            &[FullDisk],
            "the disk of n1 was full",
        ),
        (
            (9_985, r#""note","text":"is not fit to lead, n2 should""#),
            &[Drain, FullDisk, Diverged],
            "n1 was drained, its disk was full or its state had diverged",
        ),
    ];
    for (before, causes, text) in cases {
        let old = n1(&[before, (9_985, TRANSFER), (9_992, &deposed)]);
        check(
            old,
            takeover(),
            causes,
            &format!("{text}; no leader for 10 ms"),
        );
    }
}

#[test]
fn pause_and_cut_are_told_apart_unless_the_nodes_are_old() {
    let deposed = role("leader", "follower", 2, "higher_term");
    let paused = n1(&[(12_000, r#""paused","ms":2540"#), (12_001, &deposed)]);
    let text = "n1 was paused or got no processor time for 2.5 s; no leader for 540 ms";
    check(paused, measured_timeout(), &[Pause], text);
    let cut = n1(&[(9_610, ISOLATED), (12_000, &deposed)]);
    let text = "n1 was cut off from n2; no leader for 540 ms";
    check(cut, measured_timeout(), &[Cut], text);
    let text = "n1 lost contact with the majority (nodes were paused, cut off or down); no leader for at least 20 ms after an election timeout";
    check(
        n1(&[(12_000, &deposed)]),
        timeout(),
        &[Pause, Cut, Cause::MajorityDown],
        text,
    );
}

#[test]
fn follower_that_is_cut_off_with_the_leader_is_marked_from_the_same_time() {
    let link = |way: &str, peer: &str| format!(r#""link_{way}","peer":"{peer}""#);
    let (down, up) = (
        ["n1", "n2"].map(|it| link("down", it)),
        ["n1", "n2"].map(|it| link("up", it)),
    );
    let links = events(&[
        (11_200, &down[0]),
        (11_200, &down[1]),
        (14_000, &up[0]),
        (14_000, &up[1]),
    ]);
    let nodes = vec![
        n1(&[(9_610, ISOLATED)]),
        n2(measured_timeout()),
        records("n3", &[follows(), links]),
    ];
    let marks = story(nodes, &[]).course().marks;
    let cuts: Vec<_> = marks
        .iter()
        .map(|it| (it.lane, it.trouble, it.from_us))
        .collect();
    assert_eq!(cuts, [0, 2].map(|lane| (lane, Trouble::Cut, 9_460_000)));
}

#[test]
fn missing_records_give_alternatives_or_no_cause() {
    let missing = || NodeRecords::missing("n1", "no answer");
    let text = "n1 fell silent (it crashed, hangs or is cut off); no leader for 540 ms";
    check(missing(), measured_timeout(), &[Crash, Pause, Cut], text);
    let text =
        "n1 handed over; only its own records say why, and they are missing; no leader for 10 ms";
    check(missing(), takeover(), &[], text);
}

#[test]
fn present_names_the_nodes_that_a_majority_lacks() {
    let old = n1(&[
        (5_150, ISOLATED),
        (5_400, &role("leader", "follower", 1, "quorum_lost")),
    ]);
    let missing = |name| NodeRecords::missing(name, "no answer");
    let story = story(vec![old, missing("n2"), missing("n3")], &["n2", "n3"]);
    let text = story.present().text;
    assert!(
        text.starts_with("no leader since 00:00:05: n2 and n3 do not answer"),
        "{text}"
    );
    assert_eq!(
        story.why_slow().unwrap().text,
        format!("{text}; see why leader")
    );
    let course = story.course();
    let outage = course.outages[0];
    assert_eq!(
        (outage.from_us, outage.to_us, outage.is_over),
        (5_000_000, 30_000_000, false)
    );
    let marks: Vec<_> = course
        .marks
        .iter()
        .map(|it| (it.lane, it.trouble, it.from_us))
        .collect();
    assert_eq!(
        marks,
        [
            (1, Trouble::Silent, 5_000_000),
            (2, Trouble::Silent, 5_000_000)
        ]
    );
}

#[test]
fn quiet_hour_has_its_reign() {
    let alive = r#""alive","term":5,"leader":"n1","ms":3000000"#;
    let nodes = ["n1", "n2"].map(|name| records(name, &[events(&[(3_700_000, alive)])]));
    let story = Story::merge(nodes.into()).within(&Window::since(3_600_000_000, 7_200_000_000));
    assert_eq!(story.present().text, "n1 leads term 5 since 00:11:40");
    assert_eq!(
        story.headline(),
        "nothing happened: n1 led term 5 the whole time (1 h)"
    );
    assert_eq!((story.shown().count(), story.changes().len()), (0, 0));
    let reign = story.course().reigns[0];
    assert_eq!((reign.from_us, reign.to_us), (3_600_000_000, 7_200_000_000));
}

#[test]
fn single_node_is_elected_again_after_its_crash() {
    let again = role("candidate", "leader", 2, "election_won");
    let alive = r#""alive","term":1,"leader":"n1","ms":4000"#;
    let story = story(
        vec![n1(&[(5_000, alive), (9_000, STARTED), (9_400, &again)])],
        &[],
    );
    let text = "n1 was elected for term 2 at 00:00:09: n1 crashed; no leader for at most 4.4 s";
    assert_eq!(story.why_leader()[0].text, text);
    assert_eq!(
        story.why_leader()[1].text,
        "n1 was elected for term 1 at 00:00:01: the cluster is new"
    );
}

/// n1 learns of the only commit when it is back, ten seconds after n2.
#[test]
fn late_commit_of_a_node_that_returns_is_no_wrong_clock() {
    let commit = r#""committed","index":4"#;
    let old = n1(&[(20_000, STARTED), (20_100, commit)]);
    let story = Story::merge(vec![
        old,
        n2([timeout(), events(&[(10_005, commit)])].concat()),
    ]);
    assert_eq!(story.notes, [""; 0]);
}

fn writes(queue: u64, log: u64, quorum: u64) -> String {
    equal_writes(1, [queue, log, quorum])
}

/// The record of `count` writes, each with these milliseconds in its first three stages.
fn equal_writes(count: u64, stages_ms: [u64; 3]) -> String {
    let [slowest, sum] = [1, count].map(|times| {
        let [queue, log, quorum] = stages_ms.map(|ms| times * ms * 1_000);
        format!(r#"{{"queue":{queue},"log":{log},"quorum":{quorum},"apply":1}}"#)
    });
    format!(r#""writes","count":{count},"slowest":{slowest},"sum":{sum}"#)
}

#[test]
fn causes_of_slow_writes() {
    for (writes, slow_disk, cause) in [
        (
            writes(1, 300, 2),
            "n1",
            "the disk of n1 was slow. In 1 second with",
        ),
        (
            equal_writes(5_000, [1, 300, 2]),
            "",
            "there are more writes than the cluster can take",
        ),
        (
            equal_writes(12, [1, 300, 2]),
            "",
            "the log of n1 took long, although writes were few",
        ),
        (
            equal_writes(12, [300, 1, 1]),
            "",
            "writes waited on n1, although they were few",
        ),
        (
            equal_writes(5_000, [300, 1, 1]),
            "n2",
            "there are too many requests: new writes wait on n1",
        ),
        (
            writes(1, 1, 300),
            "n2",
            "the disk of n2 was slow, and a majority needed it",
        ),
        (writes(1, 1, 300), "", "the followers answer late"),
        (writes(1, 1, 1), "n1", "writes were not slow"),
    ] {
        let sync =
            |name| events(&[(2_000, r#""slow_sync","ms":300"#)][..usize::from(name == slow_disk)]);
        let leader = records("n1", &[events(&[(2_000, &writes)]), sync("n1")]);
        let story = Story::merge(vec![leader, records("n2", &[sync("n2")])]);
        let told = story.why_slow().unwrap().text;
        assert!(told.starts_with(cause), "{told}");
        assert_eq!(story.condensed().why_slow().unwrap().text, told);
    }
    assert_eq!(Story::merge(vec![node("n1", &[])]).why_slow(), None);
}

#[test]
fn paused_follower_is_no_slow_network() {
    let leader = records("n1", &[events(&[(2_000, &writes(1, 1, 300))])]);
    let follower = records("n2", &[events(&[(1_900, r#""paused","ms":310"#)])]);
    let told = Story::merge(vec![leader, follower]).why_slow().unwrap();
    let cause = "n2 was paused or got no processor time, and a majority had to wait";
    assert!(told.text.starts_with(cause), "{}", told.text);
    assert_eq!(told.evidence, [0, 1]);
}

/// Writes wait in the socket of a paused node, where their time is not measured.
#[test]
fn paused_leader_is_named_although_its_writes_seem_fast() {
    let leader = n1(&[(7_000, r#""paused","ms":2000"#), (7_500, &writes(1, 1, 1))]);
    let told = story(vec![leader], &[]).why_slow().unwrap().text;
    let cause = "the leader n1 was paused or got no processor time for 2.0 s at 00:00:05";
    assert_eq!(told, cause);
}

#[test]
fn writes_that_waited_for_a_failed_hand_over_are_no_load() {
    let leader = n1(&[
        (5_000, TRANSFER),
        (5_300, r#""transfer_aborted","to":"n2""#),
        (5_500, &equal_writes(5_000, [280, 1, 1])),
    ]);
    let told = story(vec![leader], &[]).why_slow().unwrap().text;
    let cause = "n1 took no writes for 300 ms at 00:00:05: it handed over to n2, \
                 which did not take over";
    assert_eq!(told, cause);
}

#[test]
fn writes_that_waited_for_a_leader_are_no_load() {
    let waited = [measured_timeout(), events(&[(10_500, &writes(480, 1, 1))])].concat();
    let story = story(vec![n1(&[(20_000, STARTED)]), n2(waited)], &[]);
    let text = "no leader for 540 ms at 00:00:09: n1 crashed; see why leader";
    assert_eq!(story.why_slow().unwrap().text, text);
}

/// Older releases do not record when they last heard the leader, so most of the outage is unseen.
#[test]
fn failover_of_older_nodes_is_no_load_either() {
    let waited = [timeout(), events(&[(10_500, &writes(480, 1, 1))])].concat();
    let story = story(vec![n1(&[(20_000, STARTED)]), n2(waited)], &[]);
    let text = "no leader for at least 20 ms after an election timeout at 00:00:09: n1 crashed; see why leader";
    assert_eq!(story.why_slow().unwrap().text, text);
}

#[test]
fn records_that_begin_late_make_no_long_outage_and_no_long_stop() {
    let (stops, linked) = (r#""peer_stopped","peer":"n1""#, r#""link_up","peer":"n1""#);
    let seen = events(&[
        (5_000, stops),
        (5_100, r#""leader","term":2,"leader":"n2""#),
        (5_100, r#""vote_granted","term":2,"to":"n2""#),
        (7_000, linked),
        (18_000, stops),
    ]);
    let n1 = records("n1", &[events(&[(20_000, STARTED)])]);
    let n3 = records("n3", &[follows(), seen]);
    let course = story(vec![n1, records("n2", &[]), n3], &[]).course();
    assert_eq!(course.outages, []);
    let marks = course.marks.iter().map(|it| (it.from_us, it.to_us));
    assert_eq!(marks.collect::<Vec<_>>(), [(18_000_000, 20_000_000)]);
}
