//! Prints a plan as text, and as JSON for scripts.

use kvd_core::peers::wire::peer::TOO_OLD;
use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use kvd_api::rights::RightsTable;
use kvd_api::wording::counted;
use raft_core::{EntryId, NodeId};
use serde_json::{Value, json};

use super::Survivors;
use super::answers::{Answers, Obstacle, Reply};
use super::plan::{Fault, Loss, Plan, Survivor};
use crate::offline::kept_rights;

/// Width of the name at the beginning of a line, including the gap after it.
const NAME_WIDTH: usize = 14;

fn line(text: &mut String, name: &str, value: &str) {
    // Writing to a String cannot fail.
    let _ = writeln!(text, "  {name:NAME_WIDTH$}{value}");
}

fn time(ms: u64) -> String {
    let at = UNIX_EPOCH.checked_add(Duration::from_millis(ms));
    at.map_or_else(
        || "unknown".to_owned(),
        |at| humantime::format_rfc3339_millis(at).to_string(),
    )
}

pub(super) fn list(names: &[&str]) -> String {
    names.join(", ")
}

fn entry(id: EntryId) -> String {
    format!("{} of term {}", id.index, id.term.0)
}

impl Fault {
    fn text(&self) -> String {
        match self {
            Fault::Damaged(what) => format!("damaged: {what}"),
            Fault::Refused(lacks) => format!("refused by another member: {lacks}"),
            Fault::Older(lacks) => format!("outdated, as another directory shows: {lacks}"),
            Fault::Diverged => "diverged: its state differed from that of the majority".to_owned(),
            Fault::EarlierLine => {
                "of an earlier history: another directory was recovered without it, \
                                   and lacks whatever was written here since"
                    .to_owned()
            }
        }
    }
}

impl Survivor {
    fn write(&self, text: &mut String) {
        let _ = writeln!(text, "{}", self.dir.display());
        let node = format!(
            "{} of cluster {} ({})",
            self.name, self.cluster_name, self.cluster
        );
        line(text, "node", &node);
        line(text, "line", &self.line().to_string());
        line(text, "last entry", &entry(self.last));
        if self.usable != self.last {
            line(text, "usable up to", &entry(self.usable));
        }
        line(
            text,
            "committed",
            &format!("at least up to {}", self.commit),
        );
        let snapshot = self.snapshot.map_or("none".to_owned(), entry);
        line(text, "snapshot", &snapshot);
        let written = self.written_ms.map_or("unknown".to_owned(), time);
        line(text, "last written", &written);
        if self.faults.is_empty() {
            line(text, "state", "sound");
        }
        for fault in &self.faults {
            line(text, "state", &fault.text());
        }
    }

    fn json(&self) -> Value {
        let id = |id: EntryId| json!({"index": id.index.0, "term": id.term.0});
        json!({
            "dir": self.dir.display().to_string(),
            "cluster": self.cluster.to_string(),
            "cluster_name": self.cluster_name,
            "node": self.name,
            "node_id": format!("{:016x}", self.node),
            "line": self.line().to_string(),
            "last": id(self.last),
            "usable": id(self.usable),
            "commit_index": self.commit.0,
            "snapshot": self.snapshot.map(id),
            "last_written": self.written_ms.map(time),
            "faults": self.faults.iter().map(Fault::text).collect::<Vec<_>>(),
        })
    }
}

impl Loss {
    fn in_time(&self) -> String {
        match &self.after {
            _ if self.is_none => "nothing that was acknowledged".to_owned(),
            Some((ms, node)) => {
                format!(
                    "what was acknowledged after {}, by the clock of {node}",
                    time(*ms)
                )
            }
            None => "unknown".to_owned(),
        }
    }

    fn in_entries(&self) -> String {
        if self.is_none {
            return "0".to_owned();
        }
        let mut text = match self.entries_at_least {
            0 => "unknown: the lost nodes may have gone on without this one".to_owned(),
            least => format!("at least {least}; the lost nodes may have gone on after that"),
        };
        if let Some(rate) = self.entries_per_second {
            let _ = write!(text, ". Before, the cluster wrote about {rate} a second");
        }
        text
    }
}

impl Plan {
    /// The name of a member, from any of the directories.
    fn name_of(&self, id: NodeId) -> String {
        let name = self.names.get(&id.0);
        name.map_or_else(|| format!("{:016x}", id.0), Clone::clone)
    }

