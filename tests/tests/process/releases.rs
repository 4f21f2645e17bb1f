//! Tests that the data, paths and command lines of each release keep working.

mod data;
mod logs;
mod machines;
mod paths;
mod spellings;
mod version;
