//! Bounds the depth and the size of a transaction while it is decoded. A check afterwards would
//! come too late for the stack and for memory.

use std::cell::Cell;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::{DEPTH_MAX, LONG_LIST_MAX, LONG_PARTS_MAX};
use crate::bounded::vec_at_most;

// Derived decoders pass no state to each other.
thread_local! {
    /// The lists that are being decoded, one inside the other.
    static DEPTH: Cell<usize> = const { Cell::new(0) };
    /// The elements of the lists that the outermost open list has completed so far.
    static PARTS: Cell<usize> = const { Cell::new(0) };
}

/// Decodes one list of a transaction. Each list of the outermost level may have [`LONG_PARTS_MAX`] parts
/// in all; [`limits::check`](crate::limits::check) bounds their sum.
pub(super) fn list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let depth = DEPTH.get();
    if depth == DEPTH_MAX {
        return Err(D::Error::custom("the transaction is nested too deeply"));
    }
    if depth == 0 {
        PARTS.set(0);
    }
    DEPTH.set(depth + 1);
    let list = vec_at_most::<D, T, LONG_LIST_MAX>(deserializer);
    DEPTH.set(depth);
    let list = list?;
    PARTS.set(PARTS.get() + list.len());
    if PARTS.get() <= LONG_PARTS_MAX {
        Ok(list)
    } else {
        Err(D::Error::custom("the transaction has too many parts"))
    }
}
