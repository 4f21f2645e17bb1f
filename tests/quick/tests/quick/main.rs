//! The tests with real processes that `cargo test --workspace --test quick` selects. All others are
//! in `tests/tests/process`.

mod etcd;
mod member;
mod restore;
mod rights;
mod scenarios;
mod shared;