    fn names_of(&self, ids: impl Iterator<Item = NodeId>) -> Vec<String> {
        let mut names: Vec<String> = ids.map(|id| self.name_of(id)).collect();
        names.sort();
        names
    }

    fn lost_names(&self) -> Vec<String> {
        self.names_of(self.lost.iter().copied())
    }

    /// The names of all voters but the one that continues.
    pub(crate) fn others(&self) -> Vec<String> {
        let own = NodeId(self.newest().node);
        self.names_of(self.voters.iter().copied().filter(|id| *id != own))
    }

    fn next(&self) -> String {
        let newest = self.newest();
        let apply = format!("kvd recover apply {}", newest.dir.display());
        let is_left = |it: &&Survivor| it.was_left_behind() && it.line() == newest.line();
        if self.has_quorum {
            "start these nodes: they are a majority, and need no recovery".to_owned()
        } else if let Some(left) = self.survivors.iter().find(is_left) {
            format!(
                "none: the cluster was recovered from another node and continues there. If that \
                 was a mistake: kvd recover readmit {}. Only if that history and the majority of \
                 this one are lost: {apply}",
                left.dir.display()
            )
        } else if newest.was_refused_as_older() {
            format!(
                "look for a newer directory or a backup: the cluster went on after this copy was \
                 made, and those writes are not in it. Only as a last resort: {apply}"
            )
        } else {
            apply
        }
    }

    /// The plan for people, without the answers of the members.
    #[must_use]
    pub fn text(&self) -> String {
        self.text_with("", "", &self.next())
    }

    fn text_with(&self, members: &str, rights: &str, next: &str) -> String {
        let mut text = String::new();
        for survivor in &self.survivors {
            survivor.write(&mut text);
        }
        text.push_str(members);
        let newest = self.newest();
        let dir = newest.dir.display();
        let (lost, voters) = (self.lost.len(), counted(self.voters.len(), "voter"));
        let _ = writeln!(text, "plan");
        line(&mut text, "newest", &format!("{dir} ({})", newest.name));
        let lost = match self.lost_names().join(", ") {
            names if names.is_empty() => format!("none of {voters}"),
            names => format!("{names}: {lost} of {voters}"),
        };
        line(&mut text, "lost", &lost);
        line(&mut text, "worst loss", &self.loss.in_time());
        line(&mut text, "in entries", &self.loss.in_entries());
        text.push_str(rights);
        line(&mut text, "next", next);
        text
    }

    /// The plan for scripts, as one object, without the answers of the members.
    #[must_use]
    pub fn json(&self) -> Value {
        let Loss {
            is_none,
            entries_at_least,
            entries_per_second,
            after,
        } = &self.loss;
        json!({
            "v": 1,
            "directories": self.survivors.iter().map(Survivor::json).collect::<Vec<_>>(),
            "newest": self.newest().dir.display().to_string(),
            "lost": self.lost_names(),
            "voters": self.voters.len(),
            "has_quorum": self.has_quorum,
            "loss": {
                "none": is_none,
                "entries_at_least": entries_at_least,
                "entries_at_most": is_none.then_some(0),
                "entries_per_second": entries_per_second,
                "after": after.as_ref().map(|(ms, _)| time(*ms)),
                "after_ms": after.as_ref().map(|(ms, _)| ms),
                "clock_of": after.as_ref().map(|(_, node)| node),
            },
        })
    }
}

impl Reply {
    /// One word for scripts.
    fn kind(&self) -> &'static str {
        match self {
            Reply::Silent => "no-answer",
            Reply::NotAsked(_) => "not-asked",
            Reply::TooOld | Reply::Answered(_) => "answered",
        }
    }

    fn text(&self) -> String {
        let standing = match self {
            Reply::Silent => return "did not answer".to_owned(),
            Reply::NotAsked(why) => return format!("could not be asked: {why}"),
            Reply::TooOld => return TOO_OLD.to_owned(),
            Reply::Answered(standing) => standing,
        };
        let Some(line) = &standing.line else {
            return "answers, but has no data yet".to_owned();
        };
        let state = match (standing.is_halted, standing.has_leader) {
            (true, _) => "halted for another history",
            (false, true) => "has a leader",
            (false, false) => "has no leader",
        };
        let commit = standing.commit;
        format!("answers: history {line}, {state}, committed up to {commit}")
    }
}

