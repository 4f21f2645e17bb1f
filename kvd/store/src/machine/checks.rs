//! Keeps a command from storing what cannot be read back.

use std::any::TypeId;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::codec::faithful::{self, ReadBack};
use super::codec::outline::Outline;

/// What the checks of one command have learned. Entries that a release applies run without them.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    /// `State::store` takes types that cannot be decoded at all, such as `str`. So it learns how
    /// to read a type back from a `load` of the same command.
    readers: RefCell<BTreeMap<TypeId, ReadBack>>,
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
    pub(super) fn learn<T: DeserializeOwned>(&self) {
        let types = [
            typeid::of::<T>(),
            typeid::of::<&T>(),
            typeid::of::<&mut T>(),
        ];
        let reader: ReadBack = faithful::is_readable::<T>;
        self.readers
            .borrow_mut()
            .extend(types.map(|it| (it, reader)));
    }

    pub(super) fn reader_of<T: ?Sized>(&self) -> Option<ReadBack> {
        self.readers.borrow().get(&typeid::of::<T>()).copied()
    }

    pub(super) fn refuse(&self, why: String) {
        self.refusal.get_or_init(|| why);
        // The rest of the command might wait for the value in a loop.
        if cfg!(panic = "unwind") {
            std::panic::resume_unwind(Box::new(()));
        }
    }
}
