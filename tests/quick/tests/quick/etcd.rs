//! Tests the everyday calls of the etcd API.

mod habits;
mod keys;
mod watches;
