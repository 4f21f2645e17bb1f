//! Reports changes of leadership and repairs while the user types.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::{Request, Response};
use kvd_api::status::NodeRole;
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use super::changes::{Changes, Seen};
use super::output;
use super::prompt::Prompt;
use super::repairs::Repairs;
use super::text::{Text, Tone};
use crate::node::Asker;

/// Pause between two looks at the nodes: the reported times are this exact.
const PAUSE: Duration = Duration::from_millis(10);
/// A node that takes longer to answer is busy; it is asked again later.
const PATIENCE: Duration = Duration::from_millis(200);

/// Pause between two looks at damaged logs, which read files.
const REPAIR_PAUSE: Duration = Duration::from_millis(250);

/// The nodes of a demo, shared with the thread that watches them.
#[derive(Clone)]
pub(super) struct Board(Arc<Mutex<State>>);

struct State {
    /// When the present cluster was started.
    began: Instant,
    nodes: Vec<Watched>,
    is_muted: bool,
}

/// A node of the cluster.
#[derive(Clone)]
pub(super) struct Watched {
    pub(super) name: String,
    /// `None` if it is stopped or paused.
    pub(super) asker: Option<Asker>,
    /// Whether it can reach a majority of the nodes, including itself.
    pub(super) has_majority: bool,
    /// When one of the two has changed.
    pub(super) since: Instant,
}

/// The thread that watches the nodes.
struct Watcher {
    runtime: Runtime,
    prompt: Prompt,
    /// When the cluster was started to which `changes` belongs.
    began: Instant,
    changes: Changes,
}

impl Watched {
    fn is_able(&self) -> bool {
        self.asker.is_some() && self.has_majority
    }
}

impl Board {
    pub(super) fn new() -> Board {
        Board(Arc::new(Mutex::new(State {
            began: Instant::now(),
            nodes: Vec::new(),
            is_muted: false,
        })))
    }

    /// Forgets all nodes, because a new cluster is started.
    pub(super) fn reset(&self) {
        let mut state = self.0.lock();
        state.began = Instant::now();
        state.nodes.clear();
    }

    /// Updates the nodes.
    pub(super) fn publish(&self, mut nodes: Vec<Watched>) {
        let mut state = self.0.lock();
        for node in &mut nodes {
            let mut old = state.nodes.iter().filter(|old| old.name == node.name);
            if let Some(old) = old.find(|old| old.is_able() == node.is_able()) {
                node.since = old.since;
            }
        }
        state.nodes = nodes;
    }

    /// Reports nothing until the next call with `false`: a story reports the changes itself.
    pub(super) fn mute(&self, is_muted: bool) {
        self.0.lock().is_muted = is_muted;
    }

    /// Starts the thread that prints changes from now on, and keeps the prompt current. It ends when
    /// the last board is dropped.
    pub(super) fn watch(&self, runtime: Runtime, prompt: Prompt, repairs: Repairs) {
        let began = self.0.lock().began;
        let mut watcher = Watcher {
            runtime,
            prompt,
            began,
            changes: Changes::new(began),
        };
        // The first leader is no news: the prompt names it.
        watcher.observe(self);
        let state = Arc::downgrade(&self.0);
        std::thread::spawn(move || watcher.run(&state, &repairs));
    }
}

impl Watcher {
    fn run(mut self, state: &Weak<Mutex<State>>, repairs: &Repairs) {
        let mut looked = Instant::now();
        while let Some(board) = state.upgrade().map(Board) {
            match self.observe(&board) {
                (Some(news), _) => output::announce(&news),
                (None, true) => output::redraw_prompt(),
                (None, false) => {}
            }
            drop(board);
            if looked.elapsed() >= REPAIR_PAUSE {
                for line in repairs.news() {
                    output::announce(&Text::new(Tone::Good, line));
                }
                looked = Instant::now();
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Looks at the nodes and sets the prompt. Returns the news, and whether the prompt has changed.
    fn observe(&mut self, board: &Board) -> (Option<Text>, bool) {
        let state = board.0.lock();
        let began = state.began;
        let nodes = state.nodes.clone();
        drop(state);
        if std::mem::replace(&mut self.began, began) != began {
            self.changes = Changes::new(began);
        }
        let seen: Vec<Seen> = nodes.iter().map(|node| look(node, &self.runtime)).collect();
        let news = self.changes.observe(Instant::now(), &seen);
        let state = board.0.lock();
        if state.began != began || state.is_muted {
            return (None, false);
        }
        drop(state);
        let leading = self.changes.leading(&seen);
        let tone = if leading.is_some() {
            Tone::Good
        } else {
            Tone::Bad
        };
        (
            news.map(|line| Text::new(tone, line)),
            self.prompt.set(leading),
        )
    }
}

fn look(node: &Watched, runtime: &Runtime) -> Seen {
    let status = node.asker.as_ref().and_then(|asker| {
        let who = Principal::new(Role::Internal, "demo");
        let answer = asker.ask(who, Request::Status);
        runtime
            .block_on(async { tokio::time::timeout(PATIENCE, answer).await })
            .ok()
            .flatten()
    });
    let leads = match status {
        Some(Response::Status(status)) if status.role == NodeRole::Leader => Some(status.term),
        Some(_) | None => None,
    };
    Seen {
        name: node.name.clone(),
        is_able: node.is_able(),
        since: node.since,
        leads,
    }
}
