//! Scheduled backups that pile up, because their hook fails.

use std::process::Command;

use kvd_tests::{Cluster, eventually, run_command};

use super::disks::with_own_mounts;

const RESERVE_BYTES: u64 = 3 << 20;

#[test]
fn backups_leave_the_reserve_free() {
    with_own_mounts(|| {
        let cluster = Cluster::builder()
            .nodes(1)
            .set("log", "reserve_bytes", RESERVE_BYTES.to_string())
            .build();
        for key in ["a", "b"] {
            cluster
                .kvctl_with(&["set", key, "-"], &vec![b'x'; 900_000])
                .ok();
        }
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=8M", "tmpfs", "/mnt"]);
        run_command(mount, b"").ok();
        cluster.nodes[0].configure(&[
            ("backup", "dir", "/mnt".into()),
            ("backup", "every", "1s".into()),
            ("backup", "hook", "/bin/false".into()),
        ]);
        cluster.kvctl_line("node reload").ok();
        eventually("the disk to be full", || {
            let health = cluster.kvctl_line("health").text();
            health.to_lowercase().contains("no space")
        });
        let files = std::fs::read_dir("/mnt").expect("it is mounted").flatten();
        let files =
            files.filter(|file| file.path().extension().is_some_and(|it| it == "kvdbackup"));
        // A third one of 1.8 MB would fit on the disk, but not beside the reserve.
        assert_eq!(files.count(), 2);
    });
}
