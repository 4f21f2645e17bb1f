//! Tests the released form of kvd: real processes on loopback, created and controlled with `kvctl`.
//!
//! All these tests are in one program, so that it can limit the number of clusters that run at
//! once. `KVD_TEST_LONG=1` selects the long forms.

mod addresses;
mod authority;
mod backup;
mod bad_starts;
mod browser;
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
mod examples;
mod formats;
mod full_disk;
mod http_ports;
mod https;
mod install;
mod kill;
mod kvctl_commands;
mod lineage;
mod live;
mod machines;
mod majority_lost;
mod member;
mod metrics;
mod notify;
mod packages;
mod pages;
mod privileges;
mod prompt;
mod quorum;
mod renewal;
mod restart_loop;
mod resume;
mod rolling;
mod scenarios;
mod service;
mod shared;
mod site;
mod slow_disk;
mod small_log;
mod stress;
mod timeline;
mod token;
mod transfer;
mod unit;
mod upgrade;
mod year;
