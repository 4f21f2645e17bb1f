//! Tests `kvctl import` with a cluster: the imported values, and that a file with an error imports
//! nothing.

use kvd_tests::run_command;

use super::cluster;

#[test]
fn a_file_of_a_spreadsheet_arrives_as_its_cells() {
    let cluster = cluster();
    let file = cluster.home().join("cells.csv");
    let cells = b"\xef\xbb\xbfkey;value\r\nimp-csv/color;\"red; dark\"\r\nimp-csv/size;10\r\n";
    std::fs::write(&file, cells).expect("the test owns the directory");
    let message = cluster.kvctl(&["import", "cells.csv"]).ok();
    assert!(message.starts_with("imported 2 keys"), "{message}");
    assert!(message.contains("separated by semicolons"), "{message}");
    assert_eq!(
        cluster.kvctl(&["export", "imp-csv/"]).ok(),
        "imp-csv/color\tred; dark\nimp-csv/size\t10\n"
    );
}

/// Only some lines of the file end with a carriage return, so it may be part of their values.
#[test]
fn values_that_end_with_a_carriage_return_come_back_as_they_were() {
    let cluster = cluster();
    let file = cluster.home().join("ends.tsv");
    std::fs::write(&file, "imp-end/a\t1\r\nimp-end/b\t2\n").expect("the test owns the directory");
    cluster.kvctl(&["import", "ends.tsv", "-q"]).expect_code(2);
    assert_eq!(cluster.kvctl(&["ls", "imp-end/"]).ok(), "");
    let ran = cluster.kvctl(&["import", "ends.tsv", "--carriage-returns", "keep"]);
    ran.ok();
    let exported = cluster.kvctl(&["export", "imp-end/"]).ok();
    assert_eq!(exported, "imp-end/a\t1\\x0d\nimp-end/b\t2\n");
}

#[test]
fn a_fault_at_the_end_of_a_file_leaves_nothing_behind_and_a_pipe_says_what_it_wrote() {
    let cluster = cluster();
    let lines: String = (0..100).map(|n| format!("imp-bad/{n}\tv\n")).collect();
    let lines = lines + "no tab\n";
    std::fs::write(cluster.home().join("bad.tsv"), &lines).expect("the test owns the directory");
    let ran = cluster.kvctl(&["import", "bad.tsv"]).expect_code(2);
    assert!(ran.stderr.contains("line 101"), "{}", ran.stderr);
    assert!(ran.stderr.contains("nothing was written"), "{}", ran.stderr);
    assert_eq!(cluster.kvctl(&["ls", "imp-bad/"]).ok(), "");
    let ran = cluster.kvctl_with(&["import", "-"], lines.as_bytes());
    let ran = ran.expect_code(2);
    assert!(ran.stderr.contains("written before: 100"), "{}", ran.stderr);
}

/// The last value of the file exceeds the nodes' limit.
#[test]
fn a_value_above_the_limit_leaves_nothing_behind_either() {
    let cluster = cluster();
    let large = format!("imp-big/a\tv\nimp-big/b\t{}\n", "x".repeat(2 << 20));
    std::fs::write(cluster.home().join("big.tsv"), large).expect("the test owns the directory");
    let ran = cluster.kvctl(&["import", "big.tsv", "--batch", "1"]);
    let ran = ran.expect_code(7);
    assert!(ran.stderr.contains("line 2"), "{}", ran.stderr);
    assert_eq!(cluster.kvctl(&["ls", "imp-big/"]).ok(), "");
}

#[test]
fn every_format_of_export_and_the_json_of_get_can_be_imported() {
    let cluster = cluster();
    let lines = "imp-all/a\t=1+1\nimp-all/b\t'=1\nimp-all/c\t x,\"y\"\\x0d\\n\\\\\nimp-all/d\t\n";
    cluster.kvctl_with(&["import", "-"], lines.as_bytes()).ok();
    for line in [
        "export imp-all/ --format csv",
        "export imp-all/ -o csv",
        "--output=csv export imp-all/",
        "export imp-all/ --format json",
        "export imp-all/ -o jsonl",
        "get imp-all/ --prefix -o json",
    ] {
        let file = cluster.kvctl_line(line).ok();
        cluster.kvctl_line("del imp-all/ --prefix").ok();
        cluster.kvctl_with(&["import", "-"], file.as_bytes()).ok();
        assert_eq!(cluster.kvctl_line("export imp-all/").ok(), lines, "{line}");
    }
    let one = cluster.kvctl_line("get imp-all/a -o json").ok();
    let imported = cluster.kvctl_with(&["import", "-"], one.as_bytes()).ok();
    assert!(imported.starts_with("imported 1 key,"), "{imported}");
}

#[test]
fn csv_has_a_header_keeps_formulas_as_text_and_refuses_binary_values() {
    let cluster = cluster();
    let export = || cluster.kvctl_line("export imp-out/ --format csv");
    assert_eq!(export().ok(), "key,value\n");
    assert_eq!(
        cluster.kvctl_line("-o csv export imp-out/").ok(),
        "key,value\n"
    );
    cluster
        .kvctl_with(&["import", "-"], b"imp-out/a\t=1+1\n")
        .ok();
    assert_eq!(export().ok(), "key,value\nimp-out/a,\"'=1+1\"\n");
    cluster
        .kvctl_with(&["import", "-"], b"imp-out/b\t\\xff\n")
        .ok();
    let refused = export().expect_code(2);
    assert!(refused.stderr.contains("imp-out/b"), "{refused:?}");
    cluster
        .kvctl_line("export --format csv -o json")
        .expect_code(2);
}

#[test]
fn the_format_of_export_wins_over_the_variable() {
    let cluster = cluster();
    cluster.kvctl_line("set imp-var/a 1").ok();
    for (option, expected) in [
        ("-ocsv", "key,value\nimp-var/a,1\n"),
        ("--format=csv", "key,value\nimp-var/a,1\n"),
        ("--format=tsv", "imp-var/a\t1\n"),
    ] {
        let mut export = cluster.kvctl_command(&["export", "imp-var/", option]);
        export.env("KVCTL_OUTPUT", "json");
        assert_eq!(run_command(export, b"").ok(), expected);
    }
    cluster
        .kvctl_line("export --format json -o raw")
        .expect_code(2);
}
