//! Tests the consistency checkers: with example histories, and by comparison with slow, simple
//! checkers.

mod agree;
mod histories;
mod linearizable;
mod serial;
mod shared;
