//! Turns the reports and the records of the members into what the live page shows.

use kvd_api::health::{Contact, Health, Survey, assess, grouped};
use kvd_api::protocol::MemberAddress;
use kvd_api::status::NodeRole;
use kvd_timeline::{Accuracy, Course, Entry, Event, NodeRecords, Presence, Story, Trouble, Window};
use serde_json::{Value, json};

use super::events::latest_events;
use super::links::{LostLink, lost_links};
use super::missing::{Missing, unknown_writes};
use super::present::Sight;
use super::stretch::Stretch;
use crate::node::http::cluster::node_json;
use crate::node::observe::recent::{Gathered, WINDOW_US};

/// The most changes of the leader that are explained.
const CHANGES_MAX: usize = 20;

/// The cluster, as one node sees it at one moment.
pub(super) struct View {
    pub(super) cluster: String,
    pub(super) node: String,
    pub(super) survey: Survey,
    pub(super) members: Vec<(MemberAddress, Gathered)>,
    pub(super) now_us: i64,
}

impl View {
    pub(super) fn into_json(mut self) -> Value {
        self.members
            .sort_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        let health = assess(&self.survey);
        let nodes = self.members.iter().map(|(it, _)| self.node(it, &health));
        let nodes: Vec<Value> = nodes.collect();
        let (story, missing) = self.take_story();
        let course = story.course();
        let sight = Sight {
            node: &self.node,
            survey: &self.survey,
            health: &health,
        };
        let unseen = sight.unseen(&course);
        let unknown = unknown_writes(&story, &course, &missing, unseen);
        let links = lost_links(&story, &course, &missing);
        let lost_now = links.iter().filter(|it| it.stretch.to_us == course.to_us);
        let correction = sight.correction(&story, &lost_now.collect::<Vec<_>>());
        let marks = [
            unrecorded(&story, &course, &missing),
            link_marks(&links),
            marks(&story, &course, &missing),
        ];
        json!({
            "version": env!("KVD_VERSION"),
            "name": self.cluster,
            "node": self.node,
            "health": health,
            "nodes": nodes,
            "warnings": grouped(&self.survey.notes),
            "now_us": course.to_us,
            "from_us": course.from_us,
            "known_from_us": story.entries.iter().map(|entry| entry.at_us).min(),
            "reigns": reigns(&story, &course),
            "outages": outages(&course, unseen.is_some()),
            "marks": marks.concat(),
            "writes": story.shown().filter_map(|(_, it)| writes(it)).collect::<Vec<_>>(),
            "unknown_writes": unknown.iter().map(|(node, it)| of_node(node, *it)).collect::<Value>(),
            "headline": correction.clone().unwrap_or_else(|| story.headline()),
            "present": correction.unwrap_or_else(|| story.present().text),
            "why": why(&story, unseen.is_some(), !unknown.is_empty()),
            "notes": story.notes,
            "events": latest_events(&story),
        })
    }

    /// Merges the records of the members, and says for each lane which ones are missing.
    fn take_story(&mut self) -> (Story, Vec<Missing>) {
        let shown = Stretch::new(self.now_us - WINDOW_US.cast_signed(), self.now_us);
        let mut window = Window::since(shown.from_us, shown.to_us);
        let (mut records, mut missing) = (Vec::new(), Vec::new());
        for (member, gathered) in std::mem::take(&mut self.members) {
            window = window.with(&member.name, self.presence(&member));
            missing.push(Missing::of(&gathered, shown));
            records.push(self.records_of(&member.name, gathered));
        }
        (Story::merge(records).within(&window), missing)
    }

    /// A member as in `GET /cluster`, and what is wrong with it.
    fn node(&self, member: &MemberAddress, health: &Health) -> Value {
        let mut json = node_json(member, &self.survey);
        json["silent"] = json!(self.presence(member) == Presence::Silent);
        json["problem"] = json!(health.problems.get(&member.name));
        if self.survey.vitals(&member.name).is_none() {
            json["round_trips_us"] = Value::Null;
        }
        json
    }

    fn presence(&self, member: &MemberAddress) -> Presence {
        let contact = self.survey.members.get(&member.name);
        match contact.and_then(Contact::status) {
            Some(status) if status.role == NodeRole::Leader => Presence::Leads(status.term),
            None if contact != Some(&Contact::Linked) => Presence::Silent,
            Some(_) | None => Presence::Runs,
        }
    }

