//! Tests the shapes of JSON.

use super::*;

#[test]
fn arrays_and_objects_give_the_same_pairs() {
    let records =
        json!([{ "key": "color", "value": "red" }, { "Value": "10", "KEY": "size", "note": [1] }]);
    for name in ["a.json", "a.jsonl"] {
        for content in [
            records.to_string(),
            format!("{records:#}"),
            format!("{:#}\n{:#}\n", records[0], records[1]),
            json!({ "a": 1, "items": records, "v": 1 }).to_string(),
        ] {
            assert_read(name, content, &[], &TWO, "`note`");
        }
    }
    assert_read(
        "a.json",
        "{\n\t\"color\": \"red\",\n\t\"size\": 10\n}",
        &[],
        &TWO,
        "as they are written",
    );
    assert_read(
        "a.json",
        r#"{"a": 3.50, "b": true}"#,
        &[],
        &[("a", "3.50"), ("b", "true")],
        "",
    );
    assert_read(
        "a.json",
        r#"[{"name": "a", "value": "1"}]"#,
        &["--key-column", "name"],
        &[("a", "1")],
        "",
    );
}

#[test]
fn one_object_that_may_be_a_record_or_flat_is_refused() {
    let content = r#"{"key": "a", "value": "b", "color": "red"}"#;
    assert_refused(
        "a.json",
        content,
        &[],
        &[
            "line 1",
            "`color`",
            "--format jsonl or --format json-object",
        ],
    );
    assert_read("a.json", content, &["--format", "jsonl"], &[("a", "b")], "");
    let flat = [("key", "a"), ("value", "b"), ("color", "red")];
    assert_read("a.json", content, &["--format", "json-object"], &flat, "");
}

#[test]
fn an_error_names_its_line() {
    for (content, why) in [
        (
            "[\n{\"key\": \"a\", \"value\": \"1\"},\n]",
            "line 3: is not JSON: a comma follows",
        ),
        (
            "[\n{\"key\": \"a\", \"value\": \"1\"}",
            "found the end of the file",
        ),
        ("[\n{\"key\": \"a\"}]", "line 2: has no \"value\""),
        (
            "[{\"key\": \"a\", \"value\": \"1\", \"value\": \"2\"}]",
            "has \"value\" twice",
        ),
        (
            "[{\"key\": 1, \"value\": \"1\"}]",
            "\"key\": expected a string",
        ),
        ("[[\"a\", \"1\"]]", "expected an object"),
        (
            "// note\n{}",
            "line 1: expected an object in JSON, but found the comment",
        ),
        (
            "{\"a\": \"1\",\n\"b\": null}",
            "line 2: the value of `b` is null",
        ),
        ("{\"a\": {\"b\": \"1\"}}", "is nested"),
        (" \n", "is empty"),
        ("{\"a\": 01}", "is not JSON"),
        ("{\"a\": \"1\"}\n{\"a\": \"2\"}\n", "line 1: has no \"key\""),
    ] {
        assert_refused("a.json", content, &[], &[why]);
    }
}

#[test]
fn the_output_of_a_failed_export_is_no_key() {
    let dir = tempdir();
    for format in ["json", "jsonl"] {
        let export = ["--context", "nope", "export", "-o", format];
        let failure = kvctl(dir.path(), &export).assert().failure();
        let failure = String::from_utf8_lossy(&failure.get_output().stdout);
        let parts = ["a failure of kvctl", "nope"];
        assert_refused("input", &*failure, &[], &parts);
        let cut = format!("{{\"key\":\"a\",\"value\":\"1\"}}\n{failure}");
        assert_refused("a.jsonl", cut, &[], &parts);
    }
}

