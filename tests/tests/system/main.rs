//! The system tier: namespaces, systemd, Chromium, packages, upgrades, outside programs and long
//! loops.
//!
//! `cargo test --workspace --test system` runs it. `KVD_TEST_LONG=1` selects the long forms.

mod addresses;
mod backup_jobs;
mod bench;
mod browser;
mod carriers;
mod chart;
mod completion;
mod container;
mod daily_work;
mod deployments;
mod doors;
mod doors_upgrade;
mod etcd;
mod etcd_upgrade;
mod event_source;
mod examples;
mod expiry;
mod flood;
mod floor;
mod from_etcd;
mod full_disk;
mod hanging;
mod http_clients;
mod install;
mod intermediate;
mod keys;
mod live_page;
mod locks;
mod machines;
mod memory;
mod model;
mod namespaces;
mod next_command;
mod openapi;
mod outside;
mod own_ca;
mod package_scripts;
mod packages;
mod prometheus;
mod readme;
mod released;
mod removals;
mod restart_loop;
mod rights_upgrade;
mod site;
mod slow;
mod slow_links;
mod stalled_network;
mod stress;
mod surroundings;
mod switch;
mod syncs;
mod tab;
mod timeline;
mod undo;
mod unit;
mod upgrade;
mod year;

fn need_etcd() -> Result<(), test_tier::Missing> {
    let [etcd, etcdctl] = kvd_tests::RealEtcd::programs();
    test_tier::need_programs(&[&etcd, &etcdctl])
}
