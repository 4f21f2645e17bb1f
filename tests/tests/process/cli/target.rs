//! Tests which cluster a command of `kvctl` goes to, and as whom.

use std::fs;
use std::process::Command;

use kvd_tests::{Cluster, Ran, SelfStarted, run_command};

/// A row has the variables and options, and then three groups of columns: the machine has no node,
/// a node of `prod` that runs, and one that is stopped. The columns of a group are for the default
/// context: none, `prod` and `try`.
///
/// `prod` and `try` are reached with the context's certificate, `app` is `prod` with that of a client,
/// and `sock` is `prod` through the admin socket. `down` is exit code 3. `both` is a refusal that
/// names both choices, and `no` any other. `mixed` is a certificate with the CA of another cluster.
const TABLE: &str = "
                                     | no   prod try   | sock prod both | down prod both
--context prod                       | prod prod prod  | prod prod prod | prod prod prod
--context try                        | try  try  try   | try  try  try  | try  try  try
KVCTL_CONTEXT=try                    | try  try  try   | try  try  try  | try  try  try
--data-dir n1                        | sock sock sock  | sock sock sock | down down down
KVCTL_CONTEXT=try --data-dir n1      | sock sock sock  | sock sock sock | down down down
--data-dir n1 --context prod         | no   no   no    | no   no   no   | no   no   no
--data-dir n1 APP                    | no   no   no    | no   no   no   | no   no   no
-e unix:n1/kvd.sock                  | sock sock sock  | sock sock sock | down down down
ADMIN                                | sock sock sock  | sock sock sock | down down down
KVCTL_CONTEXT=try ADMIN              | no   no   no    | no   no   no   | no   no   no
-e unix:n1/kvd.sock --context prod   | no   no   no    | no   no   no   | no   no   no
-e unix:n1/kvd.sock APP CA           | no   no   no    | no   no   no   | no   no   no
-e unix:n1/kvd.sock CA               | no   no   no    | no   no   no   | no   no   no
KVCTL_CERT=app.pem --data-dir n1     | no   no   no    | no   no   no   | no   no   no
APP                                  | no   app  mixed | no   app  both | no   app  both
APP CA                               | no   app  down  | no   app  both | no   app  both
KVCTL_CERT=app.pem KVCTL_KEY=app.key | no   app  mixed | no   app  both | no   app  both
CA                                   | no   prod mixed | no   prod both | no   prod both
--context prod APP                   | app  app  app   | app  app  app  | app  app  app
-e N2                                | no   prod down  | no   prod down | no   prod down
-e N2 --context prod                 | prod prod prod  | prod prod prod | prod prod prod
-e N2 APP CA                         | app  app  app   | app  app  app  | app  app  app
-e N2 APP CA --context try           | no   no   no    | no   no   no   | no   no   no
";

/// A machine with the files of two clusters, which even have the same name.
struct Machine {
    prod: Cluster,
    trial: Cluster,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Node {
    Absent,
    Running,
    Stopped,
}

impl Machine {
    fn new(nodes: usize) -> Machine {
        let [prod, trial] = [nodes, 1].map(|nodes| Cluster::builder().nodes(nodes).build());
        let mut contexts = String::new();
        for (name, cluster) in [("prod", &prod), ("try", &trial)] {
            cluster.kvctl(&["set", "cluster", name]).ok();
            let address = cluster.nodes.last().expect("a node").address;
            let [ca, cert, key] =
                ["ca.pem", "admin.pem", "admin.key"].map(|file| cluster.secrets().join(file));
            contexts += &format!(
                "[contexts.{name}]\nendpoints = [\"{address}\"]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n"
            );
        }
        prod.kvctl_line("cert issue app").ok();
        let write = |name, text| fs::write(prod.home().join(name), text).expect("our directory");
        for default in ["prod", "try", "gone"] {
            write(default, format!("default = \"{default}\"\n{contexts}"));
        }
        write("none", contexts);
        Machine { prod, trial }
    }

