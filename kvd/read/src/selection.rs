//! The keys of a span at one moment, which may lie between two steps of a transaction.

use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;
use std::vec::IntoIter;

use bytes::Bytes;
use kvd_api::span::Span;
use kvd_store::history::{Item, Keys, NotKept};
use kvd_store::view::View;

use crate::{Counts, Pace};

/// About how many keys a walk backwards holds. It reads them forwards.
const STRETCH_KEYS: usize = 48;

/// The keys of a span at one moment.
#[derive(Debug)]
pub struct Selection {
    /// The state, which has the revision.
    pub view: Arc<View>,
    /// The keys.
    pub span: Span,
    /// The revision that is read.
    pub revision: u64,
    /// The changes of the next revision that have happened already.
    pub written: Option<Arc<Written>>,
}

/// The change of one step, and the changes before it. Selections share this list.
#[derive(Debug)]
pub struct Written {
    span: Span,
    is_put: bool,
    earlier: Option<Arc<Written>>,
}

/// Goes through the keys of a selection.
pub(crate) enum Cursor<'a> {
    Forwards(Keys<'a>),
    /// Keys as they were before a transaction, with the changes of its steps so far.
    Changed {
        before: Peekable<Keys<'a>>,
        put: Peekable<IntoIter<Item<'a>>>,
        /// The parts of the span that no step has deleted. The next one is the last.
        parts: Vec<Span>,
    },
    Backwards {
        selection: &'a Selection,
        /// The end of the keys that are not read yet, if there are any.
        end: Option<Bound<&'a [u8]>>,
        stretch: Vec<Item<'a>>,
    },
}

impl Written {
    /// A put of the only key of a span, or a deletion of all its keys.
    pub fn new(span: Span, is_put: bool, earlier: Option<Arc<Written>>) -> Written {
        Written {
            span,
            is_put,
            earlier,
        }
    }
}

impl Drop for Written {
    /// A recursive drop of thousands of steps would overflow the stack.
    fn drop(&mut self) {
        let mut earlier = self.earlier.take();
        while let Some(mut last_use) = earlier.and_then(Arc::into_inner) {
            earlier = last_use.earlier.take();
        }
    }
}

impl Selection {
    /// The number of keys.
    ///
    /// # Errors
    /// The view does not have the revision.
    pub async fn count(&self, counts: &Counts, pace: &mut impl Pace) -> Result<u64, NotKept> {
        let (put, deleted) = self.changes(pace).await?;
        let created = put
            .iter()
            .filter(|item| item.create_revision > self.revision);
        let mut count = created.count() as u64;
        for part in parts_of(&self.span, deleted) {
            count += counts
                .count(&self.view.store, &part, self.revision, pace)
                .await?;
        }
        Ok(count)
    }

    /// The items that earlier steps have put into the span, and the overlapping spans that they have
    /// deleted.
    async fn changes(&self, pace: &mut impl Pace) -> Result<(Vec<Item<'_>>, Vec<&Span>), NotKept> {
        let (mut put, mut deleted) = (Vec::new(), Vec::new());
        let mut written = self.written.as_deref();
        while let Some(step) = written {
            written = step.earlier.as_deref();
            pace.step().await;
            let first_common = step.span.start().max(self.span.start());
            if !self.span.contains(first_common) || !step.span.contains(first_common) {
                continue;
            }
            if step.is_put {
                put.extend(
                    self.view
                        .store
                        .visit_items(&step.span, self.revision + 1)?
                        .flatten(),
                );
            } else {
                deleted.push(&step.span);
            }
        }
        Ok((put, deleted))
    }

