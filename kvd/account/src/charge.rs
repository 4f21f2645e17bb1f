//! Amounts of memory that count until they are dropped.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use crate::{Holder, SMALL_ANSWER_BYTES};

/// What memory is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The buffers that every connection has.
    Connection,
    /// Watchers, and other calls that may wait for ever.
    Watcher,
    /// Other requests that are not answered yet.
    Request,
    /// Answers that their client has not read.
    Answer,
}

/// Bytes by their kind.
#[derive(Debug, Default)]
pub(crate) struct Sums([AtomicUsize; 4]);

/// Memory of one holder. It is returned when this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Charge {
    pub(crate) holder: Arc<Holder>,
    pub(crate) kind: Kind,
    pub(crate) bytes: usize,
}

/// Identifies a value of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SharedValue {
    address: usize,
    pub(crate) bytes: usize,
}

/// One reader of a value of the store.
struct SharedCharge {
    holder: Arc<Holder>,
    value: SharedValue,
}

struct Guarded<B, G> {
    bytes: B,
    _guard: G,
}

/// Lets a guard last as long as these bytes, in whichever queue they wait.
pub fn attach(bytes: impl AsRef<[u8]> + Send + 'static, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Guarded {
        bytes,
        _guard: guard,
    })
}

impl Sums {
    pub(crate) fn of(&self, kind: Kind) -> usize {
        self.0[kind as usize].load(Relaxed)
    }

    pub(crate) fn total(&self) -> usize {
        self.0.iter().map(|sum| sum.load(Relaxed)).sum()
    }

    /// Returns the sum before.
    pub(crate) fn add(&self, kind: Kind, bytes: usize) -> usize {
        self.0[kind as usize].fetch_add(bytes, Relaxed)
    }

    /// Returns the sum before.
    pub(crate) fn subtract(&self, kind: Kind, bytes: usize) -> usize {
        self.0[kind as usize].fetch_sub(bytes, Relaxed)
    }
}

impl Charge {
    /// The amount.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// What it is for.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The holder that is charged.
    pub fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    /// The size of an answer that it could [cover](Charge::cover) now. A small one may pass anyway.
    pub fn room(&self) -> usize {
        let account = &self.holder.account;
        let free = account.room_before_queue().min(account.reserve());
        free.max(self.bytes)
    }

    /// Takes the size of an answer. Returns `false` if that must wait for [room](Holder::reserve) first.
    /// Any room is enough, and so is any charge that has waited.
    #[must_use]
    pub fn cover(&mut self, bytes: usize) -> bool {
        let may_take = self.bytes > 0
            || bytes <= SMALL_ANSWER_BYTES && self.holder.may_take(self.kind, bytes)
            || self.holder.account.room_before_queue() > 0;
        if may_take {
            self.resize(bytes);
        }
        may_take
    }

    /// Adds to the amount, whether there is room or not.
    pub fn grow(&mut self, bytes: usize) {
        self.resize(self.bytes + bytes);
    }

    /// Changes the amount, whether there is room or not.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes > before {
            self.holder.add(self.kind, bytes - before);
        } else if bytes < before {
            self.holder.subtract(self.kind, before - bytes);
        }
    }

    /// Takes the whole amount, and leaves an empty charge.
    pub fn take(&mut self) -> Charge {
        Charge {
            holder: self.holder.clone(),
            kind: self.kind,
            bytes: std::mem::take(&mut self.bytes),
        }
    }

    /// Lets the charge last as long as these bytes.
    pub fn attach(self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        attach(bytes, self)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Holder {
    /// Charges an answer that is a value of the store, and may outlast its key. The account counts it
    /// once. Each reader counts it in full, because each one keeps it alive.
    pub fn charge_shared(self: &Arc<Holder>, value: Bytes) -> Bytes {
        let shared = SharedValue {
            address: value.as_ptr().addr(),
            bytes: value.len(),
        };
        let mut values = self.account.shared_values.lock();
        let readers = values.entry(shared).or_default();
        *readers += 1;
        self.shared_values.lock().push(shared);
        self.add(Kind::Answer, shared.bytes);
        if *readers > 1 {
            self.account.sums.subtract(Kind::Answer, shared.bytes);
        }
        let charge = SharedCharge {
            holder: self.clone(),
            value: shared,
        };
        attach(value, charge)
    }
}

impl Drop for SharedCharge {
    fn drop(&mut self) {
        let SharedCharge { holder, value } = self;
        let mut values = holder.account.shared_values.lock();
        let mut own = holder.shared_values.lock();
        if let Some(place) = own.iter().position(|held| held == value) {
            own.swap_remove(place);
        }
        if let Some(readers @ 2..) = values.get_mut(value) {
            *readers -= 1;
            // The account keeps the value for the other readers.
            holder.sums.subtract(Kind::Answer, value.bytes);
        } else {
            values.remove(value);
            holder.subtract(Kind::Answer, value.bytes);
        }
    }
}

impl<B: AsRef<[u8]>, G> AsRef<[u8]> for Guarded<B, G> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}
