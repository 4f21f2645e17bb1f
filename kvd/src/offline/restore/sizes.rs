//! The limits that a restored state needs. Limits are settings of nodes, so a backup has none.

use kvd_api::limits::CommandLimits;
use kvd_api::span::Span;
use kvd_store::Store;

/// The longest key and the longest value of a state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Longest {
    pub(crate) key_bytes: u64,
    pub(crate) value_bytes: u64,
}

impl Longest {
    pub(crate) fn of(store: &Store) -> Longest {
        let mut longest = Longest::default();
        let all = Span::From(Default::default());
        let items = store
            .visit_items(&all, store.revision())
            .expect("the present revision is kept");
        for item in items.flatten() {
            longest.key_bytes = longest.key_bytes.max(item.key.len() as u64);
            longest.value_bytes = longest.value_bytes.max(item.value_len() as u64);
        }
        longest
    }

    /// The keys of `[limits]` that these limits set too low, each with a value that is enough.
    pub(crate) fn beyond(self, key_bytes: u64, value_bytes: u64) -> Vec<(&'static str, u64)> {
        let all = [
            ("key_bytes", self.key_bytes, key_bytes),
            ("value_bytes", self.value_bytes, value_bytes),
        ];
        let too_low = all.into_iter().filter(|(_, bytes, limit)| bytes > limit);
        let in_kib = |bytes: u64| bytes.checked_next_multiple_of(1 << 10).unwrap_or(bytes);
        too_low
            .map(|(key, bytes, _)| (key, in_kib(bytes)))
            .collect()
    }

    /// As [`Longest::beyond`], for the default limits.
    pub(crate) fn beyond_defaults(self) -> Vec<(&'static str, u64)> {
        let limits = CommandLimits::default();
        self.beyond(limits.key_bytes as u64, limits.value_bytes as u64)
    }
}
