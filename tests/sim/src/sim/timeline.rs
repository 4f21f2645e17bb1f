//! Records the events of a run, and draws them with the renderer of `kvctl timeline`.

use std::collections::VecDeque;
use std::fmt;

use kvd_core::peers::wire::peer::PeerMessage;
use kvd_core::records::record_of;
use kvd_timeline::{Event, Record, Story, draw_svg, draw_text};

use super::fault::Fault;
use super::{Place, Us, node};

/// Maximum number of records. The last ones are kept, because they show why a run failed.
const RECORDS_MAX: usize = 20_000;

/// The lane of faults that concern several nodes.
const CLUSTER: &str = "cluster";

/// The recorded events of a run, if recording is on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    is_kept: bool,
    has_messages: bool,
    records: VecDeque<Record>,
}

impl Timeline {
    /// Records nothing: most timelines are never read.
    pub fn off() -> Timeline {
        Timeline::default()
    }

    /// Records events in the nodes.
    pub fn of_events() -> Timeline {
        Timeline {
            is_kept: true,
            ..Timeline::default()
        }
    }

    /// Records events in the nodes and messages between them.
    pub fn with_messages() -> Timeline {
        Timeline {
            is_kept: true,
            has_messages: true,
            ..Timeline::default()
        }
    }

    /// Whether nothing was recorded.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The records of the nodes, without the faults and the other notes about the whole cluster.
    pub(crate) fn of_nodes(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| record.node != CLUSTER)
    }

    fn push(&mut self, at: Us, node: String, event: Event) {
        if self.records.len() == RECORDS_MAX {
            self.records.pop_front();
        }
        self.records.push_back(Record {
            n: self.records.back().map_or(1, |last| last.n + 1),
            t: at,
            node,
            boot: 0,
            event,
        });
    }

    pub(super) fn note(&mut self, at: Us, place: Place, text: &str) {
        if self.is_kept {
            let text = text.to_owned();
            self.push(at, node::name(place), Event::Note { text });
        }
    }

    /// `term`: that of the node.
    pub(super) fn event(&mut self, at: Us, place: Place, term: u64, event: &raft_core::Event) {
        if !self.is_kept {
            return;
        }
        if let Some(event) = record_of(event, term, |id| node::name(node::place(*id))) {
            self.push(at, node::name(place), event);
        }
    }

    pub(super) fn fault(&mut self, at: Us, fault: &Fault) {
        if self.is_kept {
            let text = fault.to_string();
            self.push(at, CLUSTER.into(), Event::Note { text });
        }
    }

    pub(super) fn heal(&mut self, at: Us) {
        if self.is_kept {
            let text = "all is healed".into();
            self.push(at, CLUSTER.into(), Event::Note { text });
        }
    }

    /// A message from one node to another, with its arrival; `None` if it is lost.
    pub(super) fn message(
        &mut self,
        at: Us,
        from: Place,
        to: Place,
        arrives: Option<Us>,
        message: &PeerMessage,
    ) {
        if !self.has_messages {
            return;
        }
        let text = match message {
            PeerMessage::Raft(envelope) => envelope.to_string(),
            PeerMessage::Forward { request, .. } => format!("forward {request}"),
            PeerMessage::ForwardReply { request, .. } => format!("answer to {request}"),
            PeerMessage::StateHash(hash) => format!("state at {}", hash.index),
            PeerMessage::Lineage(message) => format!("{:?}", message.body),
            PeerMessage::StateAsk { covering, .. } => format!("wants a state from {covering} on"),
            PeerMessage::Addresses(found) => format!("members found: {found:?}"),
            PeerMessage::ReportAsk => "asks for a report".to_owned(),
            PeerMessage::Report(_) | PeerMessage::Vitals(_) => "report".to_owned(),
            PeerMessage::UseReserve => "use the reserve".to_owned(),
            PeerMessage::RecordsAsk(_) => "asks for records".to_owned(),
            PeerMessage::Records(_) => "records".to_owned(),
            PeerMessage::Probe { .. } => "probe".to_owned(),
            PeerMessage::Echo { .. } => "echo".to_owned(),
            other => format!("{other:?}"),
        };
        let text = match arrives {
            None => format!("{text} (lost)"),
            Some(arrives) => format!("{text} ({:.1} ms)", (arrives - at) as f64 / 1_000.0),
        };
        let to = node::name(to);
        self.push(at, node::name(from), Event::Sent { to, text });
    }

    /// The records as a story whose times count from the beginning of the run.
    fn story(&self) -> Story {
        let begin = Record {
            n: 0,
            t: 0,
            node: CLUSTER.into(),
            boot: 0,
            event: Event::Note {
                text: "the run begins".into(),
            },
        };
        Story::in_order([begin].into_iter().chain(self.records.clone()).collect())
    }

    /// Draws the timeline as SVG, with a lane for each node and time downwards.
    pub fn to_svg(&self) -> String {
        draw_svg(&self.story())
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            Ok(())
        } else {
            f.write_str(&draw_text(&self.story(), true))
        }
    }
}
