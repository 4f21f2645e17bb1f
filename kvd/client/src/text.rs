//! Keys, values and transactions as text, as `kvctl` and the HTTP endpoint write and read them.

pub mod documents;
pub mod duration;
pub mod escape;
pub mod json;
pub mod size;
mod splitter;
pub mod transaction;
pub mod words;
