//! Decides how much memory clients get, and who gives it back when a node has too little. A
//! measurement goes in, and actions come out. See `docs/dev/design/026`.

#[cfg(test)]
mod tests;

use crate::budget::Budget;
use crate::tick::TICK_MS;

/// Ticks between two steps of the policy, unless the memory is critical.
pub const ROUND_TICKS: u64 = 100 / TICK_MS;

/// How long the memory may be exhausted before younger views end too, and then the largest holders.
const VIEW_TICKS: u64 = 500 / TICK_MS;
const HOLDER_TICKS: u64 = 2_000 / TICK_MS;

/// After this time without anything to take back, the rest is gaps in the pages of the allocator.
const FRAGMENTED_TICKS: u64 = 2_000 / TICK_MS;

/// A shortage that lasts this long has outlasted all measures: ended clients may come back.
const IN_VAIN_TICKS: u64 = HOLDER_TICKS + FRAGMENTED_TICKS;

/// Above the critical mark, writers get this much of each further [`IN_VAIN_TICKS`].
const TURN_TICKS: u64 = 1_000 / TICK_MS;

/// The least time between two passes over a fragmented state.
const REPACK_TICKS: u64 = 1_000 / TICK_MS;

/// How near a node is to its budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Pressure {
    /// Nobody is ended.
    #[default]
    Normal,
    /// Clients get the last room. Slow readers and spare history make way for them.
    Short,
    /// Those who have caused the shortage end, so that writers need not wait.
    Tight,
    /// Writers wait.
    Exhausted,
    /// At least as full as that, but only writers can fill the gaps between live objects, so they go on.
    Fragmented,
    /// Everything that helps is done at once. If it does not help, writers get turns.
    Critical,
}

/// What a node knows of its memory at one tick.
#[derive(Clone, Copy, Debug, Default)]
pub struct Measurement {
    /// The tick.
    pub ticks: u64,
    /// What the whole node takes.
    pub used_bytes: u64,
    /// The part of it that is counted for the state.
    pub state_bytes: u64,
    /// The past revisions in the state.
    pub history_bytes: u64,
    /// What is charged to clients.
    pub client_bytes: u64,
    /// Of that, connections and watchers.
    pub connection_bytes: u64,
    /// Of that, unread answers.
    pub answer_bytes: u64,
    /// Of those, the answers that take no memory yet.
    pub building_bytes: u64,
    /// See [`Driver::turnover`](crate::driver::Driver::turnover).
    pub turnover: u64,
    /// Somebody keeps a view of the state.
    pub has_views: bool,
    /// An answer waits for room.
    pub has_waiting_answers: bool,
    /// A snapshot or a backup runs. It ends by itself, and then frees what it keeps.
    pub is_saving: bool,
    /// The state must be freed for a received snapshot.
    pub is_vacant: bool,
}

/// What the node is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// End the clients that do not read their answers.
    EndSlowReaders,
    /// End the readers and backups whose view was taken before this turnover.
    EndViews(u64),
    /// End the largest readers, until they add up to this many bytes.
    EndReaders(u64),
    /// Have the cluster drop past revisions, down to this many bytes.
    ShortenHistory(u64),
    /// Dismiss connections that add up to this many bytes.
    DismissConnections(u64),
    /// End the largest holders, until they add up to this many bytes.
    EndLargest(u64),
    /// Move all records, so that the allocator can return pages.
    Repack,
}

/// The state between two measurements.
#[derive(Debug, Default)]
pub struct Policy {
    pressure: Pressure,
    /// The pressure that the last measurement alone would mean.
    by_size: Pressure,
    /// The tick since which the pressure is at least [`Pressure::Exhausted`].
    exhausted_since: Option<u64>,
    /// Writers go on for the moment, whatever the pressure.
    is_turn_of_writers: bool,
    /// The last tick at which waiting could still help.
    hopeful_at: u64,
    /// The memory that no count explained, at its lowest since the last pass.
    unexplained_bytes: u64,
}

