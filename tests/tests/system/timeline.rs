//! Measures the page of a timeline in headless Chromium: where bands, arrows and labels are.

use std::fs;

use kvd_timeline::{Event, NodeRecords, Record, Story, draw_html};
use serde::Deserialize;
use serde_json::{Value, json};
use test_tier::{need_programs, skip};

use crate::tab::Tab;

const MEASURING: &str = include_str!("timeline.js");
/// The factor by which that script zooms.
const ZOOM: f64 = 8.0;

/// A name that becomes an element if it is not treated as text.
const HOSTILE: &str = "</text><img src=x onerror=\"document.title='broken'\"> and a long tail";
const NAMES: [&str; 5] = ["n1", "n2", "n3", HOSTILE, "n5"];

/// When n1 was last heard, and when the others voted for n3 and it led. In milliseconds.
const DEATH: u64 = 3_600_000;
const VOTES: [(usize, u64); 3] = [(1, DEATH + 498), (3, DEATH + 499), (4, DEATH + 499)];
const ELECTED: u64 = DEATH + 500;

#[derive(Debug, Deserialize)]
struct Found {
    plain: Layout,
    zoomed: Layout,
    /// The events that the filter leaves.
    listed: Vec<String>,
    /// The rest is measured after a click on the first of them.
    details: String,
    cursor: Area,
    chosen_votes: Vec<[Point; 2]>,
    images: usize,
}

#[derive(Debug, Deserialize)]
struct Layout {
    names: Vec<Area>,
    reigns: Vec<Area>,
    outages: Vec<Area>,
    marks: Vec<Area>,
    steps: Vec<Area>,
    folds: Vec<Area>,
    labels: Vec<Area>,
    texts: Vec<Area>,
    picture: Area,
    /// Tail and tip of each arrow.
    votes: Vec<[Point; 2]>,
}

#[derive(Debug, Deserialize)]
struct Area {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
    text: String,
}

#[derive(Debug, Deserialize)]
struct Point {
    x: f64,
    y: f64,
}

impl Area {
    fn middle(&self) -> f64 {
        (self.left + self.right) / 2.0
    }

    fn height(&self) -> f64 {
        self.bottom - self.top
    }

    /// The boxes of texts are a little larger than their letters.
    fn overlaps(&self, other: &Area) -> bool {
        let across = self.right.min(other.right) - self.left.max(other.left);
        let down = self.bottom.min(other.bottom) - self.top.max(other.top);
        across > 2.0 && down > 2.0
    }
}

impl Layout {
    /// The scale as a reader finds it: by a step of the axis, and its length in the legend.
    fn pixels_per_ms(&self) -> f64 {
        let mut texts = self.texts.iter();
        let step = texts.find_map(|it| it.text.strip_suffix(" ms a step"));
        let ms: f64 = step.expect("a legend").parse().expect("a number");
        self.steps.iter().map(Area::height).fold(0.0, f64::max) / ms
    }
}

fn role(from: &str, to: &str, term: u64, why: &str) -> Value {
    json!({ "event": "role", "from": from, "to": to, "term": term, "why": why })
}

/// Events with node and time: n1 leads for an hour and dies, and n3 is elected 500 ms later.
fn crash() -> Vec<(usize, u64, Value)> {
    let follows = |leader: &str, term| json!({ "event": "leader", "term": term, "leader": leader });
    let commit = |index: u64| json!({ "event": "committed", "index": index });
    let mut events = vec![(0, 0, role("candidate", "leader", 1, "election_won"))];
    events.push((0, DEATH, commit(7)));
    for node in 1..5 {
        events.push((node, 0, follows("n1", 1)));
        events.push((node, DEATH, commit(7)));
        events.push((node, ELECTED + 1, follows("n3", 2)));
        let lost = json!({ "event": "link_down", "peer": "n1" });
        events.push((node, DEATH + 2_000, lost));
    }
    for (voter, ms) in VOTES {
        let vote = json!({ "event": "vote_granted", "term": 2, "to": "n3" });
        events.push((voter, ms, vote));
    }
    let timeout = role("follower", "pre_candidate", 1, "election_timeout");
    let unheard = json!({ "event": "leader_unheard", "term": 1, "leader": "n1", "ms": 497 });
    events.extend([
        (2, DEATH + 497, unheard),
        (2, DEATH + 497, timeout),
        (2, DEATH + 497, json!({ "event": "votes_asked", "term": 2 })),
        (2, ELECTED, role("candidate", "leader", 2, "election_won")),
        (2, ELECTED + 1, commit(8)),
    ]);
    events.sort_by_key(|(_, ms, _)| *ms);
    events
}

