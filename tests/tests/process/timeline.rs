//! What `kvctl timeline`, `why` and `events` tell of incidents in real clusters.

use std::time::Duration;

use kvd_tests::{Cluster, Flood, Load, dump, eventually};

use crate::rolling::finish;
use crate::slow_disk::{stop, three_nodes};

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
    let mut cluster = Cluster::start();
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
        let events = cluster.kvctl(&["events", "--node", &new]).ok();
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

/// The newest explanation that `kvctl why` gives.
fn why(cluster: &Cluster, what: &str) -> String {
    let told = cluster.kvctl(&["why", what, "--output", "json"]).json();
    let newest = &told["explanations"][0];
    let events = newest["events"].as_array().map_or(0, Vec::len);
    assert!(newest.is_null() || events > 0, "{told}");
    newest["text"].as_str().unwrap_or_default().to_owned()
}

fn expect_why(cluster: &Cluster, what: &str, cause: &str) {
    let mut told = String::new();
    eventually(cause, || {
        let newest = why(cluster, what);
        if newest != told {
            println!("{newest}");
            told = newest;
        }
        told.contains(cause)
    });
}

#[test]
fn why_leader_names_the_cause() {
    let mut cluster = Cluster::start();
    let old = cluster.leader();
    cluster.nodes[old].kill();
    let next = cluster.leader();
    assert_ne!(old, next);
    let died = format!("n{} died", old + 1);
    expect_why(&cluster, "leader", &died);
    cluster.nodes[old].start();
    cluster.wait_converged();

    let next = cluster.leader();
    let target = format!("n{}", (next + 1) % 3 + 1);
    cluster.kvctl(&["leader", "transfer", &target]).ok();
    let by_command = format!("{target} leads term");
    expect_why(&cluster, "leader", &by_command);
    let transferred = format!("transferred from n{} by command", next + 1);
    expect_why(&cluster, "leader", &transferred);

    let old = cluster.leader();
    cluster.nodes[old].stop();
    cluster.nodes[old].start();
    cluster.wait_converged();
    let stopped = format!("n{} was told to stop", old + 1);
    expect_why(&cluster, "leader", &stopped);

    let old = cluster.leader();
    cluster.nodes[old].pause();
    eventually("another leader", || {
        let others = (0..3).filter(|node| *node != old);
        others
            .filter_map(|node| cluster.view(node))
            .any(|view| view.role == "leader")
    });
    cluster.nodes[old].resume();
    cluster.wait_converged();
    let cut = format!("n{} lost contact with the majority", old + 1);
    expect_why(&cluster, "leader", &cut);
}

/// With one node stopped, a majority needs the disks of both others.
#[test]
fn why_names_a_slow_disk() {
    let (mut cluster, nodes) = three_nodes();
    let leader = cluster.leader();
    let stopped = (leader + 1) % 3;
    let follower = (leader + 2) % 3;
    let load = Load::writing(&cluster, 4, "slow");
    let mut running = Vec::new();
    for (place, node) in nodes.into_iter().enumerate() {
        match place == stopped {
            true => stop(vec![node]),
            false => running.push((place, node)),
        }
    }
    let set_delay = |place: usize, delay: Duration| {
        let node = running.iter().find(|(own, _)| *own == place);
        node.expect("it runs").1.slow_disk(delay);
    };
    // Shorter than the election timeout, or leadership would leave the disk.
    set_delay(leader, Duration::from_millis(150));
    let slow = format!("the disk of n{} is slow. ", leader + 1);
    expect_why(&cluster, "slow", &slow);
    set_delay(leader, Duration::ZERO);
    set_delay(follower, Duration::from_millis(250));
    let needed = format!("the disk of n{} is slow, and a majority", follower + 1);
    expect_why(&cluster, "slow", &needed);
    set_delay(follower, Duration::ZERO);
    let told = load.finish();
    told.check(&dump(&cluster));
    stop(running.into_iter().map(|(_, node)| node).collect());
}

/// The leader proposes a bounded number of writes ahead. These clients send several times as many,
/// so that most of the time passes before the proposal, however fast the machine is.
#[test]
fn why_names_too_many_requests() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let flood = Flood::begin(&cluster, leader);
    let busy = format!("too many requests: new writes wait on n{}", leader + 1);
    eventually(&busy, || {
        // Only the last seconds: clients that still connect are not what is asked about.
        let told = cluster.kvctl(&["why", "slow", "--since", "10s", "--timeout", "30s"]);
        println!("{} writes: {}", flood.answered(), told.text());
        told.text().contains(&busy)
    });
}

#[test]
fn why_leader_names_a_slow_disk() {
    let (mut cluster, nodes) = three_nodes();
    let old = cluster.leader();
    let load = Load::writing(&cluster, 4, "slow");
    nodes[old].slow_disk(Duration::from_millis(1500));
    let too_slow = format!("the disk of n{} was too slow", old + 1);
    expect_why(&cluster, "leader", &too_slow);
    nodes[old].slow_disk(Duration::ZERO);
    finish(&cluster, load);
    stop(nodes);
}