#[test]
fn only_the_fields_of_kvctl_are_ignored_without_a_warning() {
    assert_warned("a.json", r#"{"host":"h","items":[]}"#, 0, "`host` beside");
    assert_read("a.json", r#"{"count":0,"items":[],"v":1}"#, &[], &[], "[]");
    let content = r#"{"key":"k","value":"v","v":"2","port":"80"}"#;
    assert_refused("a.json", content, &[], &["--format json-object"]);
}

#[test]
fn dumps_of_consul_and_etcd_are_decoded() {
    let pairs = [("a", "red"), ("b", "")];
    let export = r#"[{"key":"a","flags":0,"value":"cmVk"},{"key":"b","flags":0,"value":""}]"#;
    let api = r#"[{"LockIndex":0,"Key":"a","Flags":0,"Value":"cmVk","CreateIndex":5,"ModifyIndex":5},
        {"LockIndex":0,"Key":"b","Flags":0,"Value":null,"CreateIndex":5,"ModifyIndex":5}]"#;
    let first = r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"cmVk"}"#;
    let second = r#"{"key":"Yg==","create_revision":"3","mod_revision":"3","version":"1"}"#;
    let header = r#""header":{"revision":3,"raft_term":2}"#;
    let dump = format!(r#"{{{header},"kvs":[{first},{second}],"count":2}}"#);
    for content in [
        export,
        api,
        &dump,
        &format!("[{first},{second}]"),
        &format!("{first}\n{second}"),
    ] {
        for options in [&[][..], &["--base64"]] {
            assert_read("a.json", content, options, &pairs, "decoded");
        }
        assert_eq!(
            preview("a.json", content.as_bytes(), &[])["warnings"],
            json!([])
        );
    }
    assert_read(
        "a.json",
        first,
        &["--prefix", "p/"],
        &[("p/a", "red")],
        "etcd",
    );
    assert_read("a.json", format!("{{{header}}}"), &[], &[], "");
    assert_warned(
        "a.json",
        &dump.replace(r#""count":2"#, r#""more":true"#),
        2,
        "cut",
    );
    assert_refused(
        "a.json",
        export.replace("cmVk", "red!"),
        &[],
        &["not base64", "--raw"],
    );
    assert_read(
        "a.json",
        export,
        &["--format", "json", "--raw"],
        &[("a", "cmVk"), ("b", "")],
        "",
    );
}

#[test]
fn dump_without_any_value_is_refused() {
    let bare = r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1}"#;
    let full = r#"{"key":"Yg==","create_revision":3,"mod_revision":3,"value":"cmVk"}"#;
    for content in [format!(r#"{{"kvs":[{bare}]}}"#), format!("{bare}\n{bare}")] {
        assert_refused("a.json", content, &[], &["has no values", "--keys-only"]);
    }
    let pairs = [("a", ""), ("b", "red")];
    assert_read("a.json", format!("[{bare},{full}]"), &[], &pairs, "decoded");
}

#[test]
fn dump_is_never_decoded_in_part() {
    let export = |fields| {
        format!(r#"[{{"key":"a","flags":0,"value":"cmVk"}},{{"key":"b",{fields},"value":"cmVk"}}]"#)
    };
    let pairs = [("a", "red"), ("b", "red")];
    assert_read(
        "a.json",
        export(r#""flags":18446744073709552000"#),
        &[],
        &pairs,
        "Consul",
    );
    assert_refused("a.json", export(r#""note":0"#), &[], &["only some records"]);
    assert_read("a.json", export(r#""note":0"#), &["--base64"], &pairs, "");
}

#[test]
fn bare_items_of_kvctl_are_not_taken_for_a_dump_of_etcd() {
    let items = |key| {
        format!(
            r#"[{{"create_revision":2,"key":"{key}","mod_revision":2,"value":"8080","version":1}}]"#
        )
    };
    assert_read("a.json", items("db/port"), &[], &[("db/port", "8080")], "");
    assert_refused(
        "a.json",
        items("port"),
        &[],
        &["may be text, or base64", "--raw"],
    );
    let whole = format!(r#"{{"items":{},"v":1}}"#, items("port"));
    assert_read("a.json", whole, &[], &[("port", "8080")], "");
    assert_read(
        "a.json",
        r#"{"items":10,"kvs":"x"}"#,
        &[],
        &[("items", "10"), ("kvs", "x")],
        "",
    );
}
