//! Tests users, roles and revocation.

mod http;
mod kvctl;
mod model;
mod revocation;
