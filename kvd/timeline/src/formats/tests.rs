//! Requirements for all diagrams. `tests/tests/system/timeline.rs` measures the picture in a
//! browser.

use super::*;
use crate::sample::{node, role};
use crate::{Event, NodeRecords, Presence, Record, Story, Window, draw_text};

/// A name that would inject markup into every format if it were not escaped.
const HOSTILE: &str = "</text><script>alert(1)</script>; end #quot;&%%{\u{1b}[2J\n\"'\u{ffff}";

const SECOND: u64 = 1_000_000;

fn hostile() -> Story {
    let name = serde_json::to_string(HOSTILE).unwrap();
    let elected = role("candidate", "leader", 2, "election_won");
    let vote = format!(r#""vote_granted","term":2,"to":{name}"#);
    let note = format!(r#""note","text":{name}"#);
    let mut hostile = node("n1", &[(2, r#""votes_asked","term":2"#), (5, &elected)]);
    hostile.node = HOSTILE.to_owned();
    hostile.gaps.push(HOSTILE.to_owned());
    Story::merge(vec![hostile, node("n2", &[(3, &vote), (9, &note)])])
}

/// n1 leads, and dies after a minute; n2 is elected half a second later. Further nodes vote too.
fn crash(names: &[&str]) -> Story {
    let elected = |term| role("candidate", "leader", term, "election_won");
    let follows = |leader: &str, term| format!(r#""leader","term":{term},"leader":"{leader}""#);
    let commit = r#""committed","index":9"#;
    let death = 60 * SECOND;
    let unheard = r#""leader_unheard","term":1,"leader":"n1","ms":497"#.replace("n1", names[0]);
    let timeout = role("follower", "pre_candidate", 1, "election_timeout");
    let vote = format!(r#""vote_granted","term":2,"to":"{}""#, names[1]);
    let (old, new) = (follows(names[0], 1), follows(names[1], 2));
    let candidate = [
        (0, &old[..]),
        (death, commit),
        (death + 497_000, &unheard),
        (death + 497_000, &timeout),
        (death + 498_000, r#""votes_asked","term":2"#),
        (death + 500_000, &elected(2)),
    ];
    let voter = [
        (0, &old[..]),
        (death + 499_000, &vote),
        (death + 501_000, &new),
    ];
    let mut nodes = vec![
        node(names[0], &[(0, &elected(1)), (death, commit)]),
        node(names[1], &candidate),
    ];
    nodes.extend(names[2..].iter().map(|name| node(name, &voter)));
    let window = Window::since(0, 70 * SECOND as i64).with(names[0], Presence::Ended);
    Story::merge(nodes).within(&window)
}

/// A story like the simulator's: messages, and a note in the lane `cluster` after every thousand.
fn simulated(count: u64) -> Story {
    let record = |n: u64| {
        let (node, event) = match n % 1_000 {
            0 => (
                "cluster".into(),
                Event::Note {
                    text: format!("fault {n}"),
                },
            ),
            _ => {
                let (to, text) = (format!("n{}", (n + 1) % 3), format!("message {n}"));
                (format!("n{}", n % 3), Event::Sent { to, text })
            }
        };
        Record {
            n,
            t: n * 700,
            node,
            boot: 0,
            event,
        }
    };
    Story::in_order((0..count).map(record).collect())
}

#[test]
fn names_cannot_break_a_page_or_a_picture() {
    for drawn in [draw_html(&hostile()), draw_svg(&hostile())] {
        assert!(drawn.contains("&lt;/text&gt;&lt;script&gt;alert(1)"));
        assert!(!drawn.contains("<script>alert") && !drawn.contains("&%"));
        assert!(!drawn.contains(['\u{1b}', '\u{ffff}']));
        let count = |text: &str| drawn.matches(text).count();
        assert_eq!(count("<script>"), count("</html>"));
        assert_eq!(count("<text "), count("</text>"));
    }
}

#[test]
fn names_cannot_break_the_terminal() {
    let drawn = draw_text(&hostile(), true);
    assert!(drawn.contains("\\u{1b}[2J\\n"), "{drawn}");
    assert!(!drawn.contains('\u{1b}'), "{drawn}");
}

#[test]
fn names_cannot_add_statements_to_a_mermaid_diagram() {
    let drawn = draw_mermaid(&hostile());
    assert!(drawn.contains("L1->>L0: vote for #lt;/text#gt;"), "{drawn}");
    assert!(drawn.lines().skip(1).all(|line| line.starts_with("    ")));
    let entities = ["#35;", "#37;", "#59;", "#lt;", "#gt;"];
    let unescaped = entities
        .iter()
        .fold(drawn.clone(), |text, it| text.replace(it, ""));
    assert!(!unescaped.contains([';', '#', '<', '%']), "{drawn}");
}

#[test]
fn page_holds_the_picture_and_needs_nothing_from_elsewhere() {
    let story = crash(&["n1", "n2", "n3"]);
    let page = draw_html(&story);
    assert!(page.contains(&draw_svg(&story)));
    let page = page.replace("http://www.w3.org/2000/svg", "");
    let page = page.replace("url(#", "").replace("href=\"#", "");
    for outside in ["http:", "https:", "src=", "href=", "@import", "url("] {
        assert!(!page.contains(outside), "{outside}");
    }
}

#[test]
fn text_shows_who_leads_a_death_and_the_time_without_a_leader() {
    let story = crash(&["n1", "n2", "n3"]);
    let drawn = draw_text(&story, true);
    let expected = "\
time           n1  n2  n3
00:00:00.000   *   |   |   n1: leader, term 1: elected
00:00:00.000   L   #   |   n2: follows n1, term 1
00:00:00.000   L   |   #   n3: follows n1, term 1
               L   |   |   ... 1 min ...
00:01:00.000 ! #   |   |   n1: commit 9
00:01:00.000 ! :   #   |   n2: commit 9
00:01:00.000 ! X   |   |   n1: CRASHED
00:01:00.000 ! :   |   |   NO LEADER for 500 ms
00:01:00.497 ! :   #   |   n2: has not heard n1 for 497 ms
00:01:00.497 ! :   #   |   n2: election timeout, term 1
00:01:00.498 ! :   #   |   n2: asks for votes, term 2
00:01:00.499 ! :   |<--#   n3: vote for n2, term 2
00:01:00.500   :   *   |   n2: leader, term 2: elected
00:01:00.501   :   L   #   n3: follows n2, term 2
               :   L   |   ... 9.4 s ...
";
    assert!(drawn.contains(expected), "{drawn}");
    assert!(drawn.is_ascii() && !draw_text(&story, false).is_ascii());
}

/// Older releases do not record for how long they have not heard the leader.
#[test]
fn outage_that_was_not_measured_is_not_drawn_as_exact() {
    let story = crash(&["n1", "n2", "n3"]);
    let story = story.filtered(|it| !matches!(it.record.event, Event::LeaderUnheard { .. }));
    let picture = draw_svg(&story);
    assert!(picture.contains(">no leader for at "), "{picture}");
}

#[test]
fn text_fits_eighty_columns() {
    let long = ["a", "b", "c"].map(|letter| letter.repeat(50));
    let nine = ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8", "n9"];
    for names in [&nine[..3], &nine, &long.each_ref().map(String::as_str)] {
        let drawn = draw_text(&crash(names), false);
        let widest = drawn.lines().map(|line| line.chars().count()).max();
        assert!(widest <= Some(80), "{drawn}");
    }
}

#[test]
fn node_without_records_does_not_look_idle() {
    let nodes = vec![node("n1", &[]), NodeRecords::missing("n2", "it hangs")];
    let story = Story::merge(nodes);
    let mermaid = draw_mermaid(&story);
    assert!(mermaid.contains("as n1\n") && mermaid.contains("as n2 (no records)\n"));
    assert_eq!(draw_svg(&story).matches(">no records<").count(), 1);
    for drawn in [mermaid, draw_svg(&story), draw_text(&story, true)] {
        assert!(drawn.contains("no records of n2: it hangs"), "{drawn}");
    }
}

#[test]
fn mermaid_diagram_stays_below_its_limit_and_says_what_is_missing() {
    let drawn = draw_mermaid(&simulated(20_000));
    assert!((45_000..50_000).contains(&drawn.len()), "{}", drawn.len());
    assert!(drawn.contains(" of 20000 rows are left out"));
    assert!(drawn.ends_with("message 19999\n"));

    let mut events = vec![(0, r#""note","text":"the oldest""#)];
    events.extend((1..3_000).map(|us| (us, r#""committed","index":9"#)));
    let drawn = draw_mermaid(&Story::merge(vec![node("n1", &events)]));
    assert!(drawn.len() < 50_000 && drawn.contains("the oldest"));
    assert!(!draw_mermaid(&simulated(500)).contains("left out"));
}

#[test]
fn every_message_of_a_long_simulation_has_its_arrow() {
    let drawn = draw_svg(&simulated(20_000));
    // One is in the legend.
    assert_eq!(drawn.matches("<path class=\"message\"").count(), 19_980 + 1);
    assert!(drawn.contains(">fault 19000<"));
}

#[test]
fn quiet_hour_is_one_fold_in_one_band() {
    let hour = Window::since(0, 3_600 * SECOND as i64).with("n1", Presence::Leads(5));
    let drawn = draw_svg(&Story::merge(vec![node("n1", &[])]).within(&hour));
    assert_eq!(drawn.matches("class=\"fold\"").count(), 1);
    assert_eq!(drawn.matches("class=\"span reign\"").count(), 1);
    assert!(
        drawn.contains(">term 5<") && drawn.contains(">59 min 5"),
        "{drawn}"
    );
    assert!(!drawn.contains("class=\"span outage\""));
}

#[test]
fn empty_stories_and_absurd_clocks_are_drawn() {
    let note = r#""note","text":"x""#;
    for story in [
        Story::default(),
        Story::merge(vec![node("n1", &[])]),
        Story::merge(vec![node("n1", &[(7, note)])]),
        Story::merge(vec![node("n1", &[(u64::MAX, note), (0, note)])]),
        Story::merge(vec![node("n1", &[(0, note), (u64::MAX, note)])]),
    ] {
        let picture = draw_svg(&story);
        assert!(
            picture.len() < 20_000 && !picture.contains("NaN"),
            "{picture}"
        );
        assert!(draw_html(&story).ends_with("</html>\n"));
        assert!(draw_mermaid(&story).starts_with("sequenceDiagram\n"));
        assert!(draw_text(&story, true).contains("\ntime"));
    }
}
