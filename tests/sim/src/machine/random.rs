//! Random choices for a generator of commands.

use rand::distr::uniform::{SampleRange, SampleUniform};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Random choices that follow from a seed. A generator of commands must use no other source, or the
/// seed of a failure does not repeat it.
///
/// ```
/// let mut random = kvd_sim::Random::new(7);
/// let amount: u32 = random.range(1..=100);
/// let account = random.pick(&["ann", "bob"]).to_owned();
/// let is_urgent = random.one_in(10);
/// assert_eq!(kvd_sim::Random::new(7).range(1..=100), amount);
/// # let _ = (account, is_urgent);
/// ```
#[derive(Debug)]
pub struct Random {
    rng: StdRng,
    /// The last result of `unique`.
    unique: u64,
}

impl Random {
    /// Creates the choices of a seed, for example to test a generator by itself.
    #[must_use]
    pub fn new(seed: u64) -> Random {
        Random {
            rng: StdRng::seed_from_u64(seed),
            unique: 0,
        }
    }

    /// Returns a number of a range, such as `0..10` or `-5..=5`.
    ///
    /// ```
    /// let dice: u8 = kvd_sim::Random::new(7).range(1..=6);
    /// assert!((1..=6).contains(&dice));
    /// ```
    ///
    /// # Panics
    /// The range is empty.
    #[track_caller]
    pub fn range<T: SampleUniform>(&mut self, range: impl SampleRange<T>) -> T {
        assert!(!range.is_empty(), "Random::range got an empty range");
        self.rng.random_range(range)
    }

    /// Returns 1, 2, 3 and so on, for ids that must not repeat. Each run begins at 1. A counter of
    /// the generator would not, so a seed would not repeat its run.
    ///
    /// ```
    /// let mut random = kvd_sim::Random::new(7);
    /// assert_eq!([random.unique(), random.unique()], [1, 2]);
    /// ```
    pub fn unique(&mut self) -> u64 {
        self.unique += 1;
        self.unique
    }

    /// Returns one of the items.
    ///
    /// # Panics
    /// There are no items.
    #[track_caller]
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        assert!(!items.is_empty(), "Random::pick got no items");
        items[self.range(0..items.len())].clone()
    }

    /// Returns true in one of `times` calls, on average.
    ///
    /// # Panics
    /// `times` is 0.
    #[track_caller]
    pub fn one_in(&mut self, times: u32) -> bool {
        assert!(times > 0, "Random::one_in got 0");
        self.range(0..times) == 0
    }
}
