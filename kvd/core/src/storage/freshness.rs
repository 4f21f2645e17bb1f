//! Records when a node last had every write that the cluster had acknowledged.
//!
//! Once a second a running node requests the commit index, as a linearizable read does. Once its
//! own log is durable up to that index, the node has everything that clients had been promised at
//! the time of the request. The file `freshness` keeps that time, so that `kvd recover plan` can
//! say what may be missing when a majority is lost.
//!
//! The file is never synced. After a power failure it may be older than it was, and then it
//! promises less.

/// Version of the file. The content is this number, six 64-bit numbers, and a CRC-32 of all before
/// it, little-endian.
const VERSION: u32 = 1;
const CONTENT_BYTES: usize = 4 + 3 * 16;
/// Length of the file.
pub const FILE_BYTES: usize = CONTENT_BYTES + 4;
/// Time between the moments that are kept to measure how much the cluster writes.
const SPAN_MS: u64 = 60_000;

/// A time, and how far the log reached then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// Milliseconds since 1970, by the clock of the node's machine.
    pub at_ms: u64,
    /// Everything that was acknowledged by then is at or below this index, and the node had it.
    pub index: u64,
}

/// The last such moment, and two earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Freshness {
    /// The last moment.
    pub newest: Moment,
    /// At most a minute before it.
    middle: Moment,
    /// A minute before that, or the first one.
    oldest: Moment,
}

impl Freshness {
    /// Adds a later moment.
    #[must_use]
    pub fn then(self, newest: Moment) -> Freshness {
        if self == Freshness::default() || newest.at_ms < self.newest.at_ms {
            // This is the first moment, or the clock was set back and time differences mean
            // nothing.
            return Freshness {
                newest,
                middle: newest,
                oldest: newest,
            };
        }
        let is_due = newest.at_ms - self.middle.at_ms >= SPAN_MS;
        Freshness {
            newest,
            middle: if is_due { newest } else { self.middle },
            oldest: if is_due { self.middle } else { self.oldest },
        }
    }

    /// Entries per second that the cluster wrote in the last one or two minutes, on average; `None`
    /// if too little time was observed.
    #[must_use]
    pub fn entries_per_second(&self) -> Option<u64> {
        let took_ms = self.newest.at_ms - self.oldest.at_ms;
        let entries = self.newest.index.saturating_sub(self.oldest.index);
        (took_ms >= 1_000).then(|| (entries.saturating_mul(1_000)).div_ceil(took_ms))
    }

    /// The content of the file.
    #[must_use]
    pub fn encode(&self) -> [u8; FILE_BYTES] {
        let mut bytes = [0; FILE_BYTES];
        bytes[..4].copy_from_slice(&VERSION.to_le_bytes());
        let moments = [self.newest, self.middle, self.oldest];
        let numbers = moments.iter().flat_map(|it| [it.at_ms, it.index]);
        for (place, number) in bytes[4..CONTENT_BYTES].chunks_exact_mut(8).zip(numbers) {
            place.copy_from_slice(&number.to_le_bytes());
        }
        let crc = crc32fast::hash(&bytes[..CONTENT_BYTES]);
        bytes[CONTENT_BYTES..].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Reads the content of the file; `None` if it is damaged.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Freshness> {
        let (content, crc) = bytes.split_last_chunk::<4>()?;
        let (version, numbers) = content.split_first_chunk::<4>()?;
        let is_whole = crc32fast::hash(content) == u32::from_le_bytes(*crc);
        if !is_whole || u32::from_le_bytes(*version) != VERSION {
            return None;
        }
        let mut numbers = numbers.as_chunks::<8>().0.iter().copied();
        let mut moment = || {
            let mut number = || numbers.next().map(u64::from_le_bytes);
            Some(Moment {
                at_ms: number()?,
                index: number()?,
            })
        };
        let (newest, middle, oldest) = (moment()?, moment()?, moment()?);
        let is_ordered = oldest.at_ms <= middle.at_ms && middle.at_ms <= newest.at_ms;
        is_ordered.then_some(Freshness {
            newest,
            middle,
            oldest,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64, index: u64) -> Moment {
        Moment {
            at_ms: seconds * 1_000,
            index,
        }
    }

    #[test]
    fn writes_of_the_last_minutes_give_the_rate() {
        let mut fresh = Freshness::default().then(at(1_000, 5));
        assert_eq!(fresh.entries_per_second(), None);
        // 10 a second for ten minutes, then 100.
        for second in 1..=600 {
            fresh = fresh.then(at(1_000 + second, 5 + 10 * second));
        }
        assert_eq!(fresh.entries_per_second(), Some(10));
        for second in 1..=180 {
            fresh = fresh.then(at(1_600 + second, 6_005 + 100 * second));
        }
        assert_eq!(fresh.entries_per_second(), Some(100));
        let set_back = fresh.then(at(10, 30_000));
        assert_eq!(set_back.entries_per_second(), None);
    }

    #[test]
    fn file_comes_back_and_a_damaged_one_says_nothing() {
        let fresh = Freshness::default().then(at(7, 1)).then(at(90, 2));
        let bytes = fresh.encode();
        assert_eq!(Freshness::decode(&bytes), Some(fresh));
        for place in 0..bytes.len() {
            let mut changed = bytes;
            changed[place] ^= 1;
            assert_eq!(Freshness::decode(&changed), None, "byte {place}");
            assert_eq!(Freshness::decode(&bytes[..place]), None);
        }
    }
}
