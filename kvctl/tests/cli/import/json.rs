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
fn export_of_consul_is_decoded_only_on_request() {
    let export = |value| json!([{ "key": "a", "flags": 0, "value": value }]).to_string();
    assert_read("a.json", export("cmVk"), &["--base64"], &[("a", "red")], "");
    assert_refused("a.json", export("red!"), &["--base64"], &["not base64"]);
    assert_read("a.json", export("true"), &[], &[("a", "true")], "--base64");
}
