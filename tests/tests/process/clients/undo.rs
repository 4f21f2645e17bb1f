//! Tests `kvctl undo` with a cluster.

mod model;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use kvd_tests::etcd_calls::put;
use kvd_tests::{Cluster, EtcdHome, Ran, Terminal, etcd_client, open_runtime, run_command};
use serde_json::{Value, json};

/// A cluster in which about 30 values of 1,000 bytes fill a write.
fn with_small_writes() -> Cluster {
    let builder = Cluster::builder()
        .nodes(1)
        .set("limits", "value_bytes", "16KiB");
    builder.set("limits", "request_bytes", "32KiB").build()
}

/// Runs a command that writes, and returns its revision.
fn revision(cluster: &Cluster, line: &str) -> u64 {
    let answer = cluster.kvctl_line(&format!("-o json {line}")).json();
    answer["revision"].as_u64().expect("a revision")
}

fn import(cluster: &Cluster, prefix: &str, keys: usize, bytes: usize) {
    let lines: String = (0..keys)
        .map(|key| format!("{prefix}{key:04}\t\\xff{key:0bytes$}\n"))
        .collect();
    cluster.kvctl_with(&["import", "-"], lines.as_bytes()).ok();
}

fn as_team(cluster: &Cluster, line: &str) -> Ran {
    cluster.kvctl_line(&format!("{line} --cert team.pem --key team.key"))
}

/// The report of an undo that exits with this code.
fn report(ran: Ran, code: i32) -> Value {
    serde_json::from_str(&ran.expect_code(code).text()).expect("an object")
}

fn saved_files(cluster: &Cluster) -> Vec<PathBuf> {
    let command = cluster.kvctl_command(&[]);
    let config = command.get_envs().find(|(name, _)| *name == "KVCTL_CONFIG");
    let config = PathBuf::from(config.and_then(|(_, value)| value).expect("a variable"));
    let entries = fs::read_dir(config.with_file_name("undo"))
        .into_iter()
        .flatten();
    entries
        .map(|entry| entry.expect("an entry").path())
        .collect()
}

#[test]
fn user_with_one_prefix_gets_a_deletion_back_in_two_commands() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue team --prefix shop/").ok();
    import(&cluster, "shop/", 998, 4);
    let former = cluster.kvctl_line("export").ok();
    let deletion = as_team(&cluster, "del shop/ --prefix");
    cluster.kvctl_line("set shop/x later").ok();
    cluster.kvctl_line("set shop/y later").ok();

    let list = as_team(&cluster, "history shop/ --prefix --since 1h").ok();
    let line = list
        .lines()
        .find(|line| line.ends_with("\tteam\tdeleted 998 keys"));
    let (deleted, _) = line
        .and_then(|line| line.split_once('\t'))
        .expect("the deletion");
    let hint = format!("kvctl undo {deleted} --cert team.pem --key team.key");
    assert!(deletion.stderr.contains(&hint), "{}", deletion.stderr);
    cluster.nodes[0].wait_logged(&format!("revision={deleted} deleted=998"));
    let undone = as_team(&cluster, &format!("undo {deleted} -o json")).json();
    let later = "shop/x\tlater\nshop/y\tlater\n";
    assert_eq!(cluster.kvctl_line("export").ok(), former + later);

    let again = as_team(&cluster, &format!("undo {deleted} -o json")).json();
    assert_eq!(
        (&again["unchanged"], &again["revisions"]),
        (&json!(998), &json!([]))
    );
    let [undo] = &undone["revisions"].as_array().expect("a list")[..] else {
        panic!("not one revision: {undone}");
    };
    as_team(&cluster, &format!("undo {undo}")).ok();
    assert_eq!(cluster.kvctl_line("export").ok(), later);
    cluster.nodes[0].wait_logged(&format!(
        "revision={} deleted=998",
        undo.as_u64().unwrap() + 1
    ));
}

