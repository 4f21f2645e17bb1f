//! The memory of a node under steady writes.

use std::sync::Arc;

use kvd_account::{Account, Kind};
use kvd_core::budget::Budget;
use kvd_core::overload::{Action, Measurement, Policy};
use kvd_core::tick::TICK_MS;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::TICKS;
use super::crowd::Crowd;

pub(super) struct Node {
    pub(super) budget: Budget,
    pub(super) account: Arc<Account>,
    pub(super) policy: Policy,
    pub(super) turnover: u64,
    data_bytes: u64,
    history_bytes: u64,
    /// In each tick.
    added_bytes: u64,
    replaced_bytes: u64,
    /// The tick at which the node begins a snapshot, which lasts to the end.
    snapshot_at: u64,
    snapshot_view: Option<u64>,
}

impl Node {
    pub(super) fn draw(random: &mut StdRng) -> Node {
        let budget = Budget(128 << 20 << random.random_range(0..3));
        let account = Arc::<Account>::default();
        account.set_budget(budget.0 as usize);
        Node {
            budget,
            account,
            policy: Policy::default(),
            turnover: 0,
            data_bytes: random.random_range(0..=budget.share().data_bytes()),
            history_bytes: random.random_range(0..budget.0 / 32),
            added_bytes: random.random_range(0..budget.0 / 2_000),
            replaced_bytes: random.random_range(0..budget.0 / 2_000),
            snapshot_at: random.random_range(0..4 * TICKS),
            snapshot_view: None,
        }
    }

    pub(super) fn write(&mut self) {
        let share = self.budget.share();
        if !self.policy.holds_writers() {
            self.data_bytes = share.data_bytes().min(self.data_bytes + self.added_bytes);
            let room = share.history_bytes(self.data_bytes);
            self.history_bytes = room.min(self.history_bytes + self.replaced_bytes);
            self.turnover += self.replaced_bytes;
            self.account.set_turnover(self.turnover);
        }
    }

    pub(super) fn measure(&mut self, ticks: u64, crowds: &[Crowd]) -> Measurement {
        if ticks == self.snapshot_at {
            self.snapshot_view = Some(self.turnover);
        }
        let views = crowds.iter().filter_map(Crowd::oldest_view);
        let oldest = views.chain(self.snapshot_view).min();
        let in_views = oldest.map_or(0, |it| self.data_bytes.min(self.turnover - it));
        let of_clients: u64 = crowds.iter().map(Crowd::real_bytes).sum();
        let state_bytes = self.data_bytes + self.history_bytes;
        let held = |kind| self.account.held(kind) as u64;
        Measurement {
            ticks,
            used_bytes: self.budget.0 / 24 + state_bytes + in_views + of_clients,
            state_bytes,
            history_bytes: self.history_bytes,
            client_bytes: self.account.charged() as u64,
            connection_bytes: held(Kind::Connection) + held(Kind::Watcher),
            answer_bytes: held(Kind::Answer),
            building_bytes: self.account.building_bytes() as u64,
            turnover: self.turnover,
            has_views: oldest.is_some(),
            has_waiting_answers: self.account.room(Kind::Answer) == 0,
            is_saving: self.snapshot_view.is_some(),
            is_vacant: false,
        }
    }

    /// Carries out the actions of the policy, and returns them.
    pub(super) fn relieve(&mut self, now: &Measurement) -> Vec<Action> {
        let (account, actions) = (&self.account, self.policy.step(self.budget, now));
        for action in &actions {
            match *action {
                Action::EndSlowReaders => account.end_slow_readers(),
                Action::EndViews(before) => account.end_views(before),
                Action::EndReaders(bytes) => account.end_readers(bytes as usize),
                Action::ShortenHistory(bytes) => self.history_bytes = bytes,
                Action::DismissConnections(bytes) => account.dismiss_connections(bytes as usize),
                Action::EndLargest(bytes) => account.end_largest(bytes as usize),
                Action::Repack => {}
            }
        }
        account.tick(now.client_limit(self.budget) as usize, now.ticks * TICK_MS);
        actions
    }
}