    /// The records of a member, with times by the clock of this node.
    fn records_of(&self, name: &str, gathered: Gathered) -> NodeRecords {
        let (mut records, ahead_us) = (gathered.records, gathered.ahead_us);
        if records.is_empty() {
            let why = if name == self.node {
                "its recorder is turned off"
            } else {
                "it is out of reach, or its recorder is turned off"
            };
            return NodeRecords::missing(name, why);
        }
        for record in &mut records {
            record.t = record.t.saturating_add_signed(ahead_us.saturating_neg());
        }
        let seconds = ahead_us.unsigned_abs().div_ceil(1_000_000);
        let way = if ahead_us > 0 { "ahead" } else { "behind" };
        let note = format!("the clock of {name} is about {seconds} s {way}; corrected here");
        NodeRecords {
            node: name.to_owned(),
            records,
            gaps: (ahead_us != 0).then_some(note).into_iter().collect(),
        }
    }
}

fn reigns(story: &Story, course: &Course) -> Vec<Value> {
    let reigns = course.reigns.iter().map(|it| {
        let node = &story.lanes[it.lane].node;
        json!({ "node": node, "term": it.term, "from_us": it.from_us, "to_us": it.to_us })
    });
    reigns.collect()
}

fn outages(course: &Course, is_end_unseen: bool) -> Vec<Value> {
    let outages = course.outages.iter().map(|it| {
        let kind = if is_end_unseen && !it.is_over {
            "unseen"
        } else if it.accuracy == Accuracy::AtMost {
            "bounded"
        } else {
            "measured"
        };
        json!({
            "kind": kind,
            "from_us": it.from_us,
            "to_us": it.to_us,
            "is_over": it.is_over,
            "is_dated": it.is_dated(),
            "length": it.length_in_words(),
        })
    });
    outages.collect()
}

fn of_node(node: &str, Stretch { from_us, to_us }: Stretch) -> Value {
    json!({ "node": node, "from_us": from_us, "to_us": to_us })
}

/// Marks for the times without records of a member, unless another mark says why there are none.
fn unrecorded(story: &Story, course: &Course, missing: &[Missing]) -> Vec<Value> {
    let mut marks = Vec::new();
    for (lane, missing) in missing.iter().enumerate() {
        let own = course.marks.iter();
        let own = own.filter(|it| it.lane == lane && !missing.belies(it));
        let own = own.map(|it| Stretch::new(it.from_us, it.to_us));
        for part in missing
            .for_certain()
            .flat_map(|it| it.without(own.clone(), 0))
        {
            let mut mark = of_node(&story.lanes[lane].node, part);
            mark["trouble"] = json!("unrecorded");
            marks.push(mark);
        }
    }
    marks
}

fn link_marks(links: &[LostLink<'_>]) -> Vec<Value> {
    let marks = links.iter().map(|link| {
        let mut mark = of_node(link.node, link.stretch);
        mark["trouble"] = json!("no_link");
        mark["peer"] = json!(link.peer);
        mark
    });
    marks.collect()
}

fn marks(story: &Story, course: &Course, missing: &[Missing]) -> Vec<Value> {
    let marks = course
        .marks
        .iter()
        .filter(|it| !missing[it.lane].belies(it));
    let marks = marks.map(|it| {
        let (node, trouble) = (&story.lanes[it.lane].node, trouble_name(it.trouble));
        json!({
            "node": node,
            "trouble": trouble,
            "from_us": it.from_us,
            "to_us": it.to_us,
            "is_dated": it.is_dated(),
            "length": it.length_in_words(),
        })
    });
    marks.collect()
}

fn trouble_name(trouble: Trouble) -> &'static str {
    match trouble {
        Trouble::Crash => "crash",
        Trouble::Stop => "stop",
        Trouble::Pause => "pause",
        Trouble::Cut => "cut",
        Trouble::SlowDisk => "slow_disk",
        Trouble::Removed => "removed",
        _ => "silent",
    }
}

/// The writes that a leader answered in the second before this entry.
fn writes(entry: &Entry) -> Option<Value> {
    let Event::Writes {
        count,
        slowest,
        sum,
    } = &entry.record.event
    else {
        return None;
    };
    Some(json!({
        "node": entry.record.node,
        "at_us": entry.at_us,
        "count": count,
        "mean_us": sum.total().checked_div(*count)?,
        "slowest_us": slowest.total(),
    }))
}

/// The answers of `kvctl why slow` and `kvctl why leader`.
fn why(story: &Story, is_end_unseen: bool, lacks_writes: bool) -> Value {
    let slow = match story.why_slow() {
        _ if is_end_unseen => Some("not known: no leader is in reach".to_owned()),
        Some(slow) if lacks_writes => Some(slow.text + ". The records of some time are missing"),
        None if lacks_writes => Some("not known: records of the leader are missing".to_owned()),
        slow => slow.map(|slow| slow.text),
    };
    let changes = story.why_leader().into_iter().take(CHANGES_MAX);
    json!({
        "slow": slow,
        "leader": changes.map(|change| change.text).collect::<Vec<_>>(),
    })
}
