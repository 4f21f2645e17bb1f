//! What nodes say to each other, and which of them take part. It is all pure.

#[cfg(feature = "server")]
pub mod addresses;
#[cfg(feature = "server")]
pub mod admission;
#[cfg(feature = "server")]
pub mod lineage;
pub mod wire;
