//! Tests the everyday calls of the etcd API.

mod keys;
mod watches;