    /// `kvctl` with these variables and words. `KVD_CONFIG` stands in for `/etc/kvd`.
    fn command(&self, node: Node, default: &str, line: &str) -> Command {
        let other_node = self.prod.nodes.last().expect("a node").address;
        let line = line
            .replace(" N2", &format!(" {other_node}"))
            .replace("ADMIN", "KVCTL_ENDPOINTS=unix:n1/kvd.sock")
            .replace("APP", "--cert app.pem --key app.key")
            .replace("CA", "--ca secrets/ca.pem");
        let mut command = self.prod.kvctl_command(&[]);
        command.env("KVCTL_CONFIG", self.prod.home().join(default));
        if node != Node::Absent {
            command.env("KVD_CONFIG", "n1");
        }
        for word in line.split_whitespace() {
            match word.split_once('=').filter(|_| word.starts_with("KV")) {
                Some((name, value)) => command.env(name, value),
                None => command.arg(word),
            };
        }
        command
    }

    fn run(&self, node: Node, default: &str, line: &str) -> Ran {
        run_command(self.command(node, default, line), b"")
    }

    fn outcome(&self, node: Node, default: &str, options: &str, timeout: &str) -> &'static str {
        let run = |verb| {
            self.run(
                node,
                default,
                &format!("{options} {verb} --timeout {timeout}"),
            )
        };
        let read = run("get cluster");
        match (read.code, read.text().as_str()) {
            (0, "try") => "try",
            (0, _) => match run("whoami").ok() {
                caller if caller.contains("uid-") => "sock",
                caller if caller.contains("app") => "app",
                _ => "prod",
            },
            (2, _) if names_both(&read.stderr) => "both",
            (2, _) => "no",
            (3, _) => "down",
            _ if read.stderr.contains("must belong to the same cluster") => "mixed",
            _ => panic!("{read:?}"),
        }
    }

    /// The cells of one group of columns that differ from the table.
    fn deviations(&self, node: Node) -> Vec<String> {
        let mut found = Vec::new();
        for row in TABLE.lines().skip(1) {
            let groups: Vec<&str> = row.split('|').map(str::trim).collect();
            let (options, cells) = (groups[0], groups[1 + node as usize].split_whitespace());
            for (default, expected) in ["none", "prod", "try"].into_iter().zip(cells) {
                let timeout = if expected == "down" { "200ms" } else { "30s" };
                let outcome = self.outcome(node, default, options, timeout);
                if outcome != expected {
                    found.push(format!(
                        "{node:?}, default {default}, `{options}`: {outcome}, not {expected}"
                    ));
                }
            }
        }
        found
    }
}

fn names_both(text: &str) -> bool {
    text.contains("--context try, or --endpoints unix:") && text.contains("n1/kvd.sock")
}

#[test]
#[ignore = "slow"]
fn target_follows_from_options_and_files_and_never_from_what_runs() {
    let mut machine = Machine::new(3);
    let mut deviations = machine.deviations(Node::Absent);
    deviations.extend(machine.deviations(Node::Running));
    machine.prod.nodes[0].stop();
    deviations.extend(machine.deviations(Node::Stopped));
    assert!(deviations.is_empty(), "{}", deviations.join("\n"));
}

#[test]
fn commands_that_sign_or_start_kvctl_have_the_same_target() {
    let machine = Machine::new(1);
    for line in [
        "del cluster",
        "cert issue other",
        "cert renew",
        "cert revoke app",
        "member add n2=127.0.0.1:1",
        "timeline",
    ] {
        let refused = machine.run(Node::Running, "try", line).expect_code(2);
        assert!(names_both(&refused.stderr), "{refused:?}");
    }
    for line in [
        "--data-dir n1 shell",
        "KVCTL_CONTEXT=try -e unix:n1/kvd.sock shell",
    ] {
        let shell = machine.command(Node::Absent, "try", line);
        assert_eq!(run_command(shell, b"get cluster\n").ok(), "prod");
    }
    let on_socket = |line| machine.run(Node::Absent, "try", &format!("--data-dir n1 {line}"));
    on_socket("health --wait 30s").ok();
    on_socket("backup save saved --consistency local").ok();
    on_socket("why leader").ok();
    on_socket("cert issue other").expect_code(2);
    on_socket("member add n2=127.0.0.1:1 CA").ok();
}

