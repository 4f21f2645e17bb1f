//! Turns the reports and the records of the members into what the live page shows.

use kvd_api::health::{Contact, Health, Survey, assess, grouped};
use kvd_api::protocol::MemberAddress;
use kvd_api::status::NodeRole;
use kvd_timeline::{Course, Entry, Event, NodeRecords, Presence, Story, Trouble, Window};
use serde_json::{Value, json};

use super::events::latest_events;
use crate::node::http::cluster::node_json;
use crate::node::recent::{Gathered, WINDOW_US};

/// The most changes of the leader that are explained.
const CHANGES_MAX: usize = 20;

/// The cluster, as one node sees it at one moment.
pub(super) struct View {
    pub(super) cluster: String,
    pub(super) node: String,
    pub(super) survey: Survey,
    /// `None` for a member that has never sent records.
    pub(super) members: Vec<(MemberAddress, Option<Gathered>)>,
    pub(super) now_us: i64,
}

impl View {
    pub(super) fn into_json(mut self) -> Value {
        self.members
            .sort_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        let health = assess(&self.survey);
        let nodes = self.members.iter().map(|(it, _)| self.node(it, &health));
        let nodes: Vec<Value> = nodes.collect();
        let window = self.window();
        let records = self.members.into_iter();
        let records = records.map(|(member, gathered)| records_of(&member.name, gathered));
        let story = Story::merge(records.collect()).within(&window);
        let course = story.course();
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
            "outages": outages(&course),
            "marks": marks(&story, &course),
            "writes": story.shown().filter_map(|(_, it)| writes(it)).collect::<Vec<_>>(),
            "headline": story.headline(),
            "present": story.present().text,
            "why": why(&story),
            "notes": story.notes,
            "events": latest_events(&story),
        })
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

    fn window(&self) -> Window {
        let window = Window::since(self.now_us - WINDOW_US.cast_signed(), self.now_us);
        self.members.iter().fold(window, |window, (member, _)| {
            window.with(&member.name, self.presence(member))
        })
    }

    fn presence(&self, member: &MemberAddress) -> Presence {
        let contact = self.survey.members.get(&member.name);
        match contact.and_then(Contact::status) {
            Some(status) if status.role == NodeRole::Leader => Presence::Leads(status.term),
            None if contact != Some(&Contact::Linked) => Presence::Silent,
            Some(_) | None => Presence::Runs,
        }
    }
}

/// The records of a member, with times by the clock of this node.
fn records_of(name: &str, gathered: Option<Gathered>) -> NodeRecords {
    let Some(Gathered {
        mut records,
        ahead_us,
    }) = gathered
    else {
        let why = "it has not answered this node, or runs an older release";
        return NodeRecords::missing(name, why);
    };
    if records.is_empty() {
        return NodeRecords::missing(name, "its recorder is turned off");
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

fn reigns(story: &Story, course: &Course) -> Vec<Value> {
    let reigns = course.reigns.iter().map(|it| {
        let node = &story.lanes[it.lane].node;
        json!({ "node": node, "term": it.term, "from_us": it.from_us, "to_us": it.to_us })
    });
    reigns.collect()
}

fn outages(course: &Course) -> Vec<Value> {
    let outages = course.outages.iter().map(|it| {
        json!({
            "from_us": it.from_us,
            "to_us": it.to_us,
            "is_over": it.is_over,
            "is_dated": it.is_dated(),
            "length": it.length_in_words(),
        })
    });
    outages.collect()
}

fn marks(story: &Story, course: &Course) -> Vec<Value> {
    let marks = course.marks.iter().map(|it| {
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
        Trouble::Silent | _ => "silent",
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
fn why(story: &Story) -> Value {
    let changes = story.why_leader().into_iter().take(CHANGES_MAX);
    json!({
        "slow": story.why_slow().map(|slow| slow.text),
        "leader": changes.map(|change| change.text).collect::<Vec<_>>(),
    })
}
