//! Compares foundings of five nodes under etcd's flags, from the starts until all five are ready.
//!
//! `etcd` must be in `target/tools/bin`.

use std::path::Path;
use std::time::Instant;

use kvd_tests::{EtcdHome, binaries, machine_facts, target_dir};

const ROUNDS: usize = 20;

fn main() {
    println!("{}", machine_facts());
    let programs = [binaries().kvd.clone(), target_dir().join("tools/bin/etcd")];
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (program, times) in programs.iter().zip(&mut times) {
            times.push(found(program));
        }
    }
    for (name, mut times) in ["kvd", "etcd"].into_iter().zip(times) {
        times.sort_by(f64::total_cmp);
        let (median, slowest) = (times[ROUNDS / 2], times[ROUNDS - 1]);
        println!("{name}: median {median:.2} s, slowest {slowest:.2} s");
    }
}

/// The time in seconds.
fn found(program: &Path) -> f64 {
    let homes = [(); 5].map(|()| EtcdHome::of(program));
    let entries = (1..)
        .zip(&homes)
        .map(|(n, home)| format!("n{n}=http://{}", home.peers));
    let list = entries.collect::<Vec<_>>().join(",");
    let began = Instant::now();
    let nodes: Vec<_> = (1..).zip(&homes).map(|(n, home)| {
        home.spawn(&format!(
            "KVD_LOG_SEGMENT_BYTES= etcd $PORTS --name n{n} --initial-advertise-peer-urls http://$PEERS --initial-cluster {list}"
        ))
    }).collect();
    for node in &nodes {
        node.wait_for_note(EtcdHome::READY);
    }
    began.elapsed().as_secs_f64()
}
