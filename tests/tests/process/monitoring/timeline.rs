//! What `kvctl timeline` tells of incidents in real clusters.

use kvd_tests::{Cluster, eventually};

/// The place of the first line that contains all `words`, at or after `from`.
fn find(lines: &[&str], from: usize, words: &[&str]) -> usize {
    let has_all = |line: &&str| words.iter().all(|word| line.contains(word));
    let place = lines[from..].iter().position(has_all);
    let place = place.unwrap_or_else(|| panic!("no {words:?} after line {from}:\n{lines:#?}"));
    from + place
}

/// Checks that a diagram shows the change from `old` to another leader, in order.
fn check_diagram(diagram: &str, old: &str, new: &str) {
    let lines: Vec<&str> = diagram.lines().collect();
    let timeout = lines.iter().rposition(|it| it.contains("election timeout"));
    let timeout = timeout.expect("an election timeout");
    let vote = find(&lines, timeout, &[&format!(" vote for {new}, term")]);
    let elected = find(&lines, vote, &[" * ", "leader, term"]);
    let commit = find(&lines, elected, &[": commit"]);
    let column = lines
        .iter()
        .find_map(|line| line.starts_with("time").then(|| line.find(old)))
        .flatten()
        .expect("a lane for each node");
    for line in &lines[timeout..=commit] {
        // Lines between the others cross its lane.
        let is_silent = line[column..].starts_with([':', '-']);
        assert!(is_silent, "{old} is silent:\n{diagram}");
    }
    find(&lines[..timeout], 0, &[" ! ", "NO LEADER for "]);
    assert!(lines.iter().all(|line| line.len() <= 80), "{diagram}");
}

#[test]
fn timeline_shows_the_death_of_a_leader_and_what_followed() {
    let mut cluster = Cluster::steady();
    cluster.kvctl(&["set", "before", "1"]).ok();
    let leader = cluster.leader();
    let old = format!("n{}", leader + 1);
    cluster.nodes[leader].kill();
    cluster
        .kvctl(&["set", "after", "1", "--timeout", "60s"])
        .ok();
    let new = format!("n{}", cluster.leader() + 1);
    let data = cluster.nodes[leader].data_dir().display().to_string();
    // Followers record a commit up to a tenth of a second late.
    eventually("the first commit of the new leader", || {
        let events = cluster.kvctl(&["timeline", "--list", "--node", &new]).ok();
        let elected = events.find("leader, term");
        elected.is_some_and(|at| events[at..].contains("commit"))
    });
    let shown = cluster.kvctl(&["timeline", "--ascii"]).expect_code(0);
    check_diagram(&shown.text(), &old, &new);
    assert!(shown.text().contains(&format!("no records of {old}")));

    let whole = cluster.kvctl(&["timeline", "--ascii", "--data-dir", &data]);
    let whole = whole.ok();
    check_diagram(&whole, &old, &new);
    assert!(!whole.contains("no records"), "{whole}");

    let page = cluster.home().join("timeline.html");
    let file = page.display().to_string();
    cluster.kvctl(&["timeline", "--html", &file]).ok();
    let page = std::fs::read_to_string(page).expect("the page was written");
    assert!(page.contains("election timeout") && page.ends_with("</html>\n"));
}
