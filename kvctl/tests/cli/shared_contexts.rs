//! Tests `kvctl context add`, `export` and `import`.

use super::*;

/// The home of a user who has created the cluster `prod`, and that of a user without contexts.
fn two_homes() -> (tempfile::TempDir, tempfile::TempDir) {
    let (mine, other) = (tempdir(), tempdir());
    init(mine.path());
    (mine, other)
}

fn stdout(dir: &Path, arguments: &[&str]) -> String {
    let assert = kvctl(dir, arguments).assert().success();
    String::from_utf8(assert.get_output().stdout.clone()).unwrap()
}

/// All files below a directory, with their contents.
fn tree(dir: &Path) -> Vec<(std::path::PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path))
        } else {
            found.push((path.clone(), fs::read(&path).unwrap()))
        }
    }
    found.sort();
    found
}

fn credentials(dir: &Path, name: &str) -> Credentials {
    let contexts = contexts::read(&dir.join("contexts.toml")).unwrap();
    let context = &contexts.contexts[name];
    assert_eq!(context.endpoints, ["127.0.0.1:7411"]);
    assert!(context.key.is_absolute());
    Credentials::load_files(&context.ca, &context.cert, &context.key).unwrap()
}

#[test]
fn an_exported_context_works_elsewhere_by_file_and_by_pipe() {
    let (mine, other) = two_homes();
    let message = stdout(mine.path(), &["context", "export", "prod"]);
    assert!(message.contains("holds a secret key"), "{message}");
    let file = mine.path().join("prod.kvctl");
    assert_eq!(mode(&file), 0o600);
    let shown = file.display().to_string();
    let message = stdout(other.path(), &["context", "import", &shown]);
    assert!(message.contains("it is the default"), "{message}");
    assert_eq!(credentials(other.path(), "prod").identity().role(), "admin");

    let piped = kvctl(mine.path(), &["context", "export", "prod", "-"])
        .assert()
        .success();
    let output = piped.get_output();
    assert_eq!(output.stdout, fs::read(&file).unwrap());
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.contains("holds a secret key"), "{message}");
    let import = ["context", "import", "-", "--name", "again", "-o", "json"];
    let imported = kvctl(other.path(), &import)
        .write_stdin(output.stdout.clone())
        .assert()
        .success();
    let json: serde_json::Value = serde_json::from_slice(&imported.get_output().stdout).unwrap();
    assert_eq!(
        (&json["context"], &json["default"]),
        (&"again".into(), &false.into())
    );
    credentials(other.path(), "again");
}

#[test]
fn a_context_is_added_by_its_files() {
    let (mine, other) = two_homes();
    let secret = |name: &str| mine.path().join("prod").join(name).display().to_string();
    let (ca, cert, key) = (secret("ca.pem"), secret("admin.pem"), secret("admin.key"));
    let add = ["context", "add", "mine", "-e", "127.0.0.1:7411"];
    let files = ["--ca", &ca, "--cert", &cert, "--key", &key];
    let message = stdout(other.path(), &[&add[..], &files[..]].concat());
    assert!(
        message.starts_with("added context mine (kvd://"),
        "{message}"
    );
    credentials(other.path(), "mine");

    let before = tree(other.path());
    let refused = |words: &[&str], code: i32, why: &str| {
        let message = stderr(other.path(), words, code);
        assert!(message.contains(why), "{words:?}: {message}");
        assert_eq!(tree(other.path()), before, "{words:?}");
    };
    refused(
        &[&add[..], &files[..]].concat(),
        2,
        "there is a context mine already",
    );
    let new = ["context", "add", "new", "-e", "127.0.0.1:7411"];
    refused(&[&new[..], &files[..4]].concat(), 2, "--key is missing");
    refused(
        &[&["context", "add", "new"], &files[..]].concat(),
        2,
        "--endpoints is missing",
    );
    refused(
        &[&["context", "add", "Ne w", "-e", "h:1"], &files[..]].concat(),
        2,
        "name has `N`",
    );
    refused(
        &[&["context", "add", "new", "-e", "h"], &files[..]].concat(),
        2,
        "has no port",
    );
    let absent = ["--ca", &ca, "--cert", "nowhere.pem", "--key", &key];
    refused(
        &[&new[..], &absent[..]].concat(),
        2,
        "nowhere.pem is missing",
    );
    init(mine.path().join("prod").as_path());
    let strange = mine
        .path()
        .join("prod/prod/admin.key")
        .display()
        .to_string();
    let mismatch = ["--ca", &ca, "--cert", &cert, "--key", &strange];
    refused(
        &[&new[..], &mismatch[..]].concat(),
        2,
        "does not belong to the certificate",
    );
    let ca = mine.path().join("prod/prod/ca.pem").display().to_string();
    let foreign = ["--ca", &ca, "--cert", &cert, "--key", &key];
    refused(
        &[&new[..], &foreign[..]].concat(),
        6,
        "does not verify under the CA",
    );
}

#[test]
fn a_failed_import_or_export_changes_nothing() {
    let (mine, other) = two_homes();
    stdout(mine.path(), &["context", "export", "prod"]);
    let text = fs::read_to_string(mine.path().join("prod.kvctl")).unwrap();
    let file = |name: &str, text: &str| {
        fs::write(other.path().join(name), text).unwrap();
    };
    file("cut", &text[..text.len() / 2]);
    file("changed", &text.replacen("7411", "7412", 1));
    file(
        "newer",
        &text.replacen("kvctl-context 1", "kvctl-context 9", 1),
    );
    file("words", "hello\n");
    file(
        "bundle",
        &fs::read_to_string(mine.path().join("prod/n1.kvd")).unwrap(),
    );
    let before = tree(other.path());
    let cases = [
        ("cut", "damaged on the way here: copy it again"),
        ("changed", "damaged on the way here: copy it again"),
        ("newer", "has format 9"),
        ("words", "words: this is not an exported context"),
        ("bundle", "kvd join bundle"),
        ("nowhere", "nowhere: No such file"),
    ];
    for (name, why) in cases {
        let message = stderr(other.path(), &["context", "import", name], 2);
        assert!(message.contains(why), "{name}: {message}");
        assert_eq!(tree(other.path()), before, "{name}");
    }

    let before = tree(mine.path());
    let message = stderr(mine.path(), &["context", "import", "prod.kvctl"], 2);
    assert!(
        message.contains("there is a context prod already"),
        "{message}"
    );
    let message = stderr(mine.path(), &["context", "export", "prod"], 2);
    assert!(message.contains("prod.kvctl: File exists"), "{message}");
    stderr(mine.path(), &["context", "export", "nowhere"], 1);
    assert_eq!(tree(mine.path()), before);
}
