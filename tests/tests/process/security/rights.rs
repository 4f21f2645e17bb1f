//! Tests users, roles and revocation.

mod ends;
mod http;
mod model;
mod revocation;
