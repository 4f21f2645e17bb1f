//! Clients of one habit. Those that are ended come again.

use std::sync::Arc;

use bytes::Bytes;
use kvd_account::{Building, Holder, Kind, Listener};
use kvd_core::budget::Budget;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::TICKS;
use super::node::Node;

/// A node copies about half a GiB a second into new memory.
const ANSWERS_PER_TICK: usize = 5;
const WATCH_BYTES: usize = 20 << 10;
static VALUE: [u8; 1 << 20] = [0; _];

#[derive(Clone, Copy, PartialEq)]
enum Habit {
    Watch,
    /// Each reader has its own copy of the value.
    ReadCopy,
    /// The copies are made later, many at once.
    ReadJson,
    ReadShared,
    Backup,
}

pub(super) struct Crowd {
    habit: Habit,
    size: usize,
    from_tick: u64,
    /// In each tick: the clients that connect, and what each one reads.
    arrivals: usize,
    read_bytes: usize,
    /// Their real memory, in percent of their charges.
    connection_percent: usize,
    answer_percent: usize,
    clients: Vec<Client>,
    /// The clients that the node had lost at the last tick.
    losses: u64,
}

struct Client {
    holder: Arc<Holder>,
    /// Its watch or its view.
    _kept: Box<dyn Send>,
    turnover: u64,
    building: Option<Building>,
    unread: Option<Bytes>,
}

impl Crowd {
    pub(super) fn draw(random: &mut StdRng, budget: Budget) -> Crowd {
        let mib = (budget.0 >> 20) as usize;
        let habits = [
            (Habit::Watch, 20 * mib),
            (Habit::ReadCopy, 2 * mib),
            (Habit::ReadJson, 2 * mib),
            (Habit::ReadShared, mib),
            (Habit::Backup, 4),
        ];
        let (habit, size_max) = habits[random.random_range(0..habits.len())];
        // JSON is charged for its worst case.
        let percent_max = if habit == Habit::ReadJson { 100 } else { 130 };
        Crowd {
            habit,
            size: random.random_range(1..=size_max),
            from_tick: random.random_range(0..TICKS / 2),
            arrivals: random.random_range(1..=10),
            read_bytes: [0, 200, 2_600, 50_000][random.random_range(0..4)],
            connection_percent: random.random_range(50..=100),
            answer_percent: random.random_range(50..=percent_max),
            clients: Vec::new(),
            losses: 0,
        }
    }

    pub(super) fn oldest_view(&self) -> Option<u64> {
        (self.habit == Habit::Backup).then_some(self.clients.first()?.turnover)
    }

    pub(super) fn real_bytes(&self) -> u64 {
        let mut connection = Listener::Etcd.connection_bytes();
        let mut copies = 0;
        match self.habit {
            Habit::Watch => connection += WATCH_BYTES,
            Habit::ReadCopy | Habit::ReadJson => {
                copies = self.clients.iter().filter(|it| it.unread.is_some()).count()
            }
            Habit::ReadShared | Habit::Backup => {}
        }
        let connections = self.clients.len() * connection * self.connection_percent;
        (connections + copies * VALUE.len() * self.answer_percent) as u64 / 100
    }

    pub(super) fn act(&mut self, tick: u64, node: &Node) {
        let losses = node.account.ended_count() + node.account.turned_away_count();
        if std::mem::replace(&mut self.losses, losses) != losses {
            self.clients
                .retain(|it| !it.holder.is_ended() && !it.holder.is_dismissed());
        }
        if tick >= self.from_tick {
            for _ in 0..self.arrivals.min(self.size - self.clients.len()) {
                self.clients.push(Client::connect(self.habit, node));
            }
        }
        if !matches!(self.habit, Habit::Watch | Habit::Backup) {
            let idle = self
                .clients
                .iter_mut()
                .filter(|it| it.unread.is_none() && it.building.is_none());
            idle.take(ANSWERS_PER_TICK)
                .for_each(|it| it.ask(self.habit));
            for client in &mut self.clients {
                if client.building.take_if(|_| tick % 50 == 9).is_some() {
                    client.copy();
                }
                client.read(self.read_bytes);
            }
        }
    }
}

impl Client {
    fn connect(habit: Habit, node: &Node) -> Client {
        let holder = node.account.connect(Listener::Etcd);
        Client {
            _kept: match habit {
                Habit::Watch => Box::new(holder.try_charge(Kind::Watcher, WATCH_BYTES)),
                Habit::Backup => Box::new(holder.keep_view()),
                _ => Box::new(()),
            },
            holder,
            turnover: node.turnover,
            building: None,
            unread: None,
        }
    }

    fn copy(&mut self) {
        let charge = self.holder.charge(Kind::Answer, VALUE.len());
        self.unread = Some(charge.attach(&VALUE[..]));
    }

    fn ask(&mut self, habit: Habit) {
        let (holder, value) = (&self.holder, &VALUE[..]);
        if holder.may_take(Kind::Answer, value.len()) {
            match habit {
                Habit::ReadJson => self.building = Some(holder.build(value.len())),
                Habit::ReadShared => self.unread = Some(holder.charge_shared(value.into())),
                _ => self.copy(),
            }
        }
    }

    fn read(&mut self, bytes: usize) {
        self.unread.take_if(|it| it.len() <= bytes);
        if let Some(unread) = &mut self.unread {
            unread.truncate(unread.len() - bytes);
            self.holder.note_sent(bytes);
        }
    }
}
