//! The state machine of a user, as the simulated world sees it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use kvd::kv::command::Command;
use kvd::machine::Machines;

use super::Place;

/// A state machine that the nodes run, and the commands that the clients send to it.
pub(crate) struct Guest {
    /// Makes an instance for a process of this node, or for the replay of the watchers.
    pub(crate) instance: Box<dyn Fn(Option<Place>) -> Machines>,
    pub(crate) commands: Vec<Command>,
    /// The world keeps it at the simulated time, in microseconds.
    pub(crate) clock: Arc<AtomicU64>,
}

impl Guest {
    /// The state machines of a new process. A run without a guest has none.
    pub(super) fn machines(guest: Option<&Guest>, place: Option<Place>) -> Machines {
        guest.map_or_else(Machines::new, |guest| (guest.instance)(place))
    }

    /// The share of the commands that one of the clients sends.
    pub(super) fn script(&self, client: usize, clients: usize) -> VecDeque<Command> {
        let share = self.commands.iter().skip(client).step_by(clients);
        share.cloned().collect()
    }
}
