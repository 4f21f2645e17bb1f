//! Decides which connection loses its seat in a full lobby, and when.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// Connections in the lobby.
pub(super) const SEATS: usize = 64;

/// How long a connection is not displaced. Many clients that connect at once wait for each other.
const GRACE: Duration = Duration::from_secs(2);
/// The same in a crowd without certificates. The connections that wait for a seat form one queue,
/// which must move fast to reach the clients in it.
const SHORT_GRACE: Duration = Duration::from_millis(100);
/// This many connections are a crowd.
const CROWD: usize = SEATS / 2;

/// The connections in the lobby. Each has a `T`, which is dropped when it is displaced.
#[derive(Debug)]
pub(crate) struct Guests<T> {
    /// By number, and so the oldest first.
    seated: BTreeMap<u64, Guest<T>>,
    arrivals: u64,
    /// How many more connections have left the present crowd without a certificate than with one.
    strangers: usize,
}

#[derive(Debug)]
struct Guest<T> {
    from: IpAddr,
    arrived: Instant,
    _stay: T,
}

impl<T> Guests<T> {
    /// Returns the number of the connection.
    pub(crate) fn add(&mut self, from: IpAddr, now: Instant, stay: T) -> u64 {
        if self.seated.len() < CROWD {
            self.strangers = 0;
        }
        let guest = Guest {
            from,
            arrived: now,
            _stay: stay,
        };
        self.arrivals += 1;
        self.seated.insert(self.arrivals, guest);
        self.arrivals
    }

    /// Notes that a connection has left, whether or not it was displaced before.
    pub(crate) fn remove(&mut self, number: u64, is_client: bool) {
        self.seated.remove(&number);
        self.strangers = match is_client {
            true => self.strangers.saturating_sub(1),
            false => SEATS.min(self.strangers + 1),
        };
    }

    /// Displaces one connection, unless it is too young. Returns when to try again if no seat has
    /// become free by then.
    pub(super) fn displace(&mut self, now: Instant) -> Instant {
        let grace = match self.strangers < CROWD {
            true => GRACE,
            false => SHORT_GRACE,
        };
        if let Some((number, arrived)) = self.oldest_of_busiest_address() {
            if now < arrived + grace {
                return arrived + grace;
            }
            self.seated.remove(&number);
        }
        now + SHORT_GRACE
    }

    pub(crate) fn count(&self) -> usize {
        self.seated.len()
    }

    /// Returns its number and the time of its arrival.
    pub(crate) fn oldest_of_busiest_address(&self) -> Option<(u64, Instant)> {
        let mut seats = BTreeMap::<IpAddr, usize>::new();
        for guest in self.seated.values() {
            *seats.entry(guest.from).or_default() += 1;
        }
        let guests = self.seated.iter();
        let (number, guest) = guests.min_by_key(|(_, guest)| Reverse(seats[&guest.from]))?;
        Some((*number, guest.arrived))
    }
}

impl<T> Default for Guests<T> {
    fn default() -> Guests<T> {
        Guests {
            seated: BTreeMap::new(),
            arrivals: 0,
            strangers: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const QUIET: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const BUSY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    /// Number 1 is from the quiet address, and all others from the busy one.
    fn full(now: Instant) -> Guests<()> {
        let mut guests = Guests::default();
        guests.add(QUIET, now, ());
        for _ in 1..SEATS {
            guests.add(BUSY, now, ());
        }
        guests
    }

    /// A crowd of connections passes through one seat.
    fn pass(guests: &mut Guests<()>, now: Instant, is_client: bool) {
        for _ in 0..CROWD {
            guests.remove(guests.arrivals, is_client);
            guests.add(BUSY, now, ());
        }
    }

    #[test]
    fn the_oldest_connection_of_the_busiest_address_is_displaced_after_its_grace() {
        let now = Instant::now();
        let mut guests = full(now);
        assert_eq!(guests.displace(now + SHORT_GRACE), now + GRACE);
        assert_eq!(guests.seated.len(), SEATS);
        guests.displace(now + GRACE);
        assert!(guests.seated.keys().take(2).eq(&[1, 3]));
    }

    #[test]
    fn the_grace_is_short_while_strangers_outnumber_clients() {
        let now = Instant::now();
        let mut guests = full(now);
        pass(&mut guests, now, false);
        assert_eq!(guests.displace(now), now + SHORT_GRACE);
        pass(&mut guests, now, true);
        assert_eq!(guests.displace(now), now + GRACE);
    }

    #[test]
    fn probes_of_a_quiet_node_do_not_shorten_the_grace() {
        let (mut guests, now) = (Guests::default(), Instant::now());
        pass(&mut guests, now, false);
        assert_eq!(guests.displace(now), now + GRACE);
    }
}
