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
    let kept = Vec::from_iter(saved.iter().map(|file| file.exists()));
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
