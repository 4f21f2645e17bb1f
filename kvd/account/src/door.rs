//! Admits connections, also when there is no room for them.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use crate::{Account, Holder, Kind};

/// Connections that each door serves although there is no room, so that probes and `status` get through.
pub(crate) const SURPLUS_MAX: usize = 32;

/// The way in which a connection has come. A crowd at one door displaces nobody at another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Door {
    /// kvd's protocol over the network.
    Quic,
    /// kvd's protocol over the Unix socket.
    Socket,
    /// The HTTP endpoint.
    Http,
    /// The etcd API.
    Etcd,
    /// One of the last two, without a certificate that they ask for.
    Lobby,
}

/// The connections that one door has opened without room, oldest first.
pub(crate) type Surplus = VecDeque<Weak<Holder>>;

impl Door {
    /// The memory of a connection, with its buffers.
    pub fn connection_bytes(self) -> usize {
        match self {
            Door::Quic | Door::Socket => 96 << 10,
            Door::Http | Door::Etcd | Door::Lobby => 48 << 10,
        }
    }
}

impl Account {
    /// Opens a holder for a connection.
    pub fn connect(self: &Arc<Account>, door: Door) -> Arc<Holder> {
        let holder = self.register(Holder::new(self.clone(), None));
        holder.enter(door);
        holder
    }
}

impl Holder {
    /// Counts this connection at a door, as if it had just come. Without room it displaces the oldest
    /// such one, and never an earlier client.
    pub fn enter(self: &Arc<Holder>, door: Door) {
        self.subtract(Kind::Connection, self.held(Kind::Connection));
        let has_room = self.account.room(Kind::Connection) > 0;
        self.add(Kind::Connection, door.connection_bytes());
        *self.door.lock() = Some(door);
        let mut all = self.account.surplus.lock();
        if has_room {
            // Then the earlier ones have room too.
            return all.clear();
        }
        let surplus = all.entry(door).or_default();
        surplus.retain(|it| it.upgrade().is_some_and(|it| it.door() == Some(door)));
        surplus.push_back(Arc::downgrade(self));
        if surplus.len() > SURPLUS_MAX
            && let Some(oldest) = surplus.pop_front().and_then(|it| it.upgrade())
        {
            oldest.end();
        }
    }

    pub(crate) fn door(&self) -> Option<Door> {
        *self.door.lock()
    }
}
