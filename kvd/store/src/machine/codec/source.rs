//! An input for postcard that tracks the offset, and fails before the stack overflows.

use std::cell::Cell;

use postcard::de_flavors::Flavor;

pub(super) struct Source<'a> {
    bytes: &'a [u8],
    pub(super) offset: Cell<usize>,
    /// The lowest address of the stack at which a byte is given. Each level of a recursive value
    /// takes a byte.
    stack_floor: usize,
    pub(super) is_too_deep: Cell<bool>,
}

impl<'a> Source<'a> {
    pub(super) fn new(bytes: &'a [u8], stack_bytes: usize) -> Source<'a> {
        Source {
            bytes,
            offset: Cell::new(0),
            stack_floor: stack_address().saturating_sub(stack_bytes),
            is_too_deep: Cell::new(false),
        }
    }

    #[inline]
    pub(super) fn rest(&self) -> &'a [u8] {
        &self.bytes[self.offset.get()..]
    }
}

#[inline]
fn stack_address() -> usize {
    let local = 0_u8;
    (&raw const local).addr()
}

impl<'a> Flavor<'a> for &'a Source<'_> {
    type Remainder = ();
    type Source = ();

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        self.try_take_n(1).map(|taken| taken[0])
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> postcard::Result<&'a [u8]> {
        if stack_address() < self.stack_floor {
            self.is_too_deep.set(true);
            return Err(postcard::Error::SerdeDeCustom);
        }
        let taken = self.rest().get(..count);
        let taken = taken.ok_or(postcard::Error::DeserializeUnexpectedEnd)?;
        self.offset.update(|it| it + count);
        Ok(taken)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.rest().len())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
