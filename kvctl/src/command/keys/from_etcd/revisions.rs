//! Groups the events of a watch by revision.

use bytes::Bytes;
use kvd_etcd_proto::{Event, EventType};

use super::batch::{Batch, Change};

/// Takes the events of all keys, and returns those with a prefix: one batch for each revision, or
/// several if it is too large for one.
pub(super) struct Revisions {
    prefix: Bytes,
    /// All changes up to this revision were returned.
    complete: u64,
    /// Changes of the next revision, once one of its events has come.
    open: Option<Batch>,
}

/// The watch has skipped or repeated a revision.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OutOfOrder {
    pub(super) expected: u64,
    pub(super) found: u64,
}

impl Revisions {
    pub(super) fn after(complete: u64, prefix: Bytes) -> Revisions {
        Revisions {
            prefix,
            complete,
            open: None,
        }
    }

    pub(super) fn complete(&self) -> u64 {
        self.complete
    }

    /// Forgets an incomplete revision, and returns the one at which a new watch must start.
    pub(super) fn restart(&mut self) -> u64 {
        self.open = None;
        self.complete + 1
    }

    /// Takes one message. The last revision of a fragment may go on in the next message.
    pub(super) fn take(
        &mut self,
        events: Vec<Event>,
        is_fragment: bool,
    ) -> Result<Vec<Batch>, OutOfOrder> {
        let mut ready = Vec::new();
        for event in events {
            let item = event.kv.unwrap_or_default();
            self.advance_to(item.mod_revision.cast_unsigned(), &mut ready)?;
            let open = self.open.get_or_insert_default();
            if item.key.starts_with(&self.prefix) {
                ready.extend(open.push(match EventType::of(event.kind) {
                    Some(EventType::Delete) => Change::delete(item.key),
                    // The key of a lost lease is copied again.
                    _ => Change {
                        must_exist: item.version > 1 && item.lease == 0,
                        ..Change::put(item)
                    },
                }));
            }
        }
        if !is_fragment {
            self.close(&mut ready);
        }
        Ok(ready)
    }

    /// Every revision changes a key, so none may be missing.
    fn advance_to(&mut self, found: u64, ready: &mut Vec<Batch>) -> Result<(), OutOfOrder> {
        if found > self.complete + 1 {
            self.close(ready);
        }
        let expected = self.complete + 1;
        if found == expected {
            Ok(())
        } else {
            Err(OutOfOrder { expected, found })
        }
    }

    fn close(&mut self, ready: &mut Vec<Batch>) {
        if let Some(batch) = self.open.take() {
            self.complete += 1;
            ready.extend((!batch.changes().is_empty()).then_some(batch));
        }
    }
}

#[cfg(test)]
mod tests {
    use kvd_etcd_proto::KeyValue;

    use super::*;

    /// The number of changes in each batch that these events complete.
    fn take(
        revisions: &mut Revisions,
        events: &[(i64, &'static str)],
        is_fragment: bool,
    ) -> Result<Vec<usize>, OutOfOrder> {
        let event = |&(mod_revision, key): &(i64, &'static str)| Event {
            kv: Some(KeyValue {
                key: key.into(),
                mod_revision,
                ..KeyValue::default()
            }),
            ..Event::default()
        };
        let batches = revisions.take(events.iter().map(event).collect(), is_fragment)?;
        Ok(batches.iter().map(|it| it.changes().len()).collect())
    }

    #[test]
    fn a_revision_is_one_batch_across_fragments() {
        let revisions = &mut Revisions::after(4, "a".into());
        let first = [(5, "a1"), (6, "other"), (7, "a1")];
        assert_eq!(take(revisions, &first, true), Ok(vec![1]));
        assert_eq!(revisions.complete(), 6);
        assert_eq!(take(revisions, &[(7, "a2")], false), Ok(vec![2]));
        assert_eq!(revisions.complete(), 7);
    }

    #[test]
    fn a_new_watch_repeats_the_incomplete_revision() {
        let revisions = &mut Revisions::after(4, Bytes::new());
        assert_eq!(take(revisions, &[(5, "a")], true), Ok(vec![]));
        assert_eq!(revisions.restart(), 5);
        assert_eq!(take(revisions, &[], false), Ok(vec![]));
        assert_eq!(take(revisions, &[(5, "a"), (5, "b")], false), Ok(vec![2]));
    }

    #[test]
    fn a_missing_revision_is_noticed() {
        let revisions = &mut Revisions::after(4, Bytes::new());
        let (expected, found) = (6, 7);
        let taken = take(revisions, &[(5, "a"), (7, "b")], false);
        assert_eq!(taken, Err(OutOfOrder { expected, found }));
    }
}
