//! Remembers recent logins, and says from them how long the next one must wait.
//!
//! Failures count three times: for the name at the address, for the name, and for the address. Only
//! the first delay grows long, so a guesser cannot lock out a user at another address. The other two
//! do not apply to a user who has logged in from its address before.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use kvd_api::rights::NAME_BYTES_MAX;

/// The most records. The one that was used longest ago makes room.
const RECORDS_MAX: usize = 8_192;

/// Failures are forgotten after this time without another one.
const MEMORY: Duration = Duration::from_secs(15 * 60);

/// The first delay. Each further failure doubles it.
const FIRST_DELAY: Duration = Duration::from_millis(250);

/// The longest delay for a name or an address, which honest users may share with a guesser.
pub(super) const SHARED_DELAY_MAX: Duration = Duration::from_secs(1);

/// The longest delay for one name at one address.
const OWN_DELAY_MAX: Duration = Duration::from_secs(16);

/// Who tries to log in, and from where.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Source {
    pub(super) address: IpAddr,
    name: String,
}

impl Source {
    pub(super) fn new(from: IpAddr, name: &str) -> Source {
        let address = match from.to_canonical() {
            // One machine usually has all addresses of a /64.
            IpAddr::V6(own) => Ipv6Addr::from_bits(own.to_bits() >> 64 << 64).into(),
            other => other,
        };
        let name = name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned();
        Source { address, name }
    }

    /// Whoever sets a password. No client has this address.
    pub(super) fn administrator() -> Source {
        Source::new(Ipv4Addr::UNSPECIFIED.into(), "")
    }

    fn subjects(&self) -> [Subject; 3] {
        [
            Subject::Both(self.clone()),
            Subject::Name(self.name.clone()),
            Subject::Address(self.address),
        ]
    }
}

/// What a check has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Right,
    Wrong,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Subject {
    Both(Source),
    Name(String),
    Address(IpAddr),
}

impl Subject {
    /// The delay after this many failures.
    fn delay(&self, failures: u32) -> Duration {
        let (free, most) = match self {
            Subject::Both(_) => (5, OWN_DELAY_MAX),
            Subject::Name(_) => (10, SHARED_DELAY_MAX),
            Subject::Address(_) => (20, SHARED_DELAY_MAX),
        };
        match failures.checked_sub(free) {
            Some(over) => most.min(FIRST_DELAY * (1 << over.min(16))),
            None => Duration::ZERO,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Record {
    failures: u32,
    failed_at: Option<Instant>,
    /// The number of its last check.
    turn: u64,
    has_succeeded: bool,
}

/// The place of a login in the line. The lowest goes first, so addresses take turns, and so do the
/// names at one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_suspect: bool,
    turn_of_address: u64,
    own_turn: u64,
}

#[derive(Default)]
pub(super) struct Records {
    by_subject: HashMap<Subject, Record>,
    turns: u64,
}

impl Records {
    pub(super) fn note(&mut self, source: &Source, outcome: Outcome, now: Instant) {
        self.turns += 1;
        for subject in source.subjects() {
            let mut record = self.get(&subject, now);
            record.turn = self.turns;
            match (outcome, &subject) {
                (Outcome::Wrong, _) => {
                    record.failures = record.failures.saturating_add(1);
                    record.failed_at = Some(now);
                }
                (Outcome::Right, Subject::Both(_)) => {
                    (record.failures, record.has_succeeded) = (0, true);
                }
                // A guesser must not clear its address with a password of its own.
                (Outcome::Right, _) => {}
            }
            self.by_subject.insert(subject, record);
            self.make_room();
        }
    }

    /// How long a login must still wait, and its rank.
    pub(super) fn judge(&self, source: &Source, now: Instant) -> (Duration, Rank) {
        let subjects = source.subjects();
        let records = subjects.each_ref().map(|subject| self.get(subject, now));
        let [own, _, address] = records;
        let counted = if own.has_succeeded { 1 } else { subjects.len() };
        let (mut wait, mut is_suspect) = (Duration::ZERO, false);
        for (subject, record) in subjects.iter().zip(records).take(counted) {
            let delay = subject.delay(record.failures);
            let passed = record.failed_at.map_or(delay, |at| now - at);
            wait = wait.max(delay.saturating_sub(passed));
            // Anybody can fail with the name of another.
            is_suspect |= !delay.is_zero() && !matches!(subject, Subject::Name(_));
        }
        let rank = Rank {
            is_suspect,
            turn_of_address: address.turn,
            own_turn: own.turn,
        };
        (wait, rank)
    }

    fn get(&self, subject: &Subject, now: Instant) -> Record {
        let mut record = self.by_subject.get(subject).copied().unwrap_or_default();
        if record.failed_at.is_some_and(|at| now - at >= MEMORY) {
            record.failures = 0;
        }
        record
    }

    fn make_room(&mut self) {
        if self.by_subject.len() <= RECORDS_MAX {
            return;
        }
        let oldest = self.by_subject.values().map(|record| record.turn).min();
        self.by_subject.retain(|_, it| Some(it.turn) != oldest);
    }
}
