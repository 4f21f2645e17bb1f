//! Tests what applications use: the Rust client, transactions, watches, leases and locks.

mod apply;
mod batches;
mod coordination;
mod coordination_pages;
mod everyday;
mod lock_descendants;
mod lock_storm;
mod lock_terminal;
mod locks;
mod past;
mod services;
mod transactions;
mod undo;
mod watch_clients;