impl Measurement {
    /// The limit for the charges of clients until the next measurement.
    pub fn client_limit(&self, budget: Budget) -> u64 {
        let taken = self.used_bytes + self.building_bytes;
        let free = budget.short_bytes().saturating_sub(taken);
        let excess = taken.saturating_sub(budget.short_bytes());
        // Charges are estimates, so they get only a part of a large room at a time.
        let step = free.min(budget.0 / 16).max(free / 3);
        (self.client_bytes + step)
            .saturating_sub(excess)
            .max(budget.0 / 16)
    }

    /// The limit for answers, if other processes take this much of the budget.
    pub fn answer_limit(&self, budget: Budget, neighbour_bytes: u64) -> u64 {
        let used_bytes = self.used_bytes + neighbour_bytes;
        Measurement {
            used_bytes,
            ..*self
        }
        .client_limit(budget)
    }

    /// What a node gives up for such processes. They never raise its pressure, because it cannot
    /// end them.
    pub fn yield_to(&self, budget: Budget, neighbour_bytes: u64) -> Vec<Action> {
        let is_short = self.is_short(budget, neighbour_bytes);
        if !is_short || neighbour_bytes < budget.0 / 64 || !self.ticks.is_multiple_of(ROUND_TICKS) {
            return Vec::new();
        }
        // Counted, because a measurement lags behind a compaction. The program takes a sixteenth.
        let rest = self.state_bytes - self.history_bytes + self.client_bytes + budget.0 / 16;
        let room = budget.short_bytes().saturating_sub(rest + neighbour_bytes);
        let kept = room.max(budget.share().least_history_bytes());
        let shorter = (self.history_bytes > kept + budget.0 / 64).then_some(kept);
        let readers = self.has_waiting_answers.then_some(Action::EndSlowReaders);
        shorter
            .map(Action::ShortenHistory)
            .into_iter()
            .chain(readers)
            .collect::<Vec<_>>()
    }

    /// Whether clients get the last room, if other processes take this much of the budget.
    fn is_short(&self, budget: Budget, neighbour_bytes: u64) -> bool {
        let taken = self.used_bytes + self.building_bytes + neighbour_bytes;
        taken + budget.0 / 16 > budget.short_bytes()
    }

    /// What to do about clients that take more than a node can spare, if there are any.
    fn relief(&self, budget: Budget) -> Option<Action> {
        let wanted = self.used_bytes.saturating_sub(budget.short_bytes()) / 2;
        let unread = self.answer_bytes.saturating_sub(budget.0 / 32);
        // The program and its caches take about a sixteenth.
        let room = budget
            .short_bytes()
            .saturating_sub(self.state_bytes + budget.0 / 16);
        let surplus = self
            .connection_bytes
            .saturating_sub(room.max(budget.0 / 16));
        if unread > 0 {
            return Some(Action::EndReaders(wanted.min(unread)));
        }
        let dismissal = Action::DismissConnections(wanted.min(surplus));
        (surplus > 0).then(|| self.shorter_history(budget).unwrap_or(dismissal))
    }

    /// Many connections get nearly all the room of the history.
    fn shorter_history(&self, budget: Budget) -> Option<Action> {
        let least = budget.share().least_history_bytes();
        let kept = self.history_bytes.saturating_sub(budget.0 / 64);
        let is_due = self.connection_bytes > budget.0 / 64 && kept > least;
        is_due.then_some(Action::ShortenHistory(kept))
    }
}

impl Policy {
    /// Whether writers must wait.
    pub fn holds_writers(&self) -> bool {
        matches!(self.pressure, Pressure::Exhausted | Pressure::Critical)
            && !self.is_turn_of_writers
    }

