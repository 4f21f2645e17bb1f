//! A backup job on another machine may be upgraded last, so a released `kvctl` must save the backups
//! of new nodes. Each feature that adds to snapshots is used here before the backup.

use std::path::Path;

use kvd_tests::{Cluster, EtcdAccess, EtcdHome, http_request};

use crate::released::{Release, with_0_1_4};

fn assert_restored_by(release: &Release, backup: &Path) {
    let old = Cluster::builder().nodes(1).programs(&release.programs);
    let restored = old.restored_from(backup).build();
    assert_eq!(restored.kvctl_line("get k").ok().trim_end(), "saved");
}

#[test]
fn released_programs_save_and_restore_a_backup_of_new_nodes() {
    with_0_1_4(|release| {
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
        assert_restored_by(release, &backup);
    });
}

#[test]
fn released_programs_save_and_restore_a_backup_under_the_flags_of_etcd() {
    with_0_1_4(|release| {
        let home = EtcdHome::of_kvd();
        let _node =
            home.start("etcd $PORTS --data-dir d --initial-cluster-token own --bcrypt-cost 4");
        home.run("kvctl --data-dir d set k saved").ok();
        let old = &release.programs.kvctl;
        let save = |file: &str| home.run(&format!("{old:?} -e unix:d/kvd.sock backup save {file}"));
        save("plain").ok();
        assert_restored_by(release, &home.file("plain"));

        let user = br#"{"name": "ann", "password": "hashed with bcrypt"}"#;
        let added = http_request(home.clients, "POST", "/v3/auth/user/add", &[], user);
        assert_eq!(added.expect("it runs").code, 200);
        save("users").ok();
        assert_restored_by(release, &home.file("users"));
    });
}
