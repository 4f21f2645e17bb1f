//! Runs the commands of `etcdctl` against a real etcd and against kvd, and compares their output
//! and exit codes.
//!
//! [`output`] says what may differ.

mod auth;
mod cluster;
mod keys;
mod output;
mod session;

use kvd_tests::{Cluster, EtcdAccess, RealEtcd};
use test_tier::{long, skip};

use session::Session;

#[test]
fn commands_for_keys_print_what_they_print_with_etcd() {
    compare(&["n1"], |session| {
        keys::reads_and_writes(session);
        keys::transactions(session);
        keys::history(session);
        keys::leases(session);
        keys::locks(session);
        keys::elections(session);
        keys::mirror(session);
        if long() {
            keys::checks(session);
        }
    });
}

#[test]
fn commands_for_clusters_print_what_they_print_with_etcd() {
    compare(&["n1", "n2", "n3"], |session| {
        cluster::state(session);
        cluster::maintenance(session);
        cluster::alarms(session);
        cluster::leadership(session);
        cluster::members(session);
    });
}

#[test]
fn commands_for_users_and_roles_print_what_they_print_with_etcd() {
    compare(&["n1"], |session| {
        auth::roles(session);
        auth::users(session);
        auth::enabling(session);
        auth::rights(session);
        auth::disabling(session);
    });
}

fn compare(names: &[&str], script: fn(&mut Session)) {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    let found = differences(names, script);
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// Runs the script on both sides at the same time.
fn differences(names: &[&str], script: fn(&mut Session)) -> Vec<String> {
    let run = |urls| {
        let mut session = Session::new(urls);
        script(&mut session);
        session.transcript
    };
    let (etcd, kvd) = std::thread::scope(|scope| {
        let etcd = scope.spawn(|| {
            let members = RealEtcd::start_cluster(names);
            run(members.iter().map(RealEtcd::url).collect())
        });
        let cluster = Cluster::builder().nodes(names.len()).steady();
        let cluster = cluster.etcd(EtcdAccess::Plain).build();
        let kvd = run(cluster.etcd_urls());
        (etcd.join().expect("the script runs on etcd"), kvd)
    });
    println!("{} outputs compared", etcd.len());
    assert_eq!(etcd.len(), kvd.len());
    let pairs = etcd.iter().zip(&kvd).filter(|(one, other)| one != other);
    pairs
        .map(|((line, etcd), (_, kvd))| {
            format!("mismatch in etcdctl {line}\n--- etcd\n{etcd}\n--- kvd\n{kvd}\n")
        })
        .collect::<Vec<_>>()
}
