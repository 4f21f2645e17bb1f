//! Tests users, roles and revocation.

mod model;
