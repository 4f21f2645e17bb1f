//! Tests `kvctl import` with files from other systems and spreadsheets. `--dry-run` needs no
//! cluster and prints what would be written.

mod dotenv;
mod json;
mod tables;

use serde_json::{Value, json};

use super::*;

/// The output of a dry run for a file with this name and content.
fn preview(name: &str, content: &[u8], options: &[&str]) -> Value {
    let dir = tempdir();
    fs::write(dir.path().join(name), content).unwrap();
    let words = [&["import", name, "--dry-run", "-o", "json"], options].concat();
    let ran = kvctl(dir.path(), &words).assert().success();
    serde_json::from_slice(&ran.get_output().stdout).unwrap()
}

#[track_caller]
fn assert_pairs(preview: &Value, expected: &[(&str, &str)]) {
    let pair = |(key, value): &(&str, &str)| json!({ "key": key, "value": value });
    let expected: Value = expected.iter().map(pair).collect();
    assert_eq!(preview["first"], expected);
}

/// Checks the pairs of a file, and that the summary or a warning has the text `said`.
#[track_caller]
fn assert_read(
    name: &str,
    content: impl AsRef<[u8]>,
    options: &[&str],
    pairs: &[(&str, &str)],
    said: &str,
) {
    let preview = preview(name, content.as_ref(), options);
    assert_pairs(&preview, pairs);
    let told = format!("{} {}", preview["understood"], preview["warnings"]);
    assert!(told.contains(said), "{told}");
}

/// Checks that a file is refused before any request, with a message that has all these parts.
#[track_caller]
fn assert_refused(name: &str, content: impl AsRef<[u8]>, options: &[&str], parts: &[&str]) {
    let dir = tempdir();
    fs::write(dir.path().join(name), content).unwrap();
    let message = stderr(
        dir.path(),
        &[&["import", name, "--dry-run"], options].concat(),
        2,
    );
    for part in parts.iter().chain(&["nothing was written"]) {
        assert!(message.contains(part), "no {part} in {message}");
    }
}

/// Checks that a file gives this many keys, and a warning with the text `said`.
#[track_caller]
fn assert_warned(name: &str, content: &str, keys: u64, said: &str) {
    let preview = preview(name, content.as_bytes(), &[]);
    assert_eq!(preview["keys"], keys, "{content}");
    assert!(preview["warnings"].to_string().contains(said), "{preview}");
}

const TWO: [(&str, &str); 2] = [("color", "red"), ("size", "10")];

#[test]
fn files_of_other_systems_give_the_same_pairs() {
    let files: [(&str, &[u8]); 8] = [
        ("crlf.tsv", b"color\tred\r\nsize\t10\r\n"),
        ("bom.txt", b"\xef\xbb\xbfcolor\tred\nsize\t10\n"),
        (
            "utf16.tsv",
            b"\xff\xfec\0o\0l\0o\0r\0\t\0r\0e\0d\0\n\0s\0i\0z\0e\0\t\x001\x000\0\n\0",
        ),
        ("blank_end.tsv", b"color\tred\nsize\t10\n\n"),
        ("comma.csv", b"color,red\nsize,10\n"),
        ("semicolon.CSV", b"\xef\xbb\xbfcolor;\"red\"\r\nsize;10\r\n"),
        ("tabs.csv", b"color\tred\nsize\t10\n"),
        (
            "lines.jsonl",
            b"\xef\xbb\xbf{\"key\":\"color\",\"value\":\"red\"}\r\n{\"key\":\"size\",\"value\":\"10\"}\r\n\r\n",
        ),
    ];
    for (name, content) in files {
        let preview = preview(name, content, &[]);
        assert_pairs(&preview, &TWO);
        assert_eq!(preview["warnings"], json!([]), "{name}");
    }
}