#[test]
fn present_rights_decide_and_other_keys_stay_unnamed() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue team --prefix shop/").ok();
    cluster.kvctl_line("set shop/a 1").ok();
    let foreign = revision(&cluster, "set vault/secret 1");
    let both = revision(&cluster, "del shop/ vault/ --prefix");
    as_team(&cluster, &format!("undo {foreign}")).expect_code(6);
    as_team(&cluster, "undo --prefix vault/ --to 1").expect_code(6);
    let plan = as_team(&cluster, &format!("undo {both} --dry-run"))
        .expect_code(1)
        .text();
    assert!(
        plan.starts_with("+\tshop/a\t1\n") && !plan.contains("vault"),
        "{plan}"
    );
    cluster
        .kvctl_line("role revoke team shop/ --prefix --write")
        .ok();
    as_team(&cluster, &format!("undo {both}")).expect_code(6);
    cluster.kvctl_line("role grant team shop/ --prefix").ok();
    let undone = report(as_team(&cluster, &format!("undo {both} -o json")), 1);
    assert_eq!(undone["has_hidden_keys"], true);
    assert_eq!(cluster.kvctl_line("ls").ok(), "shop/a\n");
}

#[test]
fn keys_with_an_obstacle_are_named_and_left_alone() {
    let cluster = Cluster::builder().nodes(1).build();
    let [living, ending] = [(); 2].map(|()| {
        cluster
            .kvctl_line("lease grant --ttl 1h")
            .ok()
            .trim()
            .to_owned()
    });
    let lock = format!("p/lock/{:x}", living.parse::<u64>().unwrap());
    for line in [
        "set p/changed old".to_owned(),
        "set p/deleted old".to_owned(),
        format!("set p/ended old --lease {ending}"),
        format!("set p/leased old --lease {living}"),
        format!("set {lock} old --lease {living}"),
        "set p/taken old".to_owned(),
    ] {
        cluster.kvctl_line(&line).ok();
    }
    let deleted = revision(&cluster, "del p/ --prefix");
    let revoke = format!("lease revoke {ending}");
    for line in [
        "set p/changed new",
        "set p/deleted new",
        "del p/deleted",
        "set p/taken new --ttl 1h",
        &revoke,
    ] {
        cluster.kvctl_line(line).ok();
    }
    let undone = report(cluster.kvctl_line(&format!("undo {deleted} -o json")), 1);
    let left = [
        ("p/changed", "changed-since"),
        ("p/deleted", "changed-since"),
        ("p/ended", "lease-gone"),
        (&lock, "lock"),
        ("p/taken", "has-lease"),
    ];
    assert_eq!(
        undone["left"],
        json!(left.map(|(key, reason)| json!({"key": key, "reason": reason})))
    );
    assert_eq!(
        cluster.kvctl_line("export").ok(),
        "p/changed\tnew\np/leased\told\np/taken\tnew\n"
    );
    assert_eq!(
        cluster.kvctl_line("get p/leased -o json").json()["lease"].to_string(),
        living
    );
}

#[test]
fn write_during_the_question_is_not_overwritten() {
    let cluster = Cluster::builder().nodes(1).build();
    for key in ["p/overwritten", "p/deleted"] {
        cluster.kvctl_line("set p/deleted old").ok();
        let before = revision(&cluster, "set p/overwritten old").to_string();
        cluster.kvctl_line("set p/overwritten wrong").ok();
        cluster.kvctl_line("del p/deleted").ok();
        let command = cluster.kvctl_command(&["undo", "--prefix", "p/", "--to", &before]);
        let mut terminal = Terminal::start(&command, 120, 24);
        terminal.wait_for(&[
            "revert  p/overwritten, written at",
            "restore p/deleted",
            "[y/N]",
        ]);
        cluster.kvctl(&["set", key, "unseen"]).ok();
        terminal.press("y\r");
        assert_eq!(terminal.end().0, 1);
        let expected = "p/deleted\told\np/overwritten\told\n"
            .replace(&format!("{key}\told"), &format!("{key}\tunseen"));
        assert_eq!(cluster.kvctl_line("export").ok(), expected);
    }
}