    pub(crate) async fn cursor(&self, pace: &mut impl Pace) -> Result<Cursor<'_>, NotKept> {
        let before = self.keys(self.span.start(), self.span.end())?;
        let (mut put, deleted) = self.changes(pace).await?;
        if put.is_empty() && deleted.is_empty() {
            return Ok(Cursor::Forwards(before));
        }
        put.sort_unstable_by_key(|item| item.key);
        Ok(Cursor::Changed {
            before: before.peekable(),
            put: put.into_iter().peekable(),
            parts: parts_of(&self.span, deleted).into_iter().rev().collect(),
        })
    }

    /// The cursor for a descending order. It knows nothing of [`Selection::written`].
    pub(crate) fn cursor_backwards(&self) -> Result<Cursor<'_>, NotKept> {
        self.keys(self.span.start(), self.span.end())?;
        Ok(Cursor::Backwards {
            selection: self,
            end: Some(self.span.end()),
            stretch: Vec::new(),
        })
    }

    fn keys<'a>(&'a self, start: &[u8], end: Bound<&'a [u8]>) -> Result<Keys<'a>, NotKept> {
        self.view
            .store
            .visit_keys(Bound::Included(start), end, self.revision)
    }

    /// Reads the last keys before an end, and returns the end of the others.
    fn read_stretch<'a>(
        &'a self,
        end: Bound<&'a [u8]>,
        stretch: &mut Vec<Item<'a>>,
    ) -> Option<Bound<&'a [u8]>> {
        let last = match end {
            Bound::Included(key) | Bound::Excluded(key) => Some(key),
            Bound::Unbounded => None,
        };
        let start = self
            .view
            .store
            .key_before(last, STRETCH_KEYS, self.revision);
        let start = start.filter(|start| *start > self.span.start());
        let keys = self.keys(start.unwrap_or(self.span.start()), end);
        stretch.extend(
            keys.expect("the view has the revision")
                .filter_map(|(_, item)| item),
        );
        start.map(Bound::Excluded)
    }
}

/// What is left of a span without some others that overlap it, in order.
fn parts_of(span: &Span, mut without: Vec<&Span>) -> Vec<Span> {
    let key_after = |span: &Span| match span {
        Span::Key(key) => Some(Bytes::from([key, &[0][..]].concat())),
        Span::Between { end, .. } => Some(end.clone()),
        Span::From(_) => None,
    };
    without.sort_unstable_by_key(|other| other.start());
    let (mut parts, mut rest) = (Vec::new(), span.clone());
    for other in without {
        let (start, end) = (rest.start().clone(), other.start().clone());
        parts.extend((start < end).then(|| Span::Between {
            start: start.clone(),
            end,
        }));
        let Some(start) = key_after(other).map(|key| key.max(start)) else {
            return parts;
        };
        rest = match key_after(span) {
            Some(end) if start < end => Span::Between { start, end },
            Some(_) => return parts,
            None => Span::From(start),
        };
    }
    parts.push(rest);
    parts
}

impl<'a> Cursor<'a> {
    #[inline]
    pub(crate) async fn next(&mut self, pace: &mut impl Pace) -> Option<Item<'a>> {
        loop {
            pace.step().await;
            if let Some(item) = self.step()? {
                return Some(item);
            }
        }
    }

    /// `None` at the end. A step may find nothing.
    #[inline]
    fn step(&mut self) -> Option<Option<Item<'a>>> {
        match self {
            Cursor::Forwards(keys) => keys.next().map(|(_, item)| item),
            Cursor::Changed { before, put, parts } => {
                let Some((key, old)) = before.peek().copied() else {
                    return put.next().map(Some);
                };
                let new = put.next_if(|new| new.key <= key);
                if new.is_none_or(|new| new.key == key) {
                    before.next();
                }
                let is_passed = |part: &mut Span| part.start() <= key && !part.contains(key);
                while parts.pop_if(is_passed).is_some() {}
                let has_stayed = parts.last().is_some_and(|part| part.contains(key));
                Some(new.or(old.filter(|_| has_stayed)))
            }
            Cursor::Backwards {
                selection,
                end,
                stretch,
            } => {
                if stretch.is_empty() {
                    *end = selection.read_stretch((*end)?, stretch);
                }
                Some(stretch.pop())
            }
        }
    }
}
