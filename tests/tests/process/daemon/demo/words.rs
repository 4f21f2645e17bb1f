//! The words that a new user tries: roles in place of names, `ls`, `put`, `why`.

use super::{demo, home};

/// The first word of each line that ends with `end`.
fn subjects<'a>(text: &'a str, end: &str) -> Vec<&'a str> {
    let lines = text.lines().filter(|line| line.ends_with(end));
    lines.filter_map(|line| line.split(' ').next()).collect()
}

#[test]
fn leader_and_follower_stand_for_nodes() {
    let home = home();
    let script = "\
        transfer n2\ncrash leader\nset color red @leader\nrestart leader\n\
        get color @follower\nexpect red\n\
        transfer n3\npartition leader | follower follower\nset color blue @leader\n\
        reconnect leader\npause follower\nresume follower\n";
    let text = demo(&home, &[], script).ok();
    assert_eq!(subjects(&text, " crashed"), ["n2"], "{text}");
    assert_eq!(subjects(&text, " started"), ["n2"], "{text}");
    assert!(text.contains("n3 is cut off from n1 and n2"), "{text}");
    assert_eq!(subjects(&text, " reconnected"), ["n3"], "{text}");
    assert_eq!(subjects(&text, " is paused"), subjects(&text, " resumed"));
}

#[test]
fn log_knows_every_entry_of_a_new_cluster() {
    let text = demo(&home(), &[], "set a 1\nlog leader\n").ok();
    assert!(text.contains("set a 1"), "{text}");
    assert!(!text.contains("newer release"), "{text}");
}

#[test]
fn a_role_that_no_node_has_is_refused() {
    let home = home();
    for (script, why) in [
        ("crash follower", "no follower is left"),
        ("restart leader", "no former leader is stopped"),
        (
            "crash leader\nget a @leader",
            "no node leads: the only node",
        ),
    ] {
        let ran = demo(&home, &["--nodes", "1"], script).expect_code(1);
        assert!(ran.stderr.contains(why), "{script}: {}", ran.stderr);
    }
}

/// Scripts from before the roles may have a node with such a name.
#[test]
fn a_node_that_is_called_leader_keeps_its_name() {
    let text = demo(&home(), &["--nodes", "1"], "add leader\npause leader\n").ok();
    assert_eq!(subjects(&text, " is paused"), ["leader"], "{text}");
}

#[test]
fn values_need_no_quotes_and_keys_are_listed() {
    let script = "\
        ls\nset a hello world\nget a\nexpect 'hello world'\nput b/1 two words @n1\nset c @n1\n\
        ls\nls b\nls z\n?\nq\nfly\n";
    let text = demo(&home(), &["--nodes", "1"], script).ok();
    let listed =
        "a = hello world\nb/1 = two words\nc = @n1\nb/1 = two words\nno key begins with z\n";
    for part in ["there are no keys", listed, "\nBreak nodes\n  crash "] {
        assert!(text.contains(part), "{part}:\n{text}");
    }
    let (_, help) = text.split_once("\nKeys\n").expect("the first group");
    for line in help.lines() {
        let is_numbered = line.trim_start().starts_with(char::is_numeric);
        assert!(line.len() <= 80 && !is_numbered, "{line}");
    }
    assert!(!text.contains('\x1b'), "a pipe has colours:\n{text}");
}

#[test]
fn one_node_is_singular() {
    let text = demo(&home(), &["--nodes", "1"], "cluster 1\nadd n2\n").ok();
    for part in [
        "1 node is up",
        "1 new node is running",
        "before  1 voter;",
        "n2 votes\n",
    ] {
        assert!(text.contains(part), "{part}:\n{text}");
    }
}

/// The node finds the damage without `scrub` too, here when it starts.
#[test]
fn damage_and_its_repair_are_told_without_log_lines() {
    let script = "\
        set a 1\nset b 2\nset c 3\nget c @n2\nshutdown n2\ncorrupt n2 3\nrestart n2\nget c @n2\n\
        scrub n2\ncorrupt n2 2\nscrub n2\n";
    let ran = demo(&home(), &[], script);
    assert!(!ran.stderr.contains("ERROR"), "{}", ran.stderr);
    let text = ran.ok();
    for index in [3, 2] {
        let repaired = format!("n2 has found the damage in entry {index}, and repaired it");
        assert_eq!(text.matches(&repaired).count(), 1, "{text}");
    }
}

/// A crash must not look like an orderly stop in the records.
#[test]
fn why_and_status_explain_a_crash() {
    let script = "transfer n2\nset a 1\ncrash leader\nleader\nwhy\nwhy slow\nstatus\n";
    let text = demo(&home(), &[], script).ok();
    let (_, after) = text.split_once("n2 crashed\n").expect("a crash");
    let mut lines = after.lines();
    let new = lines.next().and_then(|line| line.split(' ').next());
    let (present, change) = (lines.next(), lines.find(|line| line.contains("n2")));
    assert!(
        present.expect("why").contains(new.expect("a leader")),
        "{text}"
    );
    assert!(change.is_some() && !after.contains("stopping"), "{text}");
    assert!(after.contains("\ndegraded: "), "{text}");
}
