//! Tests that the data, paths and command lines of each release keep working.

mod data;
mod paths;
mod spellings;
mod version;
