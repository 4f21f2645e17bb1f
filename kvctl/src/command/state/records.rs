//! Collects what the nodes recorded, from running nodes and from data directories.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::status::NodeRole;
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport};
use kvd_timeline::{Entry, NodeRecords, Presence, Story, micros};

use serde_json::Value;
use tokio::task::JoinSet;

use super::data_dirs::{self, DataDir};
use crate::cli::SourceArgs;
use crate::command::nodes::{check_answered, chosen};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::records::{RecordedEvent, RecordedEvents};
use crate::fault::Fault;
use crate::output::{Printer, View};

/// Nodes are asked for records that are this much older than wanted, because their clocks may be
/// behind, and because these records tell who led when the window began.
const CLOCK_SLACK: Duration = Duration::from_secs(600);

/// The time of interest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    from: SystemTime,
    to: Option<SystemTime>,
}

impl Window {
    /// Everything since then.
    pub(crate) fn last(duration: Duration) -> Window {
        Window {
            from: SystemTime::now()
                .checked_sub(duration)
                .unwrap_or(UNIX_EPOCH),
            to: None,
        }
    }

    /// The minute around a time.
    pub(crate) fn around(time: SystemTime) -> Window {
        const HALF: Duration = Duration::from_secs(30);
        Window {
            from: time.checked_sub(HALF).unwrap_or(UNIX_EPOCH),
            to: time.checked_add(HALF),
        }
    }

    /// The same for a story, with what is known of its nodes.
    fn of_story(&self, nodes: &[Source]) -> kvd_timeline::Window {
        let from_us = micros(self.from);
        let window = match self.to.filter(|to| *to < SystemTime::now()) {
            Some(to) => kvd_timeline::Window::between(from_us, micros(to)),
            None => kvd_timeline::Window::since(from_us, micros(SystemTime::now())),
        };
        nodes.iter().fold(window, |window, source| {
            window.with(&source.records.node, source.presence)
        })
    }

    /// Since when nodes are asked.
    fn asked_us(&self) -> u64 {
        let from = self.from.checked_sub(CLOCK_SLACK).unwrap_or(UNIX_EPOCH);
        u64::try_from(micros(from)).unwrap_or(0)
    }
}

/// The records of a node, and its state when it was asked.
struct Source {
    records: NodeRecords,
    presence: Presence,
}

/// What the running nodes sent.
#[derive(Default)]
struct Answers {
    /// Id and name of their cluster.
    cluster: Option<(u32, String)>,
    nodes: Vec<Source>,
}

impl Answers {
    /// The same with the records of these directories, which replace the answers of their nodes.
    fn joined_with(mut self, dirs: Vec<DataDir>) -> Result<Vec<Source>, Fault> {
        for dir in dirs {
            if let Some((id, name)) = &self.cluster {
                dir.check_cluster(*id, name)?;
            }
            let (records, presence) = (dir.records, Presence::NotAsked);
            let mut nodes = self.nodes.iter_mut();
            match nodes.find(|it| it.records.node == records.node) {
                Some(asked) => asked.records = records,
                None => self.nodes.push(Source { records, presence }),
            }
        }
        Ok(self.nodes)
    }
}

/// Merges the records of all nodes that answer and of all directories. A node without records has
/// a note that says why.
///
/// `session` may have failed if there are directories: nothing else is needed to read them.
pub(crate) async fn collect(
    session: Result<Session, Fault>,
    printer: &Printer,
    source: &SourceArgs,
    window: Window,
) -> Result<Story, Fault> {
    let dirs = data_dirs::read_all(&source.dirs, printer)?;
    let answers = match session {
        Ok(session) => ask_all(&session, source, window).await,
        Err(fault) if dirs.is_empty() => return Err(fault),
        Err(fault) => {
            printer.trace(format_args!("no running node is asked: {}", fault.what));
            Ok(Answers::default())
        }
    };
    let answers = match answers {
        Err(fault) if !dirs.is_empty() => {
            let why = fault.what;
            printer.note(format_args!("note: no running node was asked: {why}"));
            Answers::default()
        }
        answers => answers?,
    };
    let mut found = answers.joined_with(dirs)?;
    found.sort_by(|one, other| one.records.node.cmp(&other.records.node));
    let window = window.of_story(&found);
    let records = found.into_iter().map(|source| source.records);
    Ok(Story::merge(records.collect()).within(&window))
}

async fn ask_all(session: &Session, source: &SourceArgs, window: Window) -> Result<Answers, Fault> {
    let client = session.client();
    let survey = client.cluster_status().await;
    let read = ask_members(&client, &survey, source, window).await;
    client.close().await;
    check_answered(&survey, session.options.timeout)?;
    Ok(Answers {
        cluster: survey.cluster,
        nodes: read?,
    })
}