#[test]
fn an_encoding_without_a_mark_is_not_guessed() {
    let files: [(&str, &[u8]); 4] = [
        ("a.tsv", b"color\tgr\xfcn \x80\n"),
        ("a.csv", b"color,gr\xfcn \x80\n"),
        ("a.json", b"{\"color\": \"gr\xfcn \x80\"}"),
        ("a.env", b"color=gr\xfcn \x80\n"),
    ];
    for (name, content) in files {
        assert_refused(
            name,
            content,
            &[],
            &["line 1", "is not UTF-8", "--encoding"],
        );
        let options = ["--encoding", "windows-1252"];
        assert_read(
            name,
            content,
            &options,
            &[("color", "gr\u{fc}n \u{20ac}")],
            "Windows-1252",
        );
    }
    let kept = preview("a.tsv", b"color\tgr\xfcn\n", &["--encoding", "bytes"]);
    assert_eq!(kept["first"][0]["value"], json!({ "b64": "Z3L8bg==" }));
    assert_refused("a.xlsx", b"PK\x03\x04", &[], &["workbook"]);
}

#[test]
fn a_repeated_key_gets_a_warning_that_quiet_does_not_hide() {
    let dir = tempdir();
    fs::write(dir.path().join("a.csv"), "a,1\nb,2\na,3\n").unwrap();
    let message = stderr(dir.path(), &["import", "a.csv", "--dry-run", "-q"], 0);
    assert!(
        message.contains("line 3: repeats the key `a` of line 1"),
        "{message}"
    );
}

#[test]
fn standard_input_is_recognised_by_its_content() {
    let dir = tempdir();
    for content in [
        "color\tred\nsize\t10\n",
        "key\tvalue\ncolor\tred\nsize\t10\n",
        "value;key\nred;color\n10;size\n",
        r#"{"color": "red", "size": "10"}"#,
    ] {
        let mut import = kvctl(dir.path(), &["import", "-", "--dry-run", "-o", "json"]);
        let ran = import.write_stdin(content).assert().success();
        assert_pairs(
            &serde_json::from_slice(&ran.get_output().stdout).unwrap(),
            &TWO,
        );
    }
}

#[test]
fn an_option_of_another_format_is_refused() {
    let options = ["--format", "tsv", "--delimiter", ","];
    assert_refused("a.tsv", "a\t1\n", &options, &["--delimiter is for csv"]);
    assert_refused(
        "a.env",
        "A=1\n",
        &["--header"],
        &["--header is for tsv or csv"],
    );
}

/// The last line is wrong. No request is sent, so nothing can have been written.
#[test]
fn a_file_is_checked_to_its_end_before_the_first_write() {
    let dir = tempdir();
    dead_cluster(dir.path());
    for (name, content, why) in [
        ("end.tsv", "color\tred\nsize\n", "line 2: has no tab"),
        (
            "jsonl.txt",
            "{\"key\":\"a\",\"value\":\"b\"}\n",
            "--format jsonl",
        ),
        ("csv.txt", "color,red\n", "--format csv"),
        ("either.csv", "a;1,5\nb;2,5\n", "--delimiter"),
        (
            "number.jsonl",
            "{\"key\":\"size\",\"value\":10}\n",
            "the value of size: expected a string: write \"10\"",
        ),
    ] {
        fs::write(dir.path().join(name), content).unwrap();
        let message = stderr(dir.path(), &["import", name], 2);
        assert!(message.contains(why), "{message}");
        assert!(message.contains("nothing was written"), "{message}");
    }
    let message = stderr(
        dir.path(),
        &["import", "end.tsv", "--raw", "--format", "csv"],
        2,
    );
    assert!(message.contains("--raw is for tsv"), "{message}");
    let tsv = dir.path().join("end.tsv");
    let piped = kvctl(
        dir.path(),
        &["import", "-", "--timeout", "100ms", "--dry-run"],
    )
    .write_stdin(fs::read(&tsv).unwrap())
    .assert()
    .code(2);
    let message = String::from_utf8(piped.get_output().stderr.clone()).unwrap();
    assert!(message.contains("line 2: has no tab"), "{message}");
}