#[test]
fn what_cannot_be_read_selects_no_other_cluster() {
    let machine = Machine::new(1);
    // `kvd demo` removes its context when it ends.
    let refused = machine.run(Node::Running, "gone", "get cluster");
    assert!(refused.expect_code(2).stderr.contains("no context gone"));
    let get = "KVD_NODE_SOCKET=n1/kvd.sock get cluster";
    assert_eq!(machine.run(Node::Absent, "prod", get).ok(), "prod");
    let config = machine.prod.nodes[0].config_file();
    fs::rename(&config, config.with_extension("old")).expect("our file");
    let data = machine.prod.nodes[0].data_dir();
    fs::rename(data.join("identity"), data.join("hidden")).expect("our file");
    for default in ["prod", "try"] {
        let refused = machine.run(Node::Absent, default, get).expect_code(2);
        assert!(refused.stderr.contains("cannot read"), "{refused:?}");
    }
    assert_eq!(machine.trial.kvctl_line("get cluster").ok(), "try");
}

/// No setting of such a node has the id of its cluster.
#[test]
fn node_with_a_shared_secret_is_known_by_its_data() {
    let mut cluster = SelfStarted::alone();
    cluster.start(&[1]);
    cluster.wait_whole();
    let run = |line: &str| cluster.run(1, &format!("export KVCTL_CONFIG=contexts; {line}"));
    run("kvctl cert issue ops --admin --stdout >ops.pem").ok();
    run("kvctl context add own -e $KVD_NODE_ADVERTISE --ca ops.pem --cert ops.pem --key ops.pem")
        .ok();
    assert!(run("kvctl whoami").ok().contains("ops"));
    run("kvctl init try n1=127.0.0.1:1").ok();
    assert!(names_both(&run("kvctl whoami").expect_code(2).stderr));
}

#[test]
fn commands_that_set_the_default_say_that_it_is_not_enough() {
    let machine = Machine::new(1);
    let run = |file, line| machine.run(Node::Running, file, line).expect_code(0);
    assert!(names_both(&run("none", "context use try").text()));
    assert_eq!(
        run("none", "context use prod").text(),
        "prod is now the default\n"
    );
    run("none", "context export try");
    assert!(names_both(&run("new", "context import try.kvctl").stderr));
    let made = run("newer", "init try n1=127.0.0.1:1 --dir made").text();
    assert!(names_both(&made) && !made.contains("from now on"), "{made}");
    assert!(made.contains("kvctl --context try health"), "{made}");
}

#[test]
fn commands_that_set_the_default_name_a_variable_that_goes_before_it() {
    let machine = Machine::new(1);
    let run = |node, line: &str| machine.run(node, "none", line).ok();
    for node in [Node::Absent, Node::Running] {
        for (name, value) in [
            ("KVCTL_CONTEXT", "prod"),
            ("KVCTL_ENDPOINTS", "unix:n1/kvd.sock"),
        ] {
            let init = format!("init new n1=127.0.0.1:1 --dir {name}-{node:?}");
            for line in [&init, "context use try"] {
                let told = run(node, &format!("{name}={value} {line}"));
                assert!(
                    told.contains(name) && !told.contains("from now on"),
                    "{told}"
                );
            }
        }
        let told = run(node, "KVCTL_CONTEXT=try context use try");
        assert_eq!(told, "try is now the default\n");
    }
}

#[test]
fn missing_home_is_named() {
    let cluster = Cluster::builder().nodes(1).not_started().build();
    for words in [&["ls"][..], &["ls", "--context", "test"]] {
        let mut command = cluster.kvctl_command(words);
        command.env_clear();
        let refused = run_command(command, b"").expect_code(2);
        assert!(refused.stderr.contains("HOME is not set"), "{refused:?}");
    }
}