#[test]
fn interrupted_undo_goes_on_from_its_file_without_the_history() {
    let cluster = with_small_writes();
    cluster.kvctl_line("cert issue team --prefix p/a").ok();
    cluster
        .kvctl_line("role grant team p/ --prefix --read")
        .ok();
    import(&cluster, "p/a", 100, 1_000);
    import(&cluster, "p/b", 100, 1_000);
    cluster.kvctl_line("set p/stays 1").ok();
    let before = revision(&cluster, "set p/z old");
    let former = cluster
        .kvctl_line("export")
        .ok()
        .replace("p/stays\t1\n", "p/new\t1\n");
    cluster.kvctl_line("del p/a p/b --prefix").ok();
    cluster.kvctl_line("set p/z wrong").ok();
    let line = format!("undo --prefix p/ --to {before} -o json");
    // The missing right interrupts it after some writes.
    let failure = report(as_team(&cluster, &line), 6);
    assert!(failure["written"].as_u64() > Some(0), "{failure}");
    let [file] = &saved_files(&cluster)[..] else {
        panic!("no saved file");
    };
    assert_eq!(
        fs::metadata(file).unwrap().permissions().mode() & 0o777,
        0o600
    );

    for line in [
        "del p/z",
        "set p/new 1",
        "del p/stays",
        "set other 1",
        "compact",
    ] {
        cluster.kvctl_line(line).ok();
    }
    let other = cluster
        .kvctl_line("undo --prefix p/ --to 1h")
        .expect_code(7)
        .stderr;
    assert!(
        other.contains(&format!("kvctl undo --to {before} --prefix p/")),
        "{other}"
    );
    let bytes = fs::read(file).unwrap();
    fs::write(file, [&bytes[..500], b"1", &bytes[501..]].concat()).unwrap();
    assert!(
        cluster
            .kvctl_line(&line)
            .expect_code(2)
            .stderr
            .contains("damaged")
    );
    fs::write(file, bytes).unwrap();
    let undone = report(cluster.kvctl_line(&line), 1);
    assert_eq!(
        undone["left"],
        json!(["p/z", "p/new"].map(|key| json!({"key": key, "reason": "changed-since"})))
    );
    assert_eq!(undone["deleted_since"], 1);
    assert_eq!(cluster.kvctl_line("export p/").ok() + "p/z\told\n", former);
    assert!(saved_files(&cluster).is_empty());
}

