//! Tests the consistency checkers: with example histories, and by comparison with slow, simple
//! checkers.

mod agree;
mod etcd;
mod histories;
mod leases;
mod linearizable;
mod lock;
mod serial;
mod shared;
