//! Tests transactions that are too large, read too much, or would delete everything.

use kvd_tests::{Cluster, http_request, retry_for};

fn puts(count: usize, bytes: usize) -> Vec<u8> {
    let value = "x".repeat(bytes);
    (0..count)
        .flat_map(|key| format!("put k{key} {value}\n").into_bytes())
        .collect()
}

#[test]
fn transaction_that_no_segment_holds_is_refused() {
    let mut cluster = Cluster::builder()
        .set("log", "segment_bytes", "2MiB")
        .build();
    let run = |count| cluster.kvctl_with(&["txn", "--timeout", "30s"], &puts(count, 800_000));
    run(2).ok();
    // On a busy machine an attempt times out, and the outcome is then unknown.
    let refused = retry_for("an outcome", || Some(run(3)).filter(|it| it.code != 5)).expect_code(7);
    assert!(refused.stderr.contains("request of 24"), "{refused:?}");
    cluster.wait_converged();
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| node.assert_alive());
}

#[test]
fn written_limit_of_requests_holds_over_http_too() {
    let builder = Cluster::builder()
        .nodes(1)
        .set("limits", "value_bytes", "16KiB");
    let cluster = builder.set("limits", "request_bytes", "32KiB").build();
    let post = |count: usize| {
        let value = "x".repeat(16_000);
        let put = |key| serde_json::json!({ "put": { "key": format!("k{key}"), "value": value } });
        let body =
            serde_json::json!({ "then": (0..count).map(put).collect::<Vec<_>>() }).to_string();
        http_request(cluster.nodes[0].http, "POST", "/txn", &[], body.as_bytes()).expect("it runs")
    };
    assert_eq!(post(2).code, 200);
    let refused = post(3);
    assert_eq!(refused.code, 413);
    assert!(refused.text().contains("limit of 32768"), "{refused:?}");
}

#[test]
fn transaction_whose_reads_do_not_fit_changes_nothing() {
    let cluster = Cluster::builder().nodes(1).build();
    let pairs: String = (0..1024).map(|key| format!("q/{key}\tx\n")).collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    assert_eq!(
        cluster
            .kvctl_with(&["txn"], b"get q/*")
            .ok()
            .lines()
            .count(),
        1024
    );
    let steps = b"get q/*\nget q/1\ndel q/*";
    let refused = cluster.kvctl_with(&["txn"], steps).expect_code(7);
    assert!(refused.stderr.contains("1024 keys"), "{}", refused.stderr);
    let body = br#"{"then": [{"get": {"prefix": "q/"}}, {"get": {"key": "q/1"}}, {"del": {"key": "q/1"}}]}"#;
    let refused = http_request(cluster.nodes[0].http, "POST", "/txn", &[], body).expect("it runs");
    assert_eq!(refused.code, 400, "{}", refused.text());
    assert_eq!(cluster.kvctl_line("get q/1").ok().trim_end(), "x");
}

#[test]
fn empty_prefix_deletes_nothing_and_all_keys_must_be_named() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set k v").ok();
    let refused = cluster.kvctl_with(&["txn"], b"del *").expect_code(2);
    assert!(refused.stderr.contains("del-all"), "{}", refused.stderr);
    let both = "get *\ndel-all\n";
    assert_eq!(
        cluster
            .kvctl_with(&["txn", "--explain"], both.as_bytes())
            .ok(),
        both
    );
    assert_eq!(
        cluster.kvctl_with(&["txn"], both.as_bytes()).ok(),
        "get\tk\tv\ndel\t1\n"
    );
}

#[test]
fn transaction_with_a_request_id_runs_once() {
    let cluster = Cluster::builder().nodes(1).build();
    let run = |id, text: &str| cluster.kvctl_with(&["txn", "--request-id", id], text.as_bytes());
    for _ in 0..2 {
        assert_eq!(run("first", "incr n").ok(), "incr\t1\n");
    }
    run("first", "incr m").expect_code(7);
    run("second", "put k v 999").expect_code(7);
    assert_eq!(run("third", "incr n").ok(), "incr\t2\n");
}

#[test]
fn explained_text_runs_and_a_doubtful_semicolon_is_refused() {
    let cluster = Cluster::builder().nodes(1).build();
    let text = b"set 'a b/1' '1;' ; get 'a b/'*";
    let explained = cluster.kvctl_with(&["txn", "--explain"], text).ok();
    let ran = cluster.kvctl_with(&["txn"], explained.as_bytes());
    assert_eq!(ran.ok(), "put\t1\nget\ta b/1\t1;\n");
    let refused = cluster.kvctl_with(&["txn"], b"put a 1;").expect_code(2);
    assert!(refused.stderr.contains("a space before"), "{refused:?}");
}

#[test]
fn a_step_with_too_many_words_is_refused_with_the_remedy() {
    let cluster = Cluster::builder().nodes(1).build();
    for (text, remedy) in [
        ("put a 1; put b 2", "a space before a ;"),
        ("put name green tea", "needs quotes: \"green tea\""),
        ("put name hot green tea", "needs quotes: \"hot green tea\""),
        (
            "if value name = green tea\nput a 1",
            "needs quotes: \"green tea\"",
        ),
    ] {
        let refused = cluster.kvctl_with(&["txn"], text.as_bytes()).expect_code(2);
        assert!(refused.stderr.contains(remedy), "{refused:?}");
    }
}

#[test]
#[ignore = "slow"]
fn reads_are_not_cut_while_a_member_is_away() {
    let mut cluster = Cluster::start();
    let pairs: String = (0..1025).map(|key| format!("q/{key}\tx\n")).collect();
    cluster.kvctl_with(&["import", "-"], pairs.as_bytes()).ok();
    cluster.wait_converged();
    cluster.nodes.iter_mut().for_each(|node| node.stop());
    cluster.nodes[..2].iter_mut().for_each(|node| node.start());
    let run = |steps: &[u8]| cluster.kvctl_with(&["txn", "--timeout=60s"], steps);
    assert_eq!(run(b"get q/1").ok(), "get\tq/1\tx\n");
    let refused = run(b"get q/*\ndel q/*").expect_code(7);
    assert!(
        refused.stderr.contains("nothing was changed"),
        "{refused:?}"
    );
    assert_eq!(cluster.kvctl_line("get q/ --prefix --count").ok(), "1025\n");
}
