//! Lets watchers and holders act, and checks that no lease ends early and no watcher is refused
//! without cause.

use kvd::driver::{ClientId, TICK_MS};
use kvd::wire::client::ResponseFrame;

use super::{ANSWER_US, Due, World};
use crate::sim::Us;
use crate::sim::actor::{Actor, Watched};
use crate::sim::program::{Contender, Journal, Meddler, Owner};
use crate::sim::scenario::Scenario;
use crate::watch::Violation;

/// Their client ids begin here, above those of the clients and the probe.
const FIRST: usize = 1 << 20;

/// Makes an actor from its seed.
type New = fn(u64) -> Actor;

/// The programs of a scenario. The seed of each depends on its place in this order.
pub(super) fn of(scenario: &Scenario) -> Vec<Actor> {
    let kinds: [(u64, New); 5] = [
        (scenario.watchers, Actor::watcher),
        (scenario.holders, Actor::holder),
        (scenario.owners, |seed| Actor::running(seed, Owner::new)),
        (scenario.contenders, |seed| {
            Actor::running(seed, Contender::new)
        }),
        (scenario.meddlers, |seed| Actor::running(seed, Meddler::new)),
    ];
    let each = kinds
        .into_iter()
        .flat_map(|(count, new)| (0..count).map(move |_| new));
    let numbered = each.zip(1_u64..);
    numbered
        .map(|(new, number)| new(scenario.seed ^ number << 48))
        .collect()
}

impl World {
    /// Whether programs watch keys or use leases.
    pub(in crate::sim) fn has_actors(&self) -> bool {
        !self.actors.is_empty()
    }

    pub(super) fn wake_actors(&mut self) -> Result<(), Violation> {
        self.plan_in(TICK_MS * 1_000, Due::Actors);
        self.check_leases()?;
        self.check_skipped()?;
        for number in 0..self.actors.len() {
            let asked = self.actors[number].act(self.now, self.nodes.len());
            let Some((place, id, request)) = asked else {
                continue;
            };
            match self.nodes[place].is_live() {
                true => self.ask_as(place, ClientId((FIRST + number) as u64), id, request)?,
                false => self.actors[number].refused(self.now),
            }
        }
        Ok(())
    }

    /// A lease exists for its whole time to live after it was granted or renewed.
    fn check_leases(&self) -> Result<(), Violation> {
        let held = self.actors.iter().filter_map(|it| it.held_lease(self.now));
        let leases = self.watchers.replayed().0.leases();
        match held.into_iter().find(|lease| !leases.contains(*lease)) {
            None => Ok(()),
            Some(lease) => Err(Violation {
                rule: "no lease ends early",
                text: format!("lease {lease} is gone"),
            }),
        }
    }

    /// A watcher is told to skip only revisions that the committed history lacks.
    fn check_skipped(&self) -> Result<(), Violation> {
        let oldest = self.replayed().oldest_change();
        let mut skipped = self.watched().filter_map(|watched| watched.skipped.last());
        match skipped.find(|revisions| revisions.is_empty() || revisions.end > oldest) {
            None => Ok(()),
            Some(revisions) => Err(Violation {
                rule: "watchers are refused only what is dropped",
                text: format!("one was told to skip {revisions:?}; the history begins at {oldest}"),
            }),
        }
    }

    /// Takes an answer if it is for an actor.
    pub(super) fn answer_actor(&mut self, client: usize, frame: &ResponseFrame) -> bool {
        let number = client.checked_sub(FIRST);
        let Some(number) = number.filter(|number| *number < self.actors.len()) else {
            return false;
        };
        if self.now >= self.answers_lost_until {
            let (id, response) = (frame.id, Box::new(frame.body.clone()));
            let answer = Due::ActorAnswer {
                number,
                id,
                response,
            };
            self.plan_in(ANSWER_US, answer);
        }
        true
    }

    pub(super) fn stop_actors(&mut self) {
        self.actors.iter_mut().for_each(Actor::stop);
    }

    pub(super) fn idle_actors(&mut self, until: Us) {
        self.actors.iter_mut().for_each(|actor| actor.idle(until));
    }

    pub(in crate::sim) fn journals(&self) -> impl Iterator<Item = &Journal> {
        self.actors.iter().filter_map(Actor::journal)
    }

    pub(in crate::sim) fn watched(&self) -> impl Iterator<Item = &Watched> {
        self.actors.iter().filter_map(Actor::watched)
    }

    /// Whether all watchers have received all changes.
    pub(in crate::sim) fn watchers_are_level(&self) -> bool {
        let newest = self.replayed().revision();
        self.watched().all(|watched| watched.next.revision > newest)
    }
}
