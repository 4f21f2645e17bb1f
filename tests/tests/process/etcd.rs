//! Tests what the etcd API needs a real node for. The tests of the translation are in `kvd-etcd`.

mod auth;
mod calls;
mod door;
mod import;
mod keys;
mod neighbours;
mod operation;
mod shared;
mod slow_clients;
mod watches;
