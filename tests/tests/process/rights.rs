//! Tests users, roles and revocation.

mod http;
mod model;
mod revocation;