fn story_of(events: &[(usize, u64, Value)]) -> Story {
    let mut nodes = NAMES.map(|name| NodeRecords::parse(name, b""));
    for (node, ms, event) in events {
        let node = &mut nodes[*node];
        node.records.push(Record {
            n: node.records.len() as u64,
            t: 1_797_000_000_000_000 + ms * 1_000,
            node: node.node.clone(),
            boot: 1,
            event: Event::deserialize(event).expect("an event"),
        });
    }
    Story::merge(nodes.into())
}

/// Opens the page of a story with the filter "vote for".
fn measure(story: &Story) -> Found {
    let dir = tempfile::tempdir().expect("a directory for a test");
    let file = dir.path().join("timeline.html");
    let page = format!("{}<script>{MEASURING}</script>", draw_html(story));
    fs::write(&file, page).expect("our directory");
    let mut tab = Tab::open(&format!("file://{}#vote%20for", file.display()), 800);
    assert_eq!(tab.value("document.title"), "kvd timeline");
    serde_json::from_value(tab.value("window.measured")).expect("the measurements")
}

#[track_caller]
fn assert_near(what: &str, found: f64, expected: f64) {
    let is_near = (found - expected).abs() < 1.0;
    assert!(is_near, "{what} is {found} px instead of {expected} px");
}

fn check_bands(layout: &Layout) {
    let ([old, new], [outage], [mark]) =
        (&layout.reigns[..], &layout.outages[..], &layout.marks[..])
    else {
        panic!("expected two reigns, an outage and a mark: {layout:#?}");
    };
    let lanes = &layout.names;
    assert_near("the lane of the old reign", old.middle(), lanes[0].middle());
    assert_near("the lane of the new reign", new.middle(), lanes[2].middle());
    assert_near("the lane of the mark", mark.middle(), lanes[0].middle());
    assert_near("the end of the old reign", old.bottom, outage.top);
    assert_near("the beginning of the mark", mark.top, outage.top);
    assert_near("the beginning of the new reign", new.top, outage.bottom);
    let length = (ELECTED - DEATH) as f64 * layout.pixels_per_ms();
    assert_near("the red stretch", outage.height(), length);
    assert!(outage.left < old.left && lanes[4].right < outage.right);
    let hour = &layout.folds[0];
    assert!(
        old.top < hour.top && hour.bottom < old.bottom,
        "{layout:#?}"
    );
}

fn check_arrows(layout: &Layout) {
    assert_eq!(layout.votes.len(), VOTES.len());
    for ([tail, tip], (voter, ms)) in layout.votes.iter().zip(VOTES) {
        assert_near("the tail of a vote", tail.x, layout.names[voter].middle());
        assert_near("the tip of a vote", tip.x, layout.names[2].middle());
        let y = layout.outages[0].top + (ms - DEATH) as f64 * layout.pixels_per_ms();
        assert_near("the time of its tail", tail.y, y);
        assert_near("the time of its tip", tip.y, y);
    }
}

fn check_texts(layout: &Layout) {
    let picture = &layout.picture;
    for (place, text) in layout.texts.iter().enumerate() {
        let is_inside = picture.left <= text.left && text.right <= picture.right;
        assert!(is_inside && text.bottom <= picture.bottom, "{text:?}");
        let covered = layout.texts[..place].iter().find(|it| it.overlaps(text));
        assert!(covered.is_none(), "{text:?} covers {covered:?}");
    }
    let mut labels = layout.labels.iter();
    let length = labels.find(|it| it.text == "no leader for 500 ms");
    let (length, outage) = (length.expect("a label"), &layout.outages[0]);
    assert!(outage.top < length.top && length.bottom < outage.bottom);
}

#[test]
fn bands_and_arrows_are_at_their_lanes_and_times_also_after_zooming() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let found = measure(&story_of(&crash()));
    for layout in [&found.plain, &found.zoomed] {
        check_bands(layout);
        check_arrows(layout);
        check_texts(layout);
    }
    let (plain, zoomed) = (&found.plain, &found.zoomed);
    let stretched = plain.outages[0].height() * ZOOM;
    assert!(plain.outages[0].height() > 80.0, "{plain:#?}");
    assert_near("the zoomed outage", zoomed.outages[0].height(), stretched);
    assert_near("a fold", zoomed.folds[0].height(), plain.folds[0].height());

    assert_eq!(found.images, 0);
    assert_eq!(found.listed, ["vote for n3, term 2"; 3]);
    assert!(found.details.contains("\"vote_granted\""), "{found:?}");
    let (cursor, [tail, _]) = (&found.cursor, &found.chosen_votes[0]);
    assert_near("the lane of the cursor", cursor.middle(), tail.x);
    assert_near("its time", (cursor.top + cursor.bottom) / 2.0, tail.y);
}
