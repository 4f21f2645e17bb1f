//! Tests the sources that `kvctl apply` refuses before it asks a cluster.

use std::os::unix::fs::symlink;

use super::*;

#[track_caller]
fn assert_refused(dir: &Path, line: &str, why: &str) {
    let words: Vec<&str> = ["apply"].into_iter().chain(line.split(' ')).collect();
    let message = stderr(dir, &words, 2);
    assert!(message.contains(why), "no {why} in {message}");
}

#[test]
fn file_with_two_readings_or_beyond_a_limit_is_refused() {
    let dir = tempdir();
    dead_cluster(dir.path());
    let doubling: String = (1..30)
        .map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1))
        .collect();
    let chain: String = (1..40)
        .map(|level| format!("a{level}: &a{level} [*a{}]\n", level - 1))
        .collect();
    let deep = |levels: usize| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
    let many: String = (0..=1 << 18)
        .map(|number| format!("k{number}=\n"))
        .collect();
    for (name, text, why) in [
        (
            "a.yaml",
            "a: 1\nb: 2\na: 3\n",
            "line 3: repeats the name `a` of line 1",
        ),
        (
            "a.json",
            "{\"a\": {\"b\": 1},\n\"a/b\": 2}",
            "line 2: the key `p/a/b` also comes from a.json, line 1",
        ),
        (
            ".env",
            "A=1\nA=2\n",
            "line 2: the key `p/A` also comes from .env, line 1",
        ),
        (
            ".env",
            "A=$HOME\n",
            "line 1: the $ in the value may be text",
        ),
        ("a.toml", "a = 1\na = 2\n", "line 2: is not TOML"),
        (
            "a.yaml",
            "a: 1\n---\nb: 2\n",
            "line 3: has a second document",
        ),
        ("a.yaml", "a: !vault x\n", "the tag vault"),
        ("a.yaml", "a: {{ name }}\n", "in quotes"),
        ("a.yaml", "a: 1\n\0b: 2\n", "zero byte"),
        ("a.yaml", "a: &a [*a]\n", "its own anchor"),
        (
            "a.yaml",
            &format!("a0: &a0 x\n{doubling}"),
            "aliases are filled in",
        ),
        ("a.yaml", &format!("a0: &a0 x\n{chain}"), "deeper than 32"),
        ("a.yaml", &format!("a: {}", deep(100)), "deeper than 32"),
        (
            "a.json",
            &format!("{{\"a\": {}}}", deep(10_000)),
            "deeper than 32",
        ),
        ("a.toml", &format!("a = {}", deep(40)), "deeper than 32"),
        (
            "a.toml",
            &format!("{}a = 1", "a.".repeat(10_000)),
            "recursion",
        ),
        ("a.json", &" ".repeat((16 << 20) + 1), "larger than 16 MiB"),
        (".env", &many, "more than 262144 keys"),
        ("a.json", "\n", "is empty"),
        ("a.json", "{\"\": 1}", "a name is empty"),
        ("a.json", "[]", "kvctl import"),
        ("a.json", r#"{"v": 1, "items": []}"#, "kvctl import"),
        ("a.json", r#"{"header": {"raft_term": 2}}"#, "kvctl import"),
        (
            "a.json",
            r#"{"key": "a", "v": 1, "value": "b"}"#,
            "kvctl import",
        ),
        ("a.json", r#"{"key": "a", "value": "b"}"#, "kvctl import"),
        ("a.json", r#"{"exit_code": 3, "v": 1}"#, "output of kvctl"),
        ("a.conf", "a: 1", "--format"),
    ] {
        fs::write(dir.path().join(name), text).unwrap();
        assert_refused(dir.path(), &format!("{name} --prefix p/"), why);
    }
}

#[test]
fn directory_with_a_bad_link_or_two_sources_is_refused() {
    let dir = tempdir();
    dead_cluster(dir.path());
    let tree = dir.path().join("tree");
    fs::create_dir_all(tree.join("db")).unwrap();
    fs::write(tree.join(".secret"), "x").unwrap();
    assert_refused(dir.path(), "tree --prefix p/ --prune", "has no keys");
    fs::write(tree.join("db/port"), "1").unwrap();
    assert_refused(dir.path(), "tree --prefix p --prune", "ends in /");
    assert_refused(dir.path(), "tree --prefix / --prune", "empty variable");
    assert_refused(dir.path(), "tree --prefix=", "the prefix is empty");
    for (target, why) in [
        ("..", "leaves the directory"),
        (".secret", "hidden"),
        (".", "circle"),
        ("gone", "tree/link"),
    ] {
        symlink(target, tree.join("link")).unwrap();
        assert_refused(dir.path(), "tree --prefix p/", why);
        fs::remove_file(tree.join("link")).unwrap();
    }
    fs::write(tree.join("db.yaml"), "port: 2").unwrap();
    let why = "tree/db.yaml: line 1: the key `p/db/port` also comes from tree/db/port";
    assert_refused(dir.path(), "tree --prefix p/ --expand", why);
}
