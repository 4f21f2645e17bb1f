//! The jobs of the chart that need no Kubernetes.

use std::fs;

use kvd_tests::SelfStarted;

#[test]
fn new_cluster_neither_removes_nor_hides_the_backups_of_a_lost_one() {
    let mut all = SelfStarted::alone();
    let dir = all.file("backups");
    fs::create_dir(&dir).unwrap();
    let save = format!(
        "kvctl chart backup {dir:?} --keep 2 -e {} --timeout 60s",
        all.address(1)
    );
    let mut saved = Vec::new();
    for code_of_latest in [0, 1] {
        all.start(&[1]);
        for _ in 0..3 {
            all.run(2, &save).ok();
            saved.push(dir.join("latest").canonicalize().unwrap());
        }
        let inspected = all.run(2, &format!("kvctl chart inspect {dir:?}/latest"));
        assert_eq!(inspected.code, code_of_latest, "{}", inspected.stderr);
        assert_eq!(
            all.run(1, "kvctl auth admins")
                .ok()
                .matches("kvd-chart")
                .count(),
            1
        );
        all.wipe(&[1]);
    }
    let kept: Vec<_> = saved.iter().map(|file| file.exists()).collect();
    assert_eq!(kept, [false, true, true, false, true, true]);

    all.run(2, &format!("kvctl chart inspect {:?}", saved[2]))
        .ok();
    let missing = all
        .run(2, &format!("kvctl chart inspect {dir:?}/last"))
        .expect_code(2);
    assert!(
        missing.stderr.contains(".kvdbackup, latest"),
        "{}",
        missing.stderr
    );
}

#[test]
fn hook_takes_a_whole_snapshot_of_etcd() {
    let mut all = SelfStarted::alone();
    all.start(&[1]);
    let file = all.file("snapshot.db");
    all.wait_whole();
    let save = format!("kvctl --data-dir n1 backup save {file:?} --format etcd");
    all.run(1, &save).ok();
    let inspect = format!("kvctl chart inspect {file:?}");
    all.run(2, &inspect).ok();

    let mut bytes = fs::read(&file).unwrap();
    bytes[10_000] ^= 1;
    fs::write(&file, bytes).unwrap();
    let damaged = all.run(2, &inspect).expect_code(1);
    assert!(damaged.stderr.contains("SHA-256"), "{}", damaged.stderr);

    let pipe = all.run(2, "mkfifo p; kvctl chart inspect p").expect_code(2);
    assert!(pipe.stderr.contains("snapshot.db"), "{}", pipe.stderr);
}
