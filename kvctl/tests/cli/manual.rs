//! Tests `kvctl completions` and `kvctl man`.

use super::*;

#[test]
fn completions_are_scripts_that_the_shell_reads() {
    let dir = tempdir();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = kvctl(dir.path(), &["completions", shell, "-o", "json"])
            .assert()
            .success();
        let script = String::from_utf8(script.get_output().stdout.clone()).unwrap();
        assert!(
            script.contains("KVCTL_COMPLETE") && script.contains(shell),
            "{shell}"
        );
        fs::write(dir.path().join(shell), script).unwrap();
    }
    // Completes a word as the tab key does.
    let ask = r#"PATH=${0%/*}; source ./bash; COMP_LINE="kvctl $1"; COMP_POINT=${#COMP_LINE}; _kvctl kvctl $1 kvctl; echo ${COMPREPLY[*]}"#;
    for (typed, completed) in [
        ("con", "context\n"),
        ("hea", "health\n"),
        ("--end", "--endpoints\n"),
    ] {
        Command::new("bash")
            .args(["--norc", "-c", ask, env!("CARGO_BIN_EXE_kvctl"), typed])
            .current_dir(dir.path())
            .assert()
            .success()
            .stdout(completed);
    }
    stderr(dir.path(), &["completions", "tcsh"], 2);
}

#[test]
fn the_manual_has_a_page_for_every_command() {
    let dir = tempdir();
    let message = kvctl(dir.path(), &["man", "man1"]).assert().success();
    let message = String::from_utf8(message.get_output().stdout.clone()).unwrap();
    assert!(message.contains("man man1/kvctl.1"), "{message}");
    let page = fs::read_to_string(dir.path().join("man1/kvctl-context-export.1")).unwrap();
    assert!(
        page.starts_with(".ie") && page.contains("private key"),
        "{page}"
    );
    assert!(page.contains("kvctl context export prod"), "{page}");
    let first = fs::read_to_string(dir.path().join("man1/kvctl.1")).unwrap();
    for part in ["KVCTL_ENDPOINTS", "jsonl", "outcome unknown"] {
        assert!(first.contains(part), "{part}: {first}");
    }
    let message = stderr(dir.path(), &["man", "man1/kvctl.1"], 70);
    assert!(
        message.contains("cannot be written to man1/kvctl.1"),
        "{message}"
    );
}
