//! Tests certificates, private keys, users and roles.

mod authority;
mod certificates;
mod deny;
mod ed25519;
mod group_access;
mod hosts;
mod key_files;
mod kinds;
mod renewal;
mod rights;
