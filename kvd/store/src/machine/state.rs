//! The state of a state machine, as its own code reads and writes it.

use bytes::Bytes;
use kvd_api::command::KeyRange;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::type_name;

use super::checks::{Access, Checks, TypeUse};
use super::codec::outline::Outline;
use super::codec::shape::Shape;
use super::codec::{self, CodecError, faithful};

/// Keys and values borrowed from the state, in the order of the keys.
pub(crate) type Items<'a> = Box<dyn DoubleEndedIterator<Item = (&'a [u8], &'a Bytes)> + 'a>;

type Watcher<'a> = &'a dyn Fn(TypeUse<'_>);

/// Read access to the data of a state machine.
pub(crate) trait Read {
    fn get(&self, key: &[u8]) -> Option<&Bytes>;
    fn range(&self, range: &KeyRange) -> Items<'_>;
    fn count(&self, range: &KeyRange) -> u64;
}

/// Write access to the data of a state machine. All writes can be undone.
pub(crate) trait Write: Read {
    fn put(&mut self, key: Bytes, value: Bytes);
    fn delete(&mut self, key: &[u8]) -> bool;
}

/// The log position and version at which the code runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Context {
    pub(crate) index: u64,
    pub(crate) log_time_ms: u64,
    pub(crate) version: u32,
}

/// The state of a state machine, for one command to read and change.
///
/// It is an ordered map of bytes that belongs to this state machine alone: clients and other state
/// machines have no access. A key has 1 byte to 64 KiB, and a value at most 8 MiB. A command that
/// exceeds these limits is undone, and its client receives an error.
///
/// ```
/// use kvd_store::machine::{Key, State};
///
/// const VISITS: Key<u64> = Key::new("visits");
///
/// fn visit(state: &mut State<'_>) {
///     let visits = state.read(&VISITS).unwrap_or(0);
///     state.write(&VISITS, &(visits + 1));
/// }
/// ```
pub struct State<'a> {
    tree: &'a mut dyn Write,
    context: Context,
    pub(super) checks: Option<&'a Checks>,
    watcher: Option<Watcher<'a>>,
}

/// The state of a state machine between two commands, for reading.
///
/// ```
/// use kvd_store::machine::{Prefix, View};
///
/// const ACCOUNTS: Prefix<u64> = Prefix::new("account/");
///
/// fn total(view: &View<'_>) -> u64 {
///     view.read_all(&ACCOUNTS).map(|(_, balance)| balance).sum()
/// }
/// ```
#[derive(Clone, Copy)]
pub struct View<'a> {
    tree: &'a dyn Read,
    context: Context,
    checks: Option<&'a Checks>,
    watcher: Option<Watcher<'a>>,
}

impl std::fmt::Debug for State<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("State").field(&self.context).finish()
    }
}

impl std::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("View").field(&self.context).finish()
    }
}

impl<'a> View<'a> {
    pub(crate) fn new(tree: &'a dyn Read, context: Context) -> View<'a> {
        View {
            tree,
            context,
            checks: None,
            watcher: None,
        }
    }

    /// The same view, which reports each value that it loads.
    #[doc(hidden)]
    #[must_use]
    pub fn watched(self, watcher: Watcher<'a>) -> View<'a> {
        View {
            watcher: Some(watcher),
            ..self
        }
    }

    fn decoded<T: DeserializeOwned>(&self, key: &[u8], value: &[u8]) -> Option<T> {
        if let Some(watcher) = self.watcher {
            watcher(TypeUse {
                key,
                value,
                type_name: type_name::<T>(),
                access: Access::Load {
                    misreads: Outline::seems_misread::<T>,
                },
            });
        }
        let refuse = |error| match self.checks.zip(faithful::fault_of_type::<T>(value)) {
            Some((checks, why)) => {
                checks.refuse(format!("the value of {}: {why}", key.escape_ascii()))
            }
            // Another program may read these bytes, so going on would make a second history.
            None => panic!("the value of {}: {error}", key.escape_ascii()),
        };
        codec::decode(value).map_err(refuse).ok()
    }

    /// The value of a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&'a Bytes> {
        self.tree.get(key.as_ref())
    }

    /// Decodes the value that [`State::store`] wrote for this key. The bytes do not name their type:
    /// a `u32` that is loaded as `i32` gives another number. A [`Key`](super::Key) prevents that.
    ///
    /// # Panics
    /// The value cannot be decoded as `T`.
    #[deprecated(since = "0.1.3", note = "use `read` with a typed `Key` or `Prefix`")]
    pub fn load<T: DeserializeOwned>(&self, key: impl AsRef<[u8]>) -> Option<T> {
        self.value_of(key.as_ref())
    }

    pub(super) fn value_of<T: DeserializeOwned>(&self, key: &[u8]) -> Option<T> {
        self.checks.inspect(|it| it.learn::<T>());
        self.decoded(key, self.get(key)?)
    }

    /// The keys of a range with their values, in order.
    pub fn range(
        &self,
        range: &KeyRange,
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a Bytes)> + use<'a> {
        self.tree.range(range)
    }

