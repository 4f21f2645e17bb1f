//! Keeps a node within its memory budget: follows the budget, and gives clients what the rest of the
//! node leaves. See `docs/dev/design/026`.

mod meter;

use std::io;
use std::sync::Arc;

use kvd_account::{Account, Kind};
use kvd_api::cause::Phrase;
use kvd_api::memory::BudgetSource;
use kvd_core::driver::{Driver, Note, Usage};
use kvd_core::overload::{Action, Measurement, Policy, ROUND_TICKS};
use kvd_core::storage::data_dir::BUDGETS;
use kvd_core::storage::snapshots::SnapshotDir;
use kvd_core::tick::TICK_MS;
use raft_core::NodeId;
use tokio::net::TcpListener;

pub use self::meter::Allocator;
use self::meter::Meter;
use super::backup::streams::BackupStreams;
use super::boot::Booted;
use super::hint_file::HintFile;
use super::inbox::Inbox;
use crate::config::{Budget, FoundBudget, mebibytes};
use crate::exit::Failure;
use crate::node::data_fs::DataFs;

/// With less memory left than this, the process is measured at each tick.
const PLENTY_BYTES: u64 = 256 << 20;

/// Ticks between two readings of the control group, whose limit can change at any time.
const FIND_TICKS: u64 = 10_000 / TICK_MS;

/// The unsent bytes from which the kernel takes no more for a connection.
const UNSENT_BYTES_MAX: u32 = 16 << 10;

/// The part of the event loop that looks after memory.
pub(super) struct Memory {
    /// `limits.memory_bytes`.
    setting: Option<u64>,
    found: FoundBudget,
    used_bytes: u64,
    /// The charges at the moment of that measurement.
    client_bytes: u64,
    /// How many clients were turned away, and the tick until which `health` reports that.
    turned_away: (u64, u64),
    /// What has happened since the last warning, and the holders ended before it.
    was_exhausted: bool,
    has_cut_history: bool,
    ended_count: u64,
    /// So that an absent member counts after all others have restarted.
    other_budgets: HintFile<u64>,
    meter: Meter,
    policy: Policy,
    account: Arc<Account>,
    snapshots: SnapshotDir<DataFs>,
}

impl Memory {
    pub(super) fn start(
        setting: Option<u64>,
        found: FoundBudget,
        inbox: &Inbox,
        booted: &mut Booted,
    ) -> Memory {
        let driver = &mut booted.driver;
        let (other_budgets, last) = HintFile::open(&booted.fs, BUDGETS);
        for (id, bytes) in last {
            driver.step(Note::LastBudget(NodeId(id), bytes).into());
        }
        let mut memory = Memory {
            setting,
            found,
            used_bytes: driver.store().budgeted_bytes(),
            client_bytes: 0,
            turned_away: (0, 0),
            was_exhausted: false,
            has_cut_history: false,
            ended_count: 0,
            meter: Meter::default(),
            policy: Policy::default(),
            account: inbox.account.clone(),
            snapshots: booted.snapshots.clone(),
            other_budgets,
        };
        memory.follow(found);
        memory.pass_on(driver);
        memory
    }

    pub(super) fn budget(&self) -> Budget {
        self.found.budget
    }

    pub(super) fn is_plenty(&self) -> bool {
        self.used_bytes + PLENTY_BYTES <= self.found.budget.0
    }

    /// See [`Node::own_process`](super::Node::own_process).
    pub(super) fn own_process(&mut self, allocator: Allocator) {
        self.meter.allocator = Some(allocator);
    }

    /// Takes a new value of `limits.memory_bytes`.
    ///
    /// # Errors
    /// The node would have to stop with it. Nothing has changed.
    pub(super) fn reconfigure(
        &mut self,
        setting: Option<u64>,
        driver: &mut Driver,
    ) -> Result<(), String> {
        let found = FoundBudget::find(setting);
        let fits = found.hard.check(driver.store().needed_data_bytes());
        fits.map_err(|why| format!("limits.memory_bytes: {why}"))?;
        self.setting = setting;
        self.follow(found);
        self.pass_on(driver);
        Ok(())
    }

    pub(super) fn tick(&mut self, driver: &mut Driver, backups: &mut BackupStreams) {
        let ticks = driver.ticks();
        if ticks.is_multiple_of(FIND_TICKS) {
            self.follow(FoundBudget::find(self.setting));
            self.warn(driver);
        }
        if ticks.is_multiple_of(ROUND_TICKS) {
            self.other_budgets.note(&driver.other_budgets());
        }
        let budget = self.found.budget;
        if ticks.is_multiple_of(ROUND_TICKS) || !self.is_plenty() {
            self.used_bytes = self.meter.used_bytes(budget, driver, &self.account);
            self.client_bytes = self.account.charged() as u64;
            self.relieve(driver, backups);
            self.was_exhausted |= self.policy.holds_writers();
            self.pass_on(driver);
        }
    }

