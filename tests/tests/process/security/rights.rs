//! Tests users, roles and revocation.

mod ends;
mod http;
mod kvctl;
mod model;
mod revocation;
