//! A backup job on another machine may be upgraded last, so a released `kvctl` must save the backups
//! of new nodes. Each feature that adds to snapshots is used here before the backup.

use std::path::Path;

use kvd_tests::{Cluster, EtcdAccess, EtcdHome, http_request};

use crate::released::{Release, with_each_since_0_1_2};

/// The newest version of snapshots that 0.1.2 reads. Only the long tier runs that release.
const READ_BY_0_1_2: u32 = 6;

fn snapshot_version(backup: &Path) -> u32 {
    const MAGIC: &[u8] = b"KVDSNAP\0";
    let bytes = std::fs::read(backup).expect("it was saved");
    let version =
        (0..bytes.len()).find_map(|start| bytes[start..].strip_prefix(MAGIC)?.first_chunk());
    u32::from_le_bytes(*version.expect("a backup has a snapshot"))
}

fn assert_restored_by(release: &Release, backup: &Path) {
    let old = Cluster::builder().nodes(1).programs(&release.programs);
    let restored = old.restored_from(backup).build();
    assert_eq!(restored.kvctl_line("get k").ok().trim_end(), "saved");
}

#[test]
fn released_programs_save_and_restore_a_backup_of_new_nodes() {
    with_each_since_0_1_2(|release| {
        // The state records which members take scheduled backups.
        let builder = Cluster::builder().nodes(1).set("backup", "dir", "backups");
        let mut cluster = builder.etcd(EtcdAccess::Plain).build();
        for line in [
            "set k first",
            "set k saved",
            "set leased held --ttl 1h",
            "cert issue app --prefix app/",
            "cert issue gone",
            "cert revoke gone",
            "auth enable",
        ] {
            cluster.kvctl_line(line).ok();
        }
        let password = ["user", "password", "app", "--password-stdin"];
        cluster.kvctl_with(&password, b"a long password").ok();

        cluster.programs = release.programs.clone();
        cluster.kvctl_line("backup save b").ok();
        let backup = cluster.home().join("b");
        assert_eq!(snapshot_version(&backup), READ_BY_0_1_2);
        assert_restored_by(release, &backup);
    });
}

#[test]
fn released_programs_save_and_restore_a_backup_under_the_flags_of_etcd() {
    with_each_since_0_1_2(|release| {
        let home = EtcdHome::of_kvd();
        let _node =
            home.start("etcd $PORTS --data-dir d --initial-cluster-token own --bcrypt-cost 4");
        home.run("kvctl --data-dir d set k saved").ok();
        let old = &release.programs.kvctl;
        let save = |file: &str| home.run(&format!("{old:?} -e unix:d/kvd.sock backup save {file}"));
        save("plain").ok();
        assert_eq!(snapshot_version(&home.file("plain")), READ_BY_0_1_2);
        assert_restored_by(release, &home.file("plain"));

        let user = br#"{"name": "ann", "password": "hashed with bcrypt"}"#;
        let added = http_request(home.clients, "POST", "/v3/auth/user/add", &[], user);
        assert_eq!(added.expect("it runs").code, 200);
        if release.version == "0.1.2" {
            // That release could not check the password. The upgrade guide names this limit.
            assert_ne!(save("users").code, 0);
        } else {
            save("users").ok();
            assert_restored_by(release, &home.file("users"));
        }
    });
}
