//! The keys that the arguments `KEY`, `--prefix` and `--range` select.

use std::ffi::OsString;

use bytes::Bytes;
use kvd_api::command::KeyRange;

use crate::command::{argument, empty_range};
use crate::fault::Fault;

pub(super) fn range(key: &Bytes, prefix: bool, end: Option<OsString>) -> Result<KeyRange, Fault> {
    let start = key.clone();
    match end.map(argument) {
        Some(end) if end <= start => Err(empty_range(&start, &end)),
        Some(end) => Ok(KeyRange::Between { start, end }),
        None if prefix => Ok(KeyRange::Prefix(start)),
        None => Ok(KeyRange::Key(start)),
    }
}
