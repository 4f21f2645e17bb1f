//! Tests kvd as users run it: real processes on loopback, created and controlled with `kvctl`.
//!
//! These tests need no root and no other software, and wait for no long fixed time; the others are
//! in `system`. Those that take over 10 s run with `--ignored`. `KVD_TEST_LONG=1` selects the long
//! forms.

mod as_etcd;
mod cli;
mod clients;
mod cluster;
mod daemon;
mod etcd;
mod http;
mod monitoring;
mod releases;
mod resources;
mod security;
mod storage;
