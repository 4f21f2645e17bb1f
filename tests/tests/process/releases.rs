//! Tests that the data of each release keeps working.

mod data;
mod logs;
mod machines;
mod spellings;
mod version;
