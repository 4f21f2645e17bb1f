//! Tests that the data of each release opens, and what the programs say about their version.

mod data;
mod logs;
mod machines;
mod version;
