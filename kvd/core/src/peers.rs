//! What nodes say to each other, and which of them take part. It is all pure.

pub mod addresses;
pub mod admission;
pub mod lineage;
pub mod newcomer;
pub mod wire;
