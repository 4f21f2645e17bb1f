//! Stretches of time.

/// A time between two moments, in microseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stretch {
    pub(super) from_us: i64,
    pub(super) to_us: i64,
}

impl Stretch {
    pub(super) fn new(from_us: i64, to_us: i64) -> Stretch {
        Stretch { from_us, to_us }
    }

    /// Zero or less if the stretch is empty.
    pub(super) fn length_us(self) -> i64 {
        self.to_us - self.from_us
    }

    /// The part that lies in another stretch.
    pub(super) fn within(self, other: Stretch) -> Stretch {
        Stretch::new(self.from_us.max(other.from_us), self.to_us.min(other.to_us))
    }

    /// The parts that lie in none of the others, and are longer than `least_us`.
    pub(super) fn without(
        self,
        others: impl IntoIterator<Item = Stretch>,
        least_us: i64,
    ) -> Vec<Stretch> {
        let mut others: Vec<Stretch> = others.into_iter().collect();
        others.sort_by_key(|other| other.from_us);
        let (mut parts, mut from_us) = (Vec::new(), self.from_us);
        for other in others {
            parts.push(Stretch::new(from_us, other.from_us).within(self));
            from_us = from_us.max(other.to_us);
        }
        parts.push(Stretch::new(from_us, self.to_us));
        parts.retain(|part| part.length_us() > least_us);
        parts
    }
}