impl Answers {
    /// One line for each member.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for (name, reply) in self.replies() {
            // A long name must not run into the reply.
            line(&mut text, &format!("{name} "), &reply.text());
        }
        text
    }

    fn json(&self) -> Vec<Value> {
        let member = |(name, reply): (&str, &Reply)| {
            let standing = reply.standing();
            json!({
                "name": name,
                "reply": reply.kind(),
                "text": reply.text(),
                "line": standing.and_then(|it| it.line.as_ref()).map(ToString::to_string),
                "has_leader": standing.map(|it| it.has_leader),
                "commit_index": standing.map(|it| it.commit),
            })
        };
        self.replies().into_iter().map(member).collect()
    }
}

impl Survivors {
    /// The plan with the answers of the members, for people. Scripts may rely on the names at the
    /// beginning of the lines.
    #[must_use]
    pub fn text(&self) -> String {
        let members = match self.answers.text() {
            none if none.is_empty() => none,
            lines => format!("members\n{lines}"),
        };
        self.plan
            .text_with(&members, &self.rights_text(), &self.next())
    }

    /// The rights in the newest directory, unless this program cannot apply its log.
    fn rights(&self) -> Option<&RightsTable> {
        Some(self.newest.state.as_ref().ok()?.rights().table())
    }

    /// The lines about the rights that a recovery keeps.
    pub(crate) fn rights_text(&self) -> String {
        let mut text = String::new();
        if let Some(table) = self.rights() {
            line(&mut text, "rights", &kept_rights::summary(table));
        }
        if !self.plan.loss.is_none {
            line(&mut text, "warning", kept_rights::REPEAT);
        }
        text
    }

    /// The plan with the answers of the members, as one object for scripts.
    #[must_use]
    pub fn json(&self) -> Value {
        let obstacle = self.obstacle_in_plan();
        let mut json = self.plan.json();
        json["members"] = self.answers.json().into();
        json["rights"] = json!(self.rights().map(|table| json!({
            "auth": table.is_enabled,
            "users": table.users.len(),
            "roles": table.roles.len(),
            "revocations": table.denied.len(),
        })));
        json["obstacle"] = json!(obstacle.map(|it| self.explain(it)));
        json
    }

    pub(super) fn explain(&self, obstacle: Obstacle) -> String {
        let running = list(&self.answers.names(Reply::is_running));
        match obstacle {
            Obstacle::OtherLine => format!("another history of this cluster runs ({running})"),
            Obstacle::Leader => format!("the members that answer have a leader ({running})"),
            Obstacle::Majority => format!("the members that answer can elect a leader ({running})"),
            Obstacle::Copy => {
                let copied = list(&self.answers.copied(&self.plan));
                format!("a given directory is a copy, and its original runs ({copied})")
            }
            Obstacle::Ahead => {
                let ahead = list(&self.answers.ahead(&self.plan));
                format!("a member that answers has writes that are missing here ({ahead})")
            }
            Obstacle::Unknown => {
                let unknown = list(&self.answers.names(Reply::is_unknown));
                format!("it is not known whether the cluster still serves on {unknown}")
            }
        }
    }

    fn next(&self) -> String {
        let (plan, newest) = (&self.plan, self.plan.newest());
        let Some(obstacle) = self.obstacle_in_plan() else {
            return plan.next();
        };
        let way_on = match obstacle {
            Obstacle::OtherLine => {
                "This directory may have writes that it lacks: docs/guides/split-cluster.md"
                    .to_owned()
            }
            Obstacle::Copy => "Do not start the copy".to_owned(),
            Obstacle::Ahead => "Stop it, and give its directory too".to_owned(),
            Obstacle::Leader | Obstacle::Majority if plan.sound().is_empty() => format!(
                "Put a new node in the place of this one: kvctl member replace {} NEW=ADDR",
                newest.name
            ),
            Obstacle::Leader | Obstacle::Majority => {
                "Start the nodes of these directories, and nothing is lost".to_owned()
            }
            Obstacle::Unknown => "Find that out first: kvctl status".to_owned(),
        };
        format!("no recovery: {}. {way_on}", self.explain(obstacle))
    }
}
