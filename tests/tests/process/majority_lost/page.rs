//! Runs the commands in the chapter "A majority is lost" of `docs/recovery.md`. Directories stand
//! for the servers, and the test does the work of systemd.

use kvd_tests::{Cluster, Typed, commands_of_chapter, run_command};

/// The data directory on the page.
const DATA: &str = "/var/lib/kvd";

/// Runs one command of the page; returns false if the test does not know it.
fn carry_out(cluster: &mut Cluster, typed: &Typed) -> bool {
    let place = cluster.nodes.iter().position(|it| it.name == typed.at);
    let words: Vec<&str> = typed.line.split_whitespace().collect();
    match (place, &words[..]) {
        (None, ["kvctl", "member", "add", rest @ ..]) => {
            let (members, bundles) = rest.split_at(2);
            let names = members.iter().filter_map(|it| it.split_once('='));
            let names: Vec<&str> = names.map(|(name, _)| name).collect();
            let expected = names.iter().map(|name| format!("--bundle {name}.kvd"));
            let expected: Vec<String> = expected.collect();
            assert_eq!(bundles.join(" "), expected.join(" "));
            // This also joins and starts the nodes, which are the next steps on the page.
            cluster.add_nodes(&names, &["add"]);
        }
        (None, ["kvctl", rest @ ..]) => drop(cluster.kvctl(rest).ok()),
        (None, ["scp", bundle, _]) => {
            assert!(cluster.secrets().join(bundle).is_file(), "{bundle}");
        }
        (Some(node), ["systemctl", "stop", "kvd"]) => cluster.nodes[node].stop(),
        (Some(node), ["systemctl", "start", "kvd"]) => cluster.nodes[node].start(),
        (Some(node), ["kvd", "join", _, "--start"]) => cluster.nodes[node].assert_alive(),
        (Some(node), ["kvd", "recover", verb, DATA]) => {
            let data = cluster.nodes[node].data_dir();
            let mut command = std::process::Command::new(&cluster.programs.kvd);
            command.args(["recover", verb]).arg(data);
            // The operator types this when `apply` asks for it.
            let message = run_command(command, b"test\n").ok();
            assert!(message.contains("worst loss"), "{message}");
        }
        (Some(node), ["rm", "-r", dir]) => {
            let dir = dir.strip_prefix(DATA).expect("it is below the data");
            let dir = cluster.nodes[node].data_dir().join(&dir[1..]);
            std::fs::remove_dir_all(dir).expect("it was kept there");
        }
        _ => return false,
    }
    true
}

#[test]
fn page_leads_from_one_server_back_to_three() {
    let mut cluster = Cluster::start();
    cluster.kvctl(&["set", "color", "red"]).ok();
    cluster.wait_converged();
    for node in [1, 2] {
        cluster.nodes[node].kill();
        std::fs::remove_dir_all(&cluster.nodes[node].dir).expect("the test owns the directory");
    }
    cluster.nodes.truncate(1);
    for typed in commands_of_chapter("recovery.md", "A majority is lost") {
        let is_known = carry_out(&mut cluster, &typed);
        assert!(is_known, "this test does not know {typed:?}");
    }
    assert_eq!(cluster.nodes.len(), 3);
    cluster.wait_converged();
    assert_eq!(cluster.kvctl(&["get", "color"]).ok().trim_end(), "red");
}
