//! Keys that know the type of their values.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::faithful;
use super::{State, View};

/// A key whose value is a `T`. It uses the same encoding as [`State::store`].
///
/// ```
/// use kvd_store::machine::{Key, State};
///
/// const SOLD: Key<u32> = Key::new("sold");
///
/// fn sell(state: &mut State<'_>) {
///     let sold = state.read(&SOLD).unwrap_or(0);
///     state.write(&SOLD, &(sold + 1));
/// }
/// ```
pub struct Key<T>(Cow<'static, [u8]>, PhantomData<fn() -> T>);

/// All keys with one beginning, whose values are a `T`. No other key may begin alike.
///
/// ```
/// use kvd_store::machine::{Prefix, State};
///
/// const JOBS: Prefix<String> = Prefix::new("job/");
///
/// fn push(state: &mut State<'_>, job: &String) {
///     // Big-endian numbers sort as their bytes do.
///     state.write(&JOBS.key(state.index().to_be_bytes()), job);
/// }
/// ```
#[derive(Debug)]
pub struct Prefix<T>(&'static str, PhantomData<fn() -> T>);

impl<T> Key<T> {
    /// The key with this name.
    #[must_use]
    pub const fn new(name: &'static str) -> Key<T> {
        Key(Cow::Borrowed(name.as_bytes()), PhantomData)
    }

    /// The whole key.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl<T> Prefix<T> {
    /// The keys with this beginning.
    #[must_use]
    pub const fn new(prefix: &'static str) -> Prefix<T> {
        Prefix(prefix, PhantomData)
    }

    /// The key that goes on with `rest`.
    pub fn key(&self, rest: impl AsRef<[u8]>) -> Key<T> {
        Key(
            [self.0.as_bytes(), rest.as_ref()].concat().into(),
            PhantomData,
        )
    }
}

impl<'a> View<'a> {
    /// The value of a key.
    ///
    /// # Panics
    /// It was written as another type, and cannot be decoded.
    pub fn read<T: DeserializeOwned>(&self, key: &Key<T>) -> Option<T> {
        self.value_of(key.bytes())
    }

    /// The keys with a prefix and their values, in order. `next_back` gives the last one.
    ///
    /// # Panics
    /// As for [`View::read`].
    pub fn read_all<T: DeserializeOwned>(
        &self,
        prefix: &Prefix<T>,
    ) -> impl DoubleEndedIterator<Item = (Key<T>, T)> + use<'a, T> {
        self.load_prefix(prefix.0.as_bytes())
            .map(|(key, value)| (Key(key.to_vec().into(), PhantomData), value))
    }
}

impl<'a> State<'a> {
    /// As [`View::read`]. It sees the writes of this command.
    pub fn read<T: DeserializeOwned>(&self, key: &Key<T>) -> Option<T> {
        self.view().read(key)
    }

    /// As [`View::read_all`]. It sees the writes of this command.
    pub fn read_all<'s, T: DeserializeOwned>(
        &'s self,
        prefix: &Prefix<T>,
    ) -> impl DoubleEndedIterator<Item = (Key<T>, T)> + use<'s, 'a, T> {
        self.view().read_all(prefix)
    }

    /// Sets a key. A value that would not be read back as it is undoes the command.
    pub fn write<T: Serialize + DeserializeOwned>(&mut self, key: &Key<T>, value: &T) {
        self.put_encoded(key.bytes(), value, |_, needs_outline| {
            faithful::encode_for(value, Some(faithful::is_same::<T>), needs_outline)
        });
    }

    /// Removes a key. Returns whether it existed.
    pub fn remove<T>(&mut self, key: &Key<T>) -> bool {
        self.delete(key.bytes())
    }
}

impl<T> fmt::Debug for Key<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key(\"{}\")", self.0.escape_ascii())
    }
}