    /// Takes a measurement, and returns the actions in their order.
    pub fn step(&mut self, budget: Budget, now: &Measurement) -> Vec<Action> {
        self.pressure = self.next_pressure(budget, now);
        let since = self.exhausted_since.unwrap_or(now.ticks);
        self.exhausted_since = (self.pressure >= Pressure::Exhausted).then_some(since);
        let is_critical = self.pressure == Pressure::Critical;
        if !is_critical && !now.ticks.is_multiple_of(ROUND_TICKS) {
            return Vec::new();
        }
        let has_held = |ticks| is_critical || self.holds_writers() && since + ticks <= now.ticks;
        let mut actions = Vec::new();
        let is_short = self.pressure >= Pressure::Short;
        let is_tight = self.pressure >= Pressure::Tight;
        if is_short && now.has_waiting_answers || now.used_bytes > budget.short_bytes() {
            actions.push(Action::EndSlowReaders);
        }
        if now.is_vacant {
            actions.push(Action::EndViews(u64::MAX));
        } else if is_tight {
            // A view that keeps next to nothing alive is not the cause, and stays.
            let kept_bytes = budget.0 / if has_held(VIEW_TICKS) { 64 } else { 32 };
            actions.push(Action::EndViews(now.turnover.saturating_sub(kept_bytes)));
        }
        let relief = now.relief(budget).filter(|_| is_tight);
        actions.extend(relief.or(now.shorter_history(budget).filter(|_| is_short)));
        if is_critical || has_held(HOLDER_TICKS) && !now.is_saving {
            actions.push(Action::EndLargest(
                (now.used_bytes - budget.exhausted_bytes()) / 2,
            ));
        }
        if now.ticks.is_multiple_of(REPACK_TICKS) && !now.is_saving && self.begins_pass(budget, now)
        {
            actions.push(Action::Repack);
        }
        actions
    }

    fn next_pressure(&mut self, budget: Budget, now: &Measurement) -> Pressure {
        let by_size = match now.used_bytes {
            used if used > budget.critical_bytes() => Pressure::Critical,
            used if used > budget.exhausted_bytes() && now.relief(budget).is_none() => {
                Pressure::Exhausted
            }
            used if used > budget.tight_bytes() => Pressure::Tight,
            _ if now.is_short(budget, 0) => Pressure::Short,
            _ => Pressure::Normal,
        };
        let may_free = now.client_bytes > budget.0 / 16 || now.has_views;
        let has_moved = std::mem::replace(&mut self.by_size, by_size) != by_size;
        if may_free || has_moved || now.used_bytes > budget.fragmented_bytes_max() {
            self.hopeful_at = now.ticks;
        }
        let is_settled = self.hopeful_at + FRAGMENTED_TICKS <= now.ticks;
        let shortage_ticks = self.exhausted_since.map_or(0, |since| now.ticks - since);
        let is_in_vain = shortage_ticks >= IN_VAIN_TICKS && !now.is_saving;
        self.is_turn_of_writers = is_in_vain
            && shortage_ticks % IN_VAIN_TICKS < TURN_TICKS
            && now.used_bytes <= budget.fragmented_bytes_max();
        let is_fragmented = match by_size {
            Pressure::Exhausted => {
                is_settled || is_in_vain || self.pressure == Pressure::Fragmented
            }
            // Little is left, so writers wait again as soon as that may help.
            Pressure::Critical => is_settled,
            _ => false,
        };
        if is_fragmented {
            Pressure::Fragmented
        } else {
            by_size
        }
    }

    /// A pass is due when the memory that no count explains has grown by a sixteenth of the budget,
    /// or while the memory is exhausted.
    fn begins_pass(&mut self, budget: Budget, now: &Measurement) -> bool {
        let unexplained = now
            .used_bytes
            .saturating_sub(now.state_bytes + now.client_bytes);
        self.unexplained_bytes = self.unexplained_bytes.min(unexplained);
        // A view would keep the old records beside the new ones.
        let has_grown = unexplained > self.unexplained_bytes + budget.0 / 16 && !now.has_views;
        let is_due = unexplained > budget.0 / 8 && (has_grown || self.holds_writers());
        if is_due {
            self.unexplained_bytes = unexplained;
        }
        is_due
    }
}
