//! Tests `kvctl import --resume`.

use std::fs;

use kvd_tests::{Cluster, eventually};

#[test]
fn killed_import_continues_only_with_the_same_pairs() {
    let cluster = Cluster::builder().nodes(1).build();
    let write = |prefix: &str| {
        let pairs: String = (0..5000)
            .map(|number| format!("{prefix}{number:04}\tv\n"))
            .collect();
        fs::write(cluster.home().join("pairs.tsv"), &pairs).expect("a file");
        pairs
    };
    let resume = || {
        cluster
            .kvctl_line("import pairs.tsv --resume -o json")
            .json()
    };
    write("a");
    // At this rate, minutes pass before the most batches are in flight.
    let mut slow = cluster
        .kvctl_command(&["import", "pairs.tsv", "--batch=1", "--rate=1"])
        .spawn()
        .expect("kvctl starts");
    eventually("some progress", || {
        let files = fs::read_dir(cluster.home().join("imports")).into_iter();
        files
            .flatten()
            .flatten()
            .any(|file| file.path().extension().is_none())
    });
    slow.kill().expect("it runs");
    slow.wait().expect("it ends");

    write("b");
    assert_eq!(resume()["keys"], 5000);
    let pairs = write("a");
    assert_ne!(resume()["skipped"], 0);
    assert_eq!(cluster.kvctl_line("export a").ok(), pairs);
    cluster.kvctl_line("set a0000 v --if-version 1").ok();
    assert_eq!(resume()["skipped"], 0, "that import is complete");
    cluster
        .kvctl_with(&["import", "-", "--resume"], b"a\t1\n")
        .expect_code(2);
}
