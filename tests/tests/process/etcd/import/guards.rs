//! Tests that an import takes neither the history of other keys nor the protection of its own.

use super::*;

#[test]
fn history_of_other_keys_is_dropped_only_with_a_flag() {
    let (source, target) = (source(1), target());
    let import = |flags: &str| target.kvctl_line(&import_line(&source, flags));
    source.kvctl_line("set app/key 1").ok();
    for (key, flags) in [
        ("a", "--prefix app/"),
        ("app0", "--prefix app/ --prune"),
        (r"\xffz", "--prefix app/"),
        ("app/ours", "--prefix app/"),
        ("ours", "--yes"),
    ] {
        let pair = format!("{key}\told\n");
        target.kvctl_with(&["import", "-"], pair.as_bytes()).ok();
        let read = format!(
            "get app/key --rev {}",
            number(&target, "set app/key 1", "revision")
        );
        // Without it, the import would refuse to undo that write.
        let flags = format!("{flags} --overwrite");
        for flags in [&flags, &format!("{flags} --dry-run")] {
            let refusal = import(flags).expect_code(7).stderr;
            assert!(refusal.contains(&format!("such as {key}")), "{refusal}");
        }
        target.kvctl_line(&read).ok();
        import(&format!("{flags} --drop-history")).ok();
        assert_ne!(target.kvctl_line(&read).code, 0);
        // The other keys have no past revisions now, and those of its own keys do not count.
        target.kvctl_line("set app/key 1").ok();
        import("--prefix app/ --overwrite").ok();
    }
}

#[test]
fn history_that_arises_during_the_import_is_kept_too() {
    let (source, target) = (source(1), target());
    source.kvctl_line("set app/key 1").ok();
    let mut import = follow(&source, &target, "--prefix app/ -ojson");
    let revision = number(&target, "set ours old", "revision");
    target.kvctl_line("set ours new").ok();
    import.send(Signal::TERM);
    assert_eq!(import.end(), Some(7));
    let old = target.kvctl_line(&format!("get ours --rev {revision}"));
    assert_eq!(old.ok().trim(), "old");
    let again = import_line(&source, "--prefix app/ --prune --drop-history");
    target.kvctl_line(&again).ok();
}

#[test]
fn keys_from_behind_auth_need_auth_or_a_flag() {
    let (source, target) = (source(1), target());
    source.kvctl_line("set a secret").ok();
    let add = ["user", "add", "ann", "--password-stdin"];
    source.kvctl_with(&add, b"long-enough-1\n").ok();
    source.kvctl_line("user grant ann root").ok();
    let import = |flags: &str| {
        let flags = format!("--etcd-user ann:long-enough-1 {flags}");
        target.kvctl_line(&import_line(&source, &flags))
    };
    import("--dry-run").ok();

    source.kvctl_line("auth enable").ok();
    for flags in ["--dry-run", "--yes"] {
        let refusal = import(flags).expect_code(7).stderr;
        assert!(refusal.contains("--without-auth"), "{refusal}");
    }
    assert_eq!(export(&target), "");
    import("--without-auth").ok();
    assert_eq!(export(&target), "a\tsecret\n");
    target.kvctl_line("auth enable").ok();
    import("--yes").ok();
}
