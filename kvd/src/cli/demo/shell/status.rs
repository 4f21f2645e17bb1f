//! `status` and `nodes`: the health of the cluster, and the state of each node.

use kvd_api::health::{Contact, Health, State, Survey, assess};
use kvd_api::status::{NodeRole, NodeStatus};
use kvd_api::wording::counted;
use kvd_client::text::size::format_bytes;

use super::Shell;
use crate::cli::demo::cluster::DemoNode;
use crate::cli::demo::output;
use crate::cli::demo::text::Tone;

impl Shell {
    pub(super) fn show_status(&self) -> Result<(), String> {
        print_health(&assess(&self.survey()?));
        for node in self.cluster.nodes() {
            if let Some(status) = self.show_node(node) {
                say!(Faint: "    {}", machine(&status));
            }
        }
        Ok(())
    }

    pub(super) fn show_nodes(&self) {
        for node in self.cluster.nodes() {
            self.show_node(node);
        }
    }

    /// Prints the line of a node, and returns its status if it answers.
    fn show_node(&self, node: &DemoNode) -> Option<NodeStatus> {
        let status = self.status_of(&node.name).ok();
        match &status {
            Some(it) if it.role == NodeRole::Leader => say!(Good: "{}", positions(it)),
            Some(it) => say!("{}", positions(it)),
            None => say!(Bad: "{}  {}", node.name, why_silent(node)),
        }
        status
    }

    /// The reports that the leader collects, or else the node that reaches the most others.
    fn survey(&self) -> Result<Survey, String> {
        let leader = self.settled_leader().map(|leader| leader.name);
        let answering = self
            .cluster
            .nodes()
            .iter()
            .filter(|it| it.answering().is_some());
        let names = answering.map(|node| node.name.clone());
        let Some(name) = leader.or_else(|| names.max_by_key(|it| self.cluster.reached_by(it)))
        else {
            return Ok(Survey::default());
        };
        let asker = self.cluster.answering(&name)?.asker();
        let overview = self.wait_for(asker.survey())?;
        let mut survey = overview
            .ok_or_else(|| format!("{name} has ended"))?
            .survey();
        // A node can only guess why another one is silent.
        for node in self.cluster.nodes() {
            let contact = survey.members.get_mut(&node.name);
            if let (Some(contact), Some(why)) = (contact, self.known_absence(node, &name)) {
                *contact = Contact::Silent(why.to_owned());
            }
        }
        Ok(survey)
    }

    /// The fault that keeps a node from answering `asker` and all others.
    fn known_absence(&self, node: &DemoNode, asker: &str) -> Option<&'static str> {
        if node.answering().is_none() {
            return Some(why_silent(node));
        }
        (node.name != asker && self.cluster.reached_by(&node.name) == 1).then_some("cut off")
    }
}

fn print_health(health: &Health) {
    let tone = match health.state {
        State::Healthy => Tone::Good,
        State::Degraded => Tone::Warning,
        State::Unavailable => Tone::Bad,
    };
    output::paragraph(tone, &health.to_string());
    for reason in &health.reasons {
        output::paragraph(Tone::Plain, &format!("  {reason}"));
    }
    if health.serves() {
        let (voters, quorum) = (
            counted(health.voters.count, "voter"),
            health.voters.quorum(),
        );
        say!(
            "{voters}; quorum is {quorum}, {} more may fail",
            health.survives
        );
    }
}

fn why_silent(node: &DemoNode) -> &'static str {
    if node.is_paused() {
        "paused"
    } else {
        "stopped"
    }
}

fn positions(status: &NodeStatus) -> String {
    format!(
        "{}  {:<9}  term {}  commit {}  applied {}  log {}..{}  snapshot {}",
        status.name,
        status.role.as_str(),
        status.term,
        status.commit_index,
        status.last_applied,
        status.first_index,
        status.last_index,
        status.snapshot_index
    )
}

fn machine(status: &NodeStatus) -> String {
    let ms = |us: u64| us as f64 / 1_000.0;
    format!(
        "storage {}  log {}  sync {:.1} ms, p99 {:.1} ms  longest turn {:.1} ms",
        status.storage.state.as_str(),
        format_bytes(status.storage.log_bytes),
        ms(status.storage.sync_p50_us),
        ms(status.storage.sync_p99_us),
        ms(status.longest_turn_us)
    )
}
