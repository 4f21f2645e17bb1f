//! The keys of a run in one store: the prefix, a random name, a slash and a number.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::fault::Fault;

/// The name of a run keeps it apart from all keys that exist, and from other runs.
const NAME_BYTES: usize = 6;
const NAME_LETTERS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// About as many keys are removed with one request, so that no store stalls.
const KEYS_PER_DELETE: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Keys {
    /// With the name of the run and the slash.
    pub(super) prefix: Bytes,
    pub(super) count: u64,
    /// Of a whole key.
    pub(super) bytes: usize,
    /// Keys that were handed out for puts and for gets.
    puts: AtomicU64,
    gets: AtomicU64,
    has_unknown_puts: AtomicBool,
}

impl Keys {
    pub(super) fn new(prefix: &[u8], count: u64, bytes: Option<usize>) -> Result<Keys, Fault> {
        let letter = |_| NAME_LETTERS[rand::random_range(..NAME_LETTERS.len())];
        let name: Vec<u8> = (0..NAME_BYTES).map(letter).collect();
        let prefix = Bytes::from([prefix, &name, b"/"].concat());
        let shortest = prefix.len() + (count - 1).to_string().len();
        if bytes.is_some_and(|bytes| bytes < shortest) {
            return Err(
                Fault::usage(format!("--key-bytes must be at least {shortest}"))
                    .with_known("a key holds the prefix, the name of the run, and a number")
                    .with_help("a shorter --prefix allows shorter keys"),
            );
        }
        Ok(Keys {
            prefix,
            count,
            bytes: bytes.unwrap_or(shortest),
            puts: AtomicU64::new(0),
            gets: AtomicU64::new(0),
            has_unknown_puts: AtomicBool::new(false),
        })
    }

    /// The key of the next put. Any `count` puts in a row write all keys. `buffer` saves an
    /// allocation once the previous key is dropped.
    pub(super) fn next_to_put(&self, buffer: &mut BytesMut) -> Bytes {
        self.in_turn(self.puts.fetch_add(1, Relaxed), buffer)
    }

    /// The key of the next get; as [`next_to_put`](Keys::next_to_put).
    pub(super) fn next_to_get(&self, buffer: &mut BytesMut) -> Bytes {
        // Half a pass ahead, so that a get does not find its key in a cache after the last put.
        self.in_turn(self.gets.fetch_add(1, Relaxed) + self.count / 2, buffer)
    }

    /// How many keys may exist.
    pub(super) fn written(&self) -> u64 {
        self.puts.load(Relaxed).min(self.count)
    }

    /// No put has had an effect.
    pub(super) fn forget_written(&self) {
        self.puts.store(0, Relaxed);
    }

    /// A put has failed, but may still take effect.
    pub(super) fn note_unknown_put(&self) {
        self.has_unknown_puts.store(true, Relaxed);
    }

    /// Whether keys may appear after they were removed.
    pub(super) fn has_unknown_puts(&self) -> bool {
        self.has_unknown_puts.load(Relaxed)
    }

    /// Replaces the number of each key in a message with dots, so that it fits all keys.
    pub(super) fn without_numbers(&self, message: &str) -> String {
        // Messages escape the user's prefix in several ways, but never the name and its slash.
        let name = String::from_utf8_lossy(&self.prefix[self.prefix.len() - NAME_BYTES - 1..]);
        let mut parts = message.split(&*name);
        let start = parts.next().unwrap_or_default().to_owned();
        parts.fold(start, |text, part| {
            let rest = part.trim_start_matches(|it: char| it.is_ascii_digit());
            format!("{text}{name}...{rest}")
        })
    }

    /// Ranges that cover all keys: each is its first key and the key after its last.
    pub(super) fn ranges(&self) -> impl ExactSizeIterator<Item = (Bytes, Bytes)> {
        let parts = self.written().div_ceil(KEYS_PER_DELETE).max(1);
        let step = self.count.div_ceil(parts);
        let bound = move |number: u64| {
            if number < self.count {
                self.key(number, &mut BytesMut::new())
            } else {
                // The colon follows the digits.
                [&self.prefix[..], b":"].concat().into()
            }
        };
        let parts = 0..self.count.div_ceil(step) as usize;
        parts.map(move |part| (bound(part as u64 * step), bound((part as u64 + 1) * step)))
    }

    fn in_turn(&self, turn: u64, buffer: &mut BytesMut) -> Bytes {
        self.key(shuffled(turn % self.count, self.count), buffer)
    }

    fn key(&self, mut number: u64, buffer: &mut BytesMut) -> Bytes {
        buffer.reserve(self.bytes);
        buffer.put_slice(&self.prefix);
        buffer.resize(self.bytes, b'0');
        let mut place = self.bytes;
        while number > 0 {
            place -= 1;
            buffer[place] = b'0' + (number % 10) as u8;
            number /= 10;
        }
        buffer.split().freeze()
    }
}

/// A permutation of `0..count` that looks random. Keys in their order would flatter a tree.
fn shuffled(mut number: u64, count: u64) -> u64 {
    let mask = count.next_power_of_two() - 1;
    let shift = mask.count_ones() / 2 + 1;
    // Each step permutes `0..=mask`, so repeating them leads back below `count`.
    loop {
        for odd in [0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9] {
            number = number.wrapping_mul(odd).wrapping_add(1) & mask;
            number ^= number >> shift;
        }
        if number < count {
            return number;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn one_pass_writes_every_key_and_the_ranges_cover_each_once() {
        for count in [1, 2, 10, 1_000, 25_001] {
            let keys = Keys::new(b"b/", count, None).unwrap();
            let mut buffer = BytesMut::new();
            let all: BTreeSet<Bytes> = (0..count).map(|_| keys.next_to_put(&mut buffer)).collect();
            assert_eq!(all.len() as u64, count);
            let sizes = keys
                .ranges()
                .map(|(start, end)| all.range(start..end).count() as u64);
            let sizes: Vec<u64> = sizes.collect();
            assert_eq!(sizes.iter().sum::<u64>(), count);
            assert!(sizes.iter().all(|size| *size <= KEYS_PER_DELETE));
        }
    }
}
