//! The events that were last encoded for a watcher. Others of the same keys take them from here.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Weak;

use kvd_api::span::Span;
use kvd_read::Filter;
use kvd_store::view::View;
use parking_lot::Mutex;

use crate::wire::{Encoding, Listed};

/// Each list has at most the size of a slice.
const LISTS_MAX: usize = 8;

/// All that decides the events of a message. Rights do not: a watcher may read its span or ends.
pub(super) struct Asked {
    pub(super) view: Weak<View>,
    pub(super) span: Span,
    pub(super) revisions: RangeInclusive<u64>,
    pub(super) filter: Filter,
    pub(super) encoding: Encoding,
}

/// Lists, each with its last revision. The newest is the first.
#[derive(Default)]
pub(crate) struct Recent(Mutex<VecDeque<(Asked, u64, Listed)>>);

impl Recent {
    pub(super) fn find(&self, asked: &Asked) -> Option<(u64, Listed)> {
        let lists = self.0.lock();
        let (_, through, listed) = lists.iter().find(|(it, ..)| it == asked)?;
        Some((*through, listed.share()?))
    }

    pub(super) fn keep(&self, asked: Asked, through: u64, listed: &Listed) {
        if let Some(listed) = listed.share() {
            let mut lists = self.0.lock();
            lists.truncate(LISTS_MAX - 1);
            lists.push_front((asked, through, listed));
        }
    }
}

impl PartialEq for Asked {
    fn eq(&self, other: &Asked) -> bool {
        self.view.ptr_eq(&other.view)
            && self.revisions == other.revisions
            && (self.filter, self.encoding) == (other.filter, other.encoding)
            && self.span == other.span
    }
}