#[test]
fn each_hint_of_a_large_undo_works_as_it_is_typed() {
    let cluster = with_small_writes();
    let shell = |line: &str| {
        let words = line.replacen("kvctl", "", 1);
        let environment = cluster.kvctl_command(&[]);
        let mut shell = Command::new("sh");
        shell.envs(
            environment
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        shell
            .current_dir(cluster.home())
            .args(["-c", &format!("\"$0\" {words}")])
            .arg(&cluster.programs.kvctl);
        run_command(shell, b"")
    };
    import(&cluster, r"a\\b c/", 100, 1_000);
    let before = revision(&cluster, "set other 1");
    let former = cluster.kvctl_line("export").ok();
    cluster.kvctl_line("del a --prefix").ok();
    let line = format!(r"undo --prefix 'a\b c/' --to {before}");
    fs::write(cluster.home().join("file"), "").unwrap();
    let refusal = shell(&format!("{line} --save-in file/undo"))
        .expect_code(2)
        .stderr;
    assert!(refusal.contains("--save-in DIR"), "{refusal}");

    cluster.kvctl_line("cert issue team --prefix a --read").ok();
    let refusal = shell(&format!("{line} --cert team.pem --key team.key"))
        .expect_code(6)
        .stderr;
    assert!(saved_files(&cluster).is_empty());
    cluster.kvctl_line("role grant team a --prefix").ok();
    let hint = refusal.lines().find_map(|line| line.split_once("run: "));
    let notes = shell(hint.expect("a hint").1).expect_code(0).stderr;
    assert_eq!(cluster.kvctl_line("export").ok(), former);
    // One command takes back all revisions of the undo.
    shell(notes.split_once("to take it back: ").expect("a hint").1).ok();
    assert_eq!(cluster.kvctl_line("ls").ok(), "other\n");
}

#[test]
fn command_in_several_revisions_warns_if_they_push_each_other_out() {
    let cluster = with_small_writes();
    import(&cluster, "p/", 200, 1_000);
    import(&cluster, "q/", 200, 1_000);
    cluster.kvctl_line("compact --max-bytes 100KiB").ok();
    fs::write(cluster.home().join("one.env"), "a=1\n").unwrap();
    let prefixes: Vec<String> = (0..200).map(|key| format!("p/{key:04}")).collect();
    let imported = revision(&cluster, "set other 1");
    for (line, is_too_large) in [
        ("del p/ --prefix --dry-run".to_owned(), false),
        (
            format!("del {} --prefix --dry-run", prefixes.join(" ")),
            true,
        ),
        (
            "apply one.env --prefix p/ --prune --in-parts --dry-run".to_owned(),
            true,
        ),
        (format!("undo {imported} --dry-run"), false),
        (format!("del {} --prefix", prefixes.join(" ")), true),
        (
            format!("del {}", prefixes.join(" ").replace("p/", "q/")),
            true,
        ),
    ] {
        let notes = cluster.kvctl_line(&line).expect_code(0).stderr;
        assert!(!notes.contains("to take it back"), "{notes}");
        assert_eq!(
            notes.contains("too large for the history"),
            is_too_large,
            "{line}: {notes}"
        );
    }
}

#[test]
fn question_says_if_a_deletion_is_too_large_for_the_history() {
    let cluster = Cluster::builder()
        .nodes(1)
        .set("limits", "memory_bytes", "64MiB")
        .build();
    cluster.kvctl_line("set small/a 1").ok();
    let fill = |key| {
        cluster
            .kvctl_with(&["set", &format!("large/{key}")], &vec![0; 500_000])
            .code
    };
    assert!((0..200).any(|key| fill(key) == 7));
    for (prefix, is_too_large) in [("small/", false), ("large/", true)] {
        let mut terminal = Terminal::start(
            &cluster.kvctl_command(&["del", prefix, "--prefix"]),
            120,
            24,
        );
        let question = terminal.wait_for(&["[y/N]"]);
        assert_eq!(
            question.contains("too large for the history"),
            is_too_large,
            "{question}"
        );
        terminal.press("n\r");
        assert_eq!(terminal.end().0, 1);
    }
}

#[test]
fn changes_of_etcd_clients_are_undone_through_the_data_directory() {
    let home = EtcdHome::of_kvd();
    let _node = home.start("etcd $PORTS --data-dir data");
    let large = vec![b'v'; 1_400_000];
    open_runtime().block_on(async {
        let client = etcd_client(&format!("http://{}", home.clients), None);
        put(&client, "p/a", large.clone()).await;
        put(&client, "p/a", b"wrong".to_vec()).await;
        put(&client, "p/b", b"wrong".to_vec()).await;
    });
    let kvctl = |line: &str| home.run(&format!("kvctl --data-dir data {line}"));
    let list = kvctl("history p/ --prefix --since 1h -o json").json();
    assert_eq!(
        (&list["complete"], &list["revisions"][1]["changed"]),
        (&json!(true), &json!(1))
    );
    let undone = kvctl(&format!(
        "undo --prefix p/ --to {}",
        list["revisions"][0]["revision"]
    ));
    assert_eq!(kvctl("ls").ok(), "p/a\n");
    assert!(kvctl("get p/a").ok().as_bytes() == large);
    let (_, hint) = undone
        .stderr
        .split_once("to take it back: ")
        .expect("a hint");
    home.run(hint).ok();
    assert_eq!(kvctl("export").ok(), "p/a\twrong\np/b\twrong\n");
}
