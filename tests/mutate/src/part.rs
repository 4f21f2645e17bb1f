//! Divides the mutants into parts for the long tier.

use std::str::FromStr;

use crate::Mutant;

/// Some of the mutants of one [package](Mutant::package): `kvd-core:2/5` is the second fifth.
#[derive(Clone, Debug)]
pub struct Part {
    package: String,
    /// From 1 to `count`.
    number: usize,
    count: usize,
}

impl Part {
    /// The mutants of this part. Those with the same suites stay together, because each suite also
    /// runs once without a mutant.
    #[must_use]
    pub fn select(&self, mut all: Vec<Mutant>) -> Vec<Mutant> {
        all.retain(|mutant| mutant.package() == self.package);
        all.sort_by(|one, other| one.suites.cmp(&other.suites));
        let end_of = |number| all.len() * number / self.count;
        all[end_of(self.number - 1)..end_of(self.number)].to_vec()
    }

    fn parse(text: &str) -> Option<Part> {
        let (package, share) = text.split_once(':')?;
        let (number, count) = share.split_once('/')?;
        let part = Part {
            package: package.to_owned(),
            number: number.parse().ok()?,
            count: count.parse().ok()?,
        };
        (1..=part.count).contains(&part.number).then_some(part)
    }
}

impl FromStr for Part {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Part, Self::Err> {
        Part::parse(text).ok_or("expected a package and a share, such as kvd-core:2/5")
    }
}
