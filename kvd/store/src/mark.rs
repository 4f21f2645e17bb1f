//! The author and the time of each present value. They stay with it, whatever the history drops.

use kvd_api::auth::{Principal, PrincipalRef, Role};
use kvd_api::command::{KeyRange, KeyValue};
use kvd_api::history::Authorship;
use serde::{Deserialize, Serialize};

use crate::map::CowMap;
use crate::store::Store;
use crate::transaction::elements;

/// Enough for milliseconds until the year 2109.
const TIME_BITS: u32 = 42;
/// With the time that makes 56 bits, which postcard writes in 8 bytes.
const AUTHORS_MAX: usize = (1 << 14) - 1;

/// The number of an author, and below it the time of day. 0 for a value without an author.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Mark(pub(crate) u64);

/// All who have written, numbered from 1 in the order of their first command.
#[derive(Debug, Clone, Default)]
pub(crate) struct Authors {
    pub(crate) by_number: CowMap<u64, Principal>,
    by_name: CowMap<String, Vec<(Role, u64)>>,
    /// The mark of the running command. It is no part of the state.
    pub(crate) mark: Mark,
}

impl Authors {
    /// Sets the mark of the next values.
    pub(crate) fn choose(&mut self, author: PrincipalRef<'_>, unix_ms: u64) {
        let mut namesakes = self.by_name.get(author.name).into_iter().flatten();
        let known = namesakes
            .find(|(role, _)| *role == author.role)
            .map(|(_, number)| *number);
        let number = known.or_else(|| self.add(author));
        self.mark = Mark(number.map_or(0, |number| {
            number << TIME_BITS | unix_ms.min((1 << TIME_BITS) - 1)
        }));
    }

    /// Returns the number of a new author, or `None` if there are too many.
    pub(crate) fn add(&mut self, author: PrincipalRef<'_>) -> Option<u64> {
        let number =
            (self.by_number.len() < AUTHORS_MAX).then(|| self.by_number.len() as u64 + 1)?;
        let mut namesakes = self.by_name.get(author.name).cloned().unwrap_or_default();
        namesakes.push((author.role, number));
        self.by_name.insert(author.name.to_owned(), namesakes);
        self.by_number.insert(number, author.to_owned());
        Some(number)
    }
}

impl Store {
    /// The first key of a range, with the author of its value. `None` if there is no key, or its
    /// value is older than the first [`Command::Guard`](kvd_api::command::Command::Guard).
    pub fn authored(&self, range: &KeyRange) -> Option<(KeyValue, Authorship)> {
        let (_, record) = elements(&self.data, range, None).next()?;
        let Mark(mark) = record.numbers().mark;
        let author = self.authors.by_number.get(&(mark >> TIME_BITS))?.clone();
        let unix_ms = mark % (1 << TIME_BITS);
        Some((record.to_item(), Authorship { author, unix_ms }))
    }
}
