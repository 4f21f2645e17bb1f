//! The messages of etcd's v3 API, as protobuf and as the JSON of its gateway.
//!
//! The types are declared in Rust, so nothing needs `protoc`. Messages and fields have the names
//! and meanings that [etcd's documentation](https://etcd.io/docs/v3.6/dev-guide/api_reference_v3/)
//! gives them. A `oneof` is a set of ordinary fields, which is the same on the wire.
//!
//! [`Method`] lists the calls, and [`Error`] the refusals that clients recognise by their text. The
//! feature `client` adds a gRPC client.

#![forbid(unsafe_code)]

#[macro_use]
mod declare;

#[cfg(feature = "client")]
pub mod client;
pub mod json;

mod auth;
mod cluster;
mod concurrency;
mod error;
mod heads;
mod kv;
mod lease;
mod maintenance;
mod method;
mod watch;

pub use auth::*;
pub use cluster::*;
pub use concurrency::*;
pub use error::Error;
pub use heads::*;
pub use kv::*;
pub use lease::*;
pub use maintenance::*;
pub use method::Method;
pub use watch::*;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