async fn ask_members(
    client: &Client,
    survey: &ClusterStatus,
    source: &SourceArgs,
    window: Window,
) -> Result<Vec<Source>, Fault> {
    let mut tasks = JoinSet::new();
    for (name, report) in chosen(survey, &source.nodes)? {
        let (client, name, report) = (client.clone(), name.to_owned(), report.clone());
        tasks.spawn(async move {
            let answer = match &report.status {
                Ok(_) => ask_node(&client, &report, 0, window.asked_us()).await,
                Err(found) => Err(NodeError::Unreachable(found.clone())),
            };
            let records = match answer {
                Ok((lines, _)) => NodeRecords::parse(&name, &lines),
                Err(error) => NodeRecords::missing(&name, &error.to_string()),
            };
            let presence = match &report.status {
                Ok(status) if status.role == NodeRole::Leader => Presence::Leads(status.term),
                Ok(_) => Presence::Runs,
                Err(found) if found.is_unasked() => Presence::NotAsked,
                Err(_) => Presence::Silent,
            };
            Source { records, presence }
        });
    }
    Ok(tasks.join_all().await)
}

/// Reads on in the event files of running nodes.
pub(crate) struct Tail {
    since_us: u64,
    places: HashMap<String, Place>,
}

/// Where the records of a node are read on, and whether it answered the last time.
#[derive(Clone, Copy, Default)]
struct Place {
    after: u64,
    is_lost: bool,
}

/// What a [`Tail`] has found.
pub(crate) struct News {
    pub(crate) story: Story,
    /// Nodes that answered before and no longer do, and why.
    pub(crate) lost: Vec<(String, NodeError)>,
}

impl Tail {
    /// Begins with the records of this time.
    pub(crate) fn new(window: Window) -> Tail {
        let from = micros(window.from);
        Tail {
            since_us: u64::try_from(from).unwrap_or(0),
            places: HashMap::new(),
        }
    }

    /// Whether a node sends its records.
    pub(crate) fn is_recorded(&self, name: &str) -> bool {
        let place = self.places.get(name);
        place.is_some_and(|place| place.after > 0 && !place.is_lost)
    }

    /// The records that are new since the last call.
    pub(crate) async fn read(
        &mut self,
        client: &Client,
        survey: &ClusterStatus,
        names: &[String],
    ) -> Result<News, Fault> {
        let mut tasks = JoinSet::new();
        for (name, report) in chosen(survey, names)? {
            let place = self.places.get(name).copied().unwrap_or_default();
            let (client, name, report) = (client.clone(), name.to_owned(), report.clone());
            let since_us = self.since_us;
            tasks.spawn(async move {
                let answer = match &report.status {
                    Ok(_) => ask_node(&client, &report, place.after, since_us).await,
                    Err(found) => Err(NodeError::Unreachable(found.clone())),
                };
                (name, place, answer)
            });
        }
        let mut answers = tasks.join_all().await;
        answers.sort_by(|(one, ..), (other, ..)| one.cmp(other));
        let (mut found, mut lost) = (Vec::new(), Vec::new());
        for (name, mut place, answer) in answers {
            let was_lost = std::mem::replace(&mut place.is_lost, answer.is_err());
            match answer {
                Ok((lines, last)) => {
                    found.push(NodeRecords::parse(&name, &lines));
                    place.after = last;
                }
                Err(error) if !was_lost => lost.push((name.clone(), error)),
                Err(_) => {}
            }
            self.places.insert(name, place);
        }
        let story = Story::merge(found);
        Ok(News { story, lost })
    }
}

/// The lines of one node after record number `after`, and the number of its last record.
async fn ask_node(
    client: &Client,
    node: &NodeReport,
    mut after: u64,
    since_us: u64,
) -> Result<(Vec<u8>, u64), NodeError> {
    let mut lines = Vec::new();
    loop {
        let page = client.events(node, after, since_us).await?;
        lines.extend(page.lines);
        after = page.last;
        if !page.more {
            return Ok((lines, after));
        }
    }
}

/// Time, node and event.
pub(crate) fn entry_fields(entry: &Entry) -> [String; 3] {
    let record = &entry.record;
    [
        clock(entry.at_us),
        record.node.clone(),
        record.event.to_string(),
    ]
}

/// An entry in a line: its fields, separated by tabs.
pub(crate) fn entry_line(entry: &Entry) -> Vec<u8> {
    crate::output::record(entry_fields(entry).iter().map(String::as_bytes))
}

/// A time of the story, in UTC.
pub(crate) fn clock(at_us: i64) -> String {
    let since = Duration::from_micros(u64::try_from(at_us).unwrap_or(0));
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// An entry as JSON.
pub(crate) fn recorded(entry: &Entry) -> RecordedEvent {
    RecordedEvent {
        at: entry.at_us,
        record: entry.record.clone(),
    }
}

/// What happened in the window of a story, one entry for each record.
pub(crate) struct Events<'a>(pub(crate) &'a Story);

impl Events<'_> {
    pub(crate) fn document(&self) -> RecordedEvents {
        RecordedEvents {
            events: self.0.shown().map(|(_, it)| recorded(it)).collect(),
            notes: self.0.notes.clone(),
        }
    }
}

impl View for Events<'_> {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        self.0.shown().flat_map(|(_, it)| entry_line(it)).collect()
    }

    fn json(&self) -> Value {
        self.document().to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("events")
    }
}
