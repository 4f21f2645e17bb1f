//! Filters, sorts and cuts the keys of a selection.
//!
//! A sort walks through the keys once. It sorts runs that each take little time, and merges them
//! while the list is read.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use itertools::Itertools as _;
use kvd_account::Charge;
use kvd_store::history::{Item, Kept, NotKept, Visits};

use crate::selection::Cursor;
use crate::{Pace, Selection};

/// The most keys of a run, and the fewest of a run that is not the last.
const RUN_KEYS: RangeInclusive<usize> = 32..=2_048;

/// The keys of a selection that an answer has.
#[derive(Debug)]
pub struct List {
    /// The keys before the filters.
    pub selection: Selection,
    /// Their [number](Selection::count).
    pub count: u64,
    /// The most keys of the answer.
    pub limit: u64,
    /// The revisions of the last write that pass.
    pub modified: RangeInclusive<u64>,
    /// The revisions of the creation that pass.
    pub created: RangeInclusive<u64>,
    /// The order of the answer.
    pub order: Order,
    /// A sort looks only at this many keys, the first ones.
    pub sorted_max: u64,
}

/// An order of keys. Equal ones ascend by key, in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Order {
    /// What is compared.
    pub by: SortBy,
    /// The greatest comes first.
    pub is_descending: bool,
}

/// What a sort compares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SortBy {
    /// The bytes of the key.
    #[default]
    Key,
    /// The number of writes.
    Version,
    /// The revision of the creation.
    Created,
    /// The revision of the last write.
    Modified,
    /// The bytes of the value.
    Value,
}

/// Reads a list that needs no sort.
pub struct InOrder<'a> {
    list: &'a List,
    cursor: Cursor<'a>,
    /// The keys that have passed the filters, and all that were seen.
    passed: u64,
    seen: u64,
}

/// A list that is sorted. It can be read more than once.
#[derive(Debug)]
pub struct Sorted {
    runs: Vec<Vec<Kept>>,
    order: Order,
    limit: usize,
    /// Whether the limit has left out keys.
    pub is_cut: bool,
    /// Its memory.
    pub charge: Charge,
}

impl Order {
    #[inline]
    fn compare(self, one: &Item<'_>, other: &Item<'_>) -> Ordering {
        let mut order = match self.by {
            SortBy::Key => one.key.cmp(other.key),
            SortBy::Version => one.version.cmp(&other.version),
            SortBy::Created => one.create_revision.cmp(&other.create_revision),
            SortBy::Modified => one.mod_revision.cmp(&other.mod_revision),
            SortBy::Value => one.value().cmp(&other.value()),
        };
        if self.is_descending {
            order = order.reverse();
        }
        order.then_with(|| one.key.cmp(other.key))
    }
}

impl List {
    /// The memory for which [`List::sort`] needs a charge; `None` if the list can be read
    /// [without a sort](List::in_order).
    pub fn sort_bytes(&self) -> Option<usize> {
        let can_walk = !self.order.is_descending || self.selection.written.is_none();
        if self.order.by == SortBy::Key && can_walk {
            return None;
        }
        let keys = self.count.min(self.sorted_max) as usize;
        let kept = if self.has_one_run() {
            keys.min(self.limit as usize)
        } else {
            keys
        };
        Some(kept * size_of::<Kept>() + keys.min(self.run_keys()) * size_of::<Item<'_>>())
    }

    /// Begins to read a list that needs no sort.
    ///
    /// # Errors
    /// The view does not have the revision.
    pub async fn in_order(&self, pace: &mut impl Pace) -> Result<InOrder<'_>, NotKept> {
        let cursor = if self.order.is_descending {
            self.selection.cursor_backwards()?
        } else {
            self.selection.cursor(pace).await?
        };
        Ok(InOrder {
            list: self,
            cursor,
            passed: 0,
            seen: 0,
        })
    }

    /// Sorts the list, in the memory of a charge of [`List::sort_bytes`].
    ///
    /// # Errors
    /// The view does not have the revision.
    pub async fn sort(&self, mut charge: Charge, pace: &mut impl Pace) -> Result<Sorted, NotKept> {
        let mut cursor = self.selection.cursor(pace).await?;
        let mut open = Vec::with_capacity(self.run_keys().min(self.count as usize));
        let mut runs: Vec<Vec<Kept>> = Vec::new();
        let mut passed = 0;
        for _ in 0..self.sorted_max.min(self.count) {
            let Some(item) = cursor.next(pace).await else {
                break;
            };
            if !self.passes(&item) {
                continue;
            }
            passed += 1;
            open.push(item);
            if open.len() == self.run_keys() {
                runs.extend(self.sort_run(&mut open, !self.has_one_run()));
            }
        }
        runs.extend(self.sort_run(&mut open, true));
        charge.resize(runs.iter().map(|run| size_of_val(&run[..])).sum());
        Ok(Sorted {
            runs,
            order: self.order,
            limit: self.limit as usize,
            is_cut: passed > self.limit,
            charge,
        })
    }

    /// Sorts and cuts the open run. Unless it is closed, further keys join the remaining ones.
    fn sort_run(&self, open: &mut Vec<Item<'_>>, closes: bool) -> Option<Vec<Kept>> {
        open.sort_unstable_by(|one, other| self.order.compare(one, other));
        open.truncate(self.limit as usize);
        closes.then(|| open.drain(..).map(|item| item.keep()).collect())
    }

    fn run_keys(&self) -> usize {
        (self.limit as usize)
            .saturating_mul(2)
            .clamp(*RUN_KEYS.start(), *RUN_KEYS.end())
    }

    /// Whether the limit is so low that one run can hold the best keys so far.
    fn has_one_run(&self) -> bool {
        self.limit as usize <= self.run_keys() / 2
    }

    #[inline]
    fn passes(&self, item: &Item<'_>) -> bool {
        self.modified.contains(&item.mod_revision) && self.created.contains(&item.create_revision)
    }
}

impl<'a> InOrder<'a> {
    /// The next key; `None` at the end.
    #[inline]
    pub async fn next(&mut self, pace: &mut impl Pace) -> Option<Item<'a>> {
        // The count saves the walk through later keys that did not exist yet.
        while self.seen < self.list.count && !self.is_cut() {
            let item = self.cursor.next(pace).await?;
            self.seen += 1;
            if self.list.passes(&item) {
                self.passed += 1;
                return (!self.is_cut()).then_some(item);
            }
        }
        None
    }

    /// At the end: whether the limit has left out keys.
    pub fn is_cut(&self) -> bool {
        self.passed > self.list.limit
    }
}

impl Sorted {
    /// Drops the keys in steps.
    pub async fn free(self, pace: &mut impl Pace) {
        for kept in self.runs.into_iter().flatten() {
            drop(kept);
            pace.step().await;
        }
    }

    /// The keys, in their order.
    pub fn items(&self) -> Visits<'_, Item<'_>> {
        let runs = self.runs.iter().map(|run| run.iter().map(Kept::item));
        let merged = runs.kmerge_by(|one, other| self.order.compare(one, other).is_lt());
        Box::new(merged.take(self.limit))
    }
}