    fn measurement(&self, driver: &Driver) -> Measurement {
        let account = &self.account;
        Measurement {
            ticks: driver.ticks(),
            used_bytes: self.used_bytes,
            state_bytes: driver.store().budgeted_bytes(),
            history_bytes: driver.store().history_bytes(),
            client_bytes: self.client_bytes,
            connection_bytes: (account.held(Kind::Connection) + account.held(Kind::Watcher)) as u64,
            answer_bytes: account.held(Kind::Answer) as u64,
            building_bytes: account.building_bytes() as u64,
            turnover: driver.turnover(),
            has_views: has_views(driver, account),
            has_waiting_answers: account.needs_room(),
            is_saving: driver.is_writing_snapshot(),
            is_vacant: driver.is_vacant(),
        }
    }

    /// Gives the policy a measurement, and carries out its actions.
    fn relieve(&mut self, driver: &mut Driver, backups: &mut BackupStreams) {
        let (account, mut measurement) = (&self.account, self.measurement(driver));
        measurement.is_saving |= backups.is_running();
        let budget = self.found.budget;
        account.set_critical(self.used_bytes > budget.critical_bytes());
        let mut actions = self.policy.step(budget, &measurement);
        actions.extend(measurement.yield_to(budget, self.meter.expected_bytes));
        for action in actions {
            match action {
                Action::EndSlowReaders => account.end_slow_readers(),
                Action::EndViews(before) => {
                    account.end_views(before);
                    driver.step(Note::EndViews(before).into());
                    backups.end_before(before);
                }
                Action::EndReaders(bytes) => account.end_readers(bytes as usize),
                Action::ShortenHistory(bytes) => {
                    self.has_cut_history = true;
                    driver.step(Note::ShortenHistory(bytes).into());
                }
                Action::DismissConnections(bytes) => account.dismiss_connections(bytes as usize),
                Action::EndLargest(bytes) => account.end_largest(bytes as usize),
                Action::Repack => driver.step(Note::Repack.into()),
            }
        }
    }

    /// Checks that the node can go on with its data.
    pub(super) fn check(&self, driver: &Driver) -> Result<(), Failure> {
        let fits = self.found.hard.check(driver.store().needed_data_bytes());
        fits.map_err(Failure::from)
    }

    /// The warning of a node that has turned clients away in the last ten seconds.
    pub(super) fn warning(&mut self, ticks: u64) -> Option<String> {
        let count = self.account.turned_away_count();
        if count > self.turned_away.0 {
            self.turned_away = (count, ticks + 10_000 / TICK_MS);
        }
        let (used, budget) = (mebibytes(self.used_bytes), self.found.budget);
        let words = Phrase::TurnsClientsAway.text();
        (ticks < self.turned_away.1).then(|| {
            format!(
                "{words}, for memory (it uses {used} of {budget}) or at a limit for connections"
            )
        })
    }

    fn follow(&mut self, found: FoundBudget) {
        self.meter.statistics = found.statistics_file();
        self.meter.shares_budget = found.source == BudgetSource::ControlGroup;
        if std::mem::replace(&mut self.found, found) != found {
            tracing::info!(budget = %found, "the memory budget has changed");
        }
    }

    fn warn(&mut self, driver: &Driver) {
        let count = self.account.ended_count();
        let clients_ended = count - std::mem::replace(&mut self.ended_count, count);
        let writes_held = std::mem::take(&mut self.was_exhausted);
        let [connections_full, watchers_full] =
            [Kind::Connection, Kind::Watcher].map(|kind| self.account.room(kind) == 0);
        let history_cut = std::mem::take(&mut self.has_cut_history);
        if writes_held || history_cut || clients_ended > 0 || watchers_full {
            let (used, parts) = (mebibytes(self.used_bytes), driver.memory_status().parts());
            let other_processes = mebibytes(self.meter.neighbour_bytes);
            tracing::warn!(
                writes_held, history_cut, clients_ended, connections_full, watchers_full,
                used, other_processes, parts, budget = %self.found, "memory is short"
            );
        }
    }

    fn pass_on(&self, driver: &mut Driver) {
        let budget = self.found.budget;
        let measurement = self.measurement(driver);
        let limit = measurement.client_limit(budget);
        let answer_limit = measurement.answer_limit(budget, self.meter.neighbour_bytes);
        self.account.set_budget(budget.0 as usize);
        self.account.set_answer_limit(answer_limit as usize);
        self.account.tick(limit as usize, driver.ticks() * TICK_MS);
        self.snapshots
            .limit_memory(self.found.hard, driver.store().budgeted_bytes());
        let usage = Usage {
            source: self.found.source,
            client_bytes: self.client_bytes,
            used_bytes: self.used_bytes,
            has_views: has_views(driver, &self.account),
        };
        driver.step(Note::Usage(usage).into());
        let note = Note::Memory {
            budget_bytes: budget.0,
            is_exhausted: self.policy.holds_writers(),
        };
        driver.step(note.into());
    }
}

/// Whether the node or a client keeps a view of the state.
fn has_views(driver: &Driver, account: &Account) -> bool {
    driver.has_views() || account.has_views()
}

/// Keeps unread answers in the process, where they are charged. The kernel would take megabytes
/// for each connection of this listener.
pub(super) fn limit_unsent(listener: &TcpListener) -> io::Result<()> {
    socket2::SockRef::from(listener).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
}
