//! Lets a test send its own requests to a node, and start a node early.

use std::collections::BTreeMap;

use kvd_api::protocol::{Request, Response};

use super::World;
use crate::sim::{Place, Us};
use crate::watch::Violation;

/// Client number of requests that a test sends.
pub(super) const PROBE: usize = usize::MAX - 1;

/// Requests that a test sends, and their answers by number.
#[derive(Debug, Default)]
pub(super) struct Probes {
    asked: u64,
    answers: BTreeMap<u64, (Us, Response)>,
}

impl Probes {
    /// Records an answer.
    pub(super) fn answered(&mut self, now: Us, number: u64, response: Response) {
        self.answers.insert(number, (now, response));
    }
}

impl World {
    /// Sends a request to a node. Returns its number for [`World::probed`], or `None` if the
    /// process does not run.
    ///
    /// Its writes are not in the history that is checked. So simulated clients must not read the
    /// same keys: they would see values that no operation wrote.
    ///
    /// # Errors
    /// A violation that shows at once.
    pub fn probe(&mut self, place: Place, request: Request) -> Result<Option<u64>, Violation> {
        if !self.nodes[place].is_live() {
            return Ok(None);
        }
        self.probes.asked += 1;
        let number = self.probes.asked;
        self.ask(place, PROBE, number, request)?;
        Ok(Some(number))
    }

    /// The answer to a request of [`World::probe`], with its time; `None` while there is none.
    pub fn probed(&self, number: u64) -> Option<&(Us, Response)> {
        self.probes.answers.get(&number)
    }

    /// Starts the process of a node that is down, before its scheduled time.
    ///
    /// # Errors
    /// A violation that shows at once.
    pub fn start_now(&mut self, place: Place) -> Result<(), Violation> {
        self.nodes[place].back_at = self.now;
        self.start(place)
    }
}
