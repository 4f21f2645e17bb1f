//! Tests what the etcd API needs a real node for. The tests of the translation are in `kvd-etcd`.

mod auth;
mod door;
mod habits;
mod import;
mod lagging;
mod model;
mod neighbours;
mod operation;
mod raw;
mod repetition;
mod shared;
mod slow_clients;
mod stops;
mod surroundings;
