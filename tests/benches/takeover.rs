//! Compares the takeover of 2 GB with etcd's restore and start, each until a read is answered.
//!
//! `etcd`, `etcdctl` and `etcdutl` must be in `target/tools/bin`.

use std::time::Instant;

use kvd_tests::etcd_calls::fill;
use kvd_tests::{EtcdHome, etcd_client, machine_facts, open_runtime, target_dir};

const KEYS: usize = 1_000_000;
/// Two of them fill a page of etcd.
const VALUE_BYTES: usize = 1_950;
const ETCD: &str = "real/etcd $PORTS --data-dir d --quota-backend-bytes 8000000000";
const CTL: &str = "real/etcdctl --endpoints $CLIENTS --command-timeout 60s";

fn main() {
    let home = EtcdHome::of_kvd();
    std::os::unix::fs::symlink(target_dir().join("tools/bin"), home.file("real"))
        .expect("the directory is new");
    let etcd = home.start(ETCD);
    open_runtime().block_on(async {
        let client = etcd_client(&format!("http://{}", home.clients), None);
        fill(&client, "k/", KEYS, vec![7; VALUE_BYTES].into()).await;
    });
    let size = home
        .run(&format!("{CTL} snapshot save s >&2; wc -c <s"))
        .ok();
    drop(etcd);
    println!("{}\n{} bytes", machine_facts(), size.trim());
    for _ in 0..3 {
        let (restore, start) = restore_and_start(&home, ETCD);
        let (_, takeover) = restore_and_start(&home, "etcd $PORTS --data-dir d");
        println!(
            "etcd {restore:.1} + {start:.1} s, kvd {takeover:.1} s, ratio {:.2}",
            takeover / (restore + start)
        );
    }
}

/// Both times, in seconds.
fn restore_and_start(home: &EtcdHome, line: &str) -> (f64, f64) {
    home.run("rm -r d; sync -f .").ok();
    let began = Instant::now();
    home.run("real/etcdutl snapshot restore s --data-dir d")
        .ok();
    let restored = Instant::now();
    let _server = home.start(line);
    let value = home.run(&format!("{CTL} get k/{:07}", KEYS - 1)).ok();
    assert!(value.len() > VALUE_BYTES);
    (
        (restored - began).as_secs_f64(),
        restored.elapsed().as_secs_f64(),
    )
}
