//! Tests kvd as users run it: real processes on loopback, created and controlled with `kvctl`.
//!
//! These tests need no root and no other software, and wait for no long fixed time; the others are
//! in `system`. `KVD_TEST_LONG=1` selects the long forms.

mod authority;
mod backup;
mod bad_starts;
mod catch_up;
mod certificates;
mod contexts;
mod control;
mod coordination;
mod damage;
mod demo;
mod deny;
mod descriptors;
mod discard;
mod diverge;
mod event_source;
mod examples;
mod formats;
mod http_ports;
mod https;
mod kill;
mod kvctl_commands;
mod limits;
mod lineage;
mod live;
mod live_data;
mod locks;
mod majority_lost;
mod member;
mod metrics;
mod notify;
mod pages;
mod prompt;
mod quorum;
mod released_data;
mod renewal;
mod resume;
mod rolling;
mod scenarios;
mod segments;
mod service;
mod shared;
mod slow_disk;
mod stress;
mod timeline;
mod token;
mod transactions;
mod transfer;
mod version;
mod watchers;
