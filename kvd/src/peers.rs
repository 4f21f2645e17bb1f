//! What nodes say to each other, and which of them take part. It is all pure.

#[cfg(feature = "node")]
pub mod addresses;
#[cfg(feature = "node")]
pub mod admission;
#[cfg(feature = "node")]
pub mod lineage;
pub mod wire;
