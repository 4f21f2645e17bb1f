//! Tests the etcd API.

mod auth;
mod bad_input;
mod calls;
mod door;
mod keys;
mod locks;
mod operation;
mod slow_clients;
mod watches;
