//! Keeps a command from storing what cannot be read back.

use std::any::TypeId;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::CodecError;
use super::codec::faithful::{self, ReadBack};
use super::codec::outline::Outline;
use super::codec::shape::Shape;

/// The checks of one command. Entries from before command version 7 run without them.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// Only in version 7 does the untyped `State::store` check its values. It has no decoder, so it
    /// learns how to read a type back from a `load` of the same command.
    readers: Option<RefCell<BTreeMap<TypeId, ReadBack>>>,
    /// Why the command is undone, whatever else it does.
    pub(crate) refusal: OnceCell<String>,
}

/// A value that is stored or loaded, for the simulator.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct TypeUse<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub type_name: &'static str,
    pub access: Access<'a>,
}

/// What a call knows of the enums and structs in its value.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub enum Access<'a> {
    Store {
        /// An entry that runs without checks has none.
        outline: Option<&'a Outline>,
    },
    Load {
        misreads: fn(&Outline, &[u8]) -> bool,
    },
}

impl Checks {
    /// The checks of release 0.1.2. They must not change: its logs hold their verdicts.
    pub(crate) fn of_version_7() -> Checks {
        Checks {
            readers: Some(RefCell::default()),
            ..Checks::default()
        }
    }

    pub(super) fn learn<T: DeserializeOwned>(&self) {
        let Some(readers) = &self.readers else {
            return;
        };
        let types = [
            typeid::of::<T>(),
            typeid::of::<&T>(),
            typeid::of::<&mut T>(),
        ];
        let reader: ReadBack = faithful::is_readable::<T>;
        readers.borrow_mut().extend(types.map(|it| (it, reader)));
    }

    /// Encodes a value for the untyped `State::store`.
    pub(super) fn encode_untyped<T: Serialize + ?Sized>(
        &self,
        value: &T,
        needs_outline: bool,
    ) -> Result<Shape, CodecError> {
        let Some(readers) = &self.readers else {
            return faithful::encode_unchecked(value, needs_outline);
        };
        let reader = readers.borrow().get(&typeid::of::<T>()).copied();
        faithful::encode_for(value, reader, needs_outline || reader.is_some())
    }

    pub(super) fn refuse(&self, why: String) {
        self.refusal.get_or_init(|| why);
        // The rest of the command might wait for the value in a loop.
        if cfg!(panic = "unwind") {
            std::panic::resume_unwind(Box::new(()));
        }
    }
}