    /// The keys with this prefix, in order, with their decoded values.
    /// Write the prefix as bytes, `b"job/"`, or use [`View::read_all`].
    ///
    /// # Panics
    /// The iterator panics at a value that cannot be decoded as `T`.
    pub fn load_prefix<T: DeserializeOwned>(
        &self,
        prefix: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], T)> + use<'a, T> {
        self.checks.inspect(|it| it.learn::<T>());
        let view = *self;
        self.range(&prefix_of(prefix))
            .filter_map(move |(key, value)| Some((key, view.decoded(key, value)?)))
    }

    /// The number of keys in a range. The cost does not depend on the number.
    #[must_use]
    pub fn count(&self, range: &KeyRange) -> u64 {
        self.tree.count(range)
    }

    /// Index of the last applied log entry.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.context.index
    }

    /// The time of the last applied entry; it stands still between writes. See
    /// [`State::log_time_ms`].
    #[must_use]
    pub fn log_time_ms(&self) -> u64 {
        self.context.log_time_ms
    }
}

impl<'a> State<'a> {
    pub(crate) fn new(
        tree: &'a mut dyn Write,
        context: Context,
        checks: Option<&'a Checks>,
    ) -> State<'a> {
        State {
            tree,
            context,
            checks,
            watcher: None,
        }
    }

    /// The same state, which reports each value that it stores or loads.
    #[doc(hidden)]
    pub fn watched<'w>(&'w mut self, watcher: Watcher<'w>) -> State<'w> {
        State {
            tree: &mut *self.tree,
            context: self.context,
            checks: self.checks,
            watcher: Some(watcher),
        }
    }

    /// Returns a read-only view. It includes the writes of this command.
    ///
    /// ```
    /// use kvd_store::machine::{Key, State, View};
    ///
    /// const SOLD: Key<u32> = Key::new("sold");
    ///
    /// fn sold(view: &View<'_>) -> u32 {
    ///     view.read(&SOLD).unwrap_or(0)
    /// }
    ///
    /// fn sell(state: &mut State<'_>) {
    ///     state.write(&SOLD, &(sold(&state.view()) + 1));
    /// }
    /// ```
    #[must_use]
    pub fn view(&self) -> View<'_> {
        View {
            tree: &*self.tree,
            checks: self.checks,
            watcher: self.watcher,
            context: self.context,
        }
    }

    /// The value of a key. It includes the writes of this command.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Bytes> {
        self.view().get(key)
    }

    /// Decodes the value that [`State::store`] wrote for this key. The bytes do not name their type:
    /// a `u32` that is loaded as `i32` gives another number. A [`Key`](super::Key) prevents that.
    ///
    /// # Panics
    /// The value cannot be decoded as `T`.
    #[deprecated(since = "0.1.3", note = "use `read` with a typed `Key` or `Prefix`")]
    pub fn load<T: DeserializeOwned>(&self, key: impl AsRef<[u8]>) -> Option<T> {
        self.view().value_of(key.as_ref())
    }

    /// The keys of a range with their values, in order.
    pub fn range<'s>(
        &'s self,
        range: &KeyRange,
    ) -> impl DoubleEndedIterator<Item = (&'s [u8], &'s Bytes)> + use<'s, 'a> {
        self.view().range(range)
    }

    /// The keys with this prefix, in order, with their decoded values.
    /// Write the prefix as bytes, `b"job/"`, or use [`View::read_all`].
    ///
    /// # Panics
    /// The iterator panics at a value that cannot be decoded as `T`.
    pub fn load_prefix<'s, T: DeserializeOwned>(
        &'s self,
        prefix: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'s [u8], T)> + use<'s, 'a, T> {
        self.view().load_prefix(prefix)
    }

    /// The number of keys in a range. The cost does not depend on the number.
    #[must_use]
    pub fn count(&self, range: &KeyRange) -> u64 {
        self.tree.count(range)
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) {
        let key = Bytes::copy_from_slice(key.as_ref());
        self.tree.put(key, value.into());
    }

    /// Encodes a value and sets the key to it. A value that cannot be encoded undoes the command.
    ///
    /// The value is not read back. If its type reads something else than it writes, a later load
    /// gives a wrong value or stops the node, and only the simulator finds that beforehand.
    ///
    /// [`State::write`] writes the same bytes, and refuses such a value. A command that it would
    /// refuse must keep this call for the entries of its older [`State::version`].
    #[deprecated(since = "0.1.3", note = "use `write` with a typed `Key` or `Prefix`")]
    pub fn store<T: Serialize + ?Sized>(&mut self, key: impl AsRef<[u8]>, value: &T) {
        self.put_encoded(key.as_ref(), value, |checks, needs_outline| {
            checks.encode_untyped(value, needs_outline)
        });
    }

    /// `encode` is for an entry with checks. Its second argument asks for an outline.
    pub(super) fn put_encoded<T: Serialize + ?Sized>(
        &mut self,
        key: &[u8],
        value: &T,
        encode: impl FnOnce(&Checks, bool) -> Result<Shape, CodecError>,
    ) {
        let encoded = match self.checks {
            Some(checks) => encode(checks, self.watcher.is_some()).map(|it| (it.bytes, it.outline)),
            None => codec::encode(value).map(|bytes| (bytes, None)),
        };
        let told = |error| format!("the value for {}: {error}", key.escape_ascii());
        match (encoded.map_err(told), self.checks) {
            (Ok((bytes, outline)), _) => {
                let outline = outline.as_ref();
                if let Some(watcher) = self.watcher {
                    watcher(TypeUse {
                        key,
                        value: &bytes,
                        type_name: type_name::<T>(),
                        access: Access::Store { outline },
                    });
                }
                self.put(key, bytes);
            }
            (Err(why), Some(checks)) => checks.refuse(why),
            (Err(why), None) => panic!("{why}"),
        }
    }

    /// Removes all keys with this prefix. Returns their number.
    pub fn delete_prefix(&mut self, prefix: impl AsRef<[u8]>) -> u64 {
        let (range, mut count) = (prefix_of(prefix.as_ref()), 0);
        let first = |state: &Self| state.range(&range).next().map(|(key, _)| key.to_vec());
        while let Some(key) = first(self) {
            count += u64::from(self.delete(key));
        }
        count
    }

    /// Removes a key. Returns whether it existed.
    pub fn delete(&mut self, key: impl AsRef<[u8]>) -> bool {
        self.tree.delete(key.as_ref())
    }

    /// Index of the log entry of this command. It is higher than that of every earlier command.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.context.index
    }

    /// The time of the log in milliseconds. It never decreases, advances while the cluster has a
    /// leader, and is the same on every replica. It is not the time of day.
    #[must_use]
    pub fn log_time_ms(&self) -> u64 {
        self.context.log_time_ms
    }

    /// The version of this command.
    #[must_use]
    pub fn version(&self) -> u32 {
        self.context.version
    }
}

fn prefix_of(prefix: &[u8]) -> KeyRange {
    KeyRange::Prefix(Bytes::copy_from_slice(prefix))
}
