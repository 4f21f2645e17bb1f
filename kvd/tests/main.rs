//! Tests of the node through its public interface. They are one program, so that the library is
//! linked once.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod config_messages;
mod join_directory;
mod join_identity;
mod library;
