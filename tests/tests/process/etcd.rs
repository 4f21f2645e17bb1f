//! Tests the etcd API.

mod door;
