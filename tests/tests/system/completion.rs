//! Presses the tab key in real shells, with the scripts loaded as the package and the README do it.

use std::fs;
use std::process::Command;
use std::time::Instant;

use kvd_tests::{Cluster, PATIENCE, Terminal, eventually};
use test_tier::{need_programs, skip};

/// What is typed before the tab key, and the words that the shell then has. `ENDPOINT` stands for
/// the options that name the node and the certificates. The default context does not run.
const CASES: [(&str, &str); 19] = [
    ("hea", "health"),
    ("ENDPOINT hea", "ENDPOINT health"),
    ("ENDPOINT get col", "ENDPOINT get color"),
    ("--context=test get col", "--context=test get color"),
    ("--context=te", "--context=test"),
    ("--context test get user:10", "--context test get user:100"),
    ("--context test get team:", "--context test get team:a/"),
    (
        "--context test get team:a/",
        "--context test get team:a/ann@home",
    ),
    ("--context test get 'col", "--context test get color"),
    ("--context test put col", "--context test put color"),
    (
        "--context test check ping n",
        "--context test check ping n1",
    ),
    ("help member upd", "help member update"),
    ("import two", "import two words.tsv"),
    ("import my\\ dir/a", "import my dir/a b.tsv"),
    ("import $PWD/two", "import FOLDER/two words.tsv"),
    ("import < two", "import"),
    ("tok", "tok"),
    ("member prom", "member prom"),
    ("status --wat", "status --wat"),
];

/// A shell that has completion for `kvctl`.
struct Shell {
    name: &'static str,
    arguments: &'static [&'static str],
    /// Where the script is put, below the home directory.
    script: &'static str,
    /// The first line that is typed.
    setup: &'static str,
}

fn cluster() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    for key in ["color", "user:100", "user:200", "team:a/ann@home"] {
        cluster.kvctl(&["set", key, "1"]).ok();
    }
    cluster.kvctl_line("init other n7=127.0.0.1:9").ok();
    cluster.kvctl_line("context use other").ok();
    fs::write(cluster.home().join("two words.tsv"), "").expect("our directory");
    fs::create_dir(cluster.home().join("my dir")).expect("our directory");
    fs::write(cluster.home().join("my dir/a b.tsv"), "").expect("our directory");
    cluster
}

fn start(shell: &Shell, cluster: &Cluster) -> Terminal {
    let script = cluster.home().join(shell.script);
    fs::create_dir_all(script.parent().expect("a directory")).expect("our directory");
    fs::write(script, cluster.kvctl(&["completions", shell.name]).ok()).expect("our directory");
    let kvctl = cluster.kvctl_command(&[]);
    let mut command = Command::new(shell.name);
    for (name, value) in kvctl.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    let programs = cluster.programs.kvctl.parent().expect("a directory");
    let path = std::env::var("PATH").expect("there is a PATH");
    command.env("PATH", format!("{}:{path}", programs.display()));
    command.args(shell.arguments).current_dir(cluster.home());
    let mut terminal = Terminal::start(&command, 500, 100);
    terminal.press(&format!("{}; echo ready' 'now\r", shell.setup));
    terminal.wait_for(&["ready now"]);
    terminal
}

/// Types a line and a tab, and returns the words behind `kvctl` as the shell would pass them.
fn complete(terminal: &mut Terminal, cluster: &Cluster, typed: &str) -> String {
    let file = cluster.home().join("words");
    fs::write(&file, "").expect("our directory");
    // Ctrl-A goes to the start of the line.
    terminal.press(&format!("kvctl {typed}\t\x01echo >words \r"));
    let mut words = String::new();
    eventually(&format!("the shell to run `{typed}`"), || {
        words = fs::read_to_string(&file).expect("our directory");
        words.ends_with('\n')
    });
    words.trim_start_matches("kvctl ").trim_end().to_owned()
}

fn check(shell: &Shell) {
    if let Err(missing) = need_programs(&[shell.name]) {
        return skip(&missing);
    }
    let cluster = cluster();
    let endpoint = cluster.endpoint_flags(0).join(" ");
    let mut terminal = start(shell, &cluster);
    for (typed, expected) in CASES {
        let [typed, expected] = [typed, expected].map(|it| it.replace("ENDPOINT", &endpoint));
        let expected = expected.replace("FOLDER", &cluster.home().display().to_string());
        let mut words = complete(&mut terminal, &cluster, &typed);
        // Completion waits only two seconds for a node, which a busy machine can miss.
        let asks_node = ["get ", "put ", "ping "]
            .iter()
            .any(|it| typed.contains(it));
        let deadline = Instant::now() + PATIENCE;
        while asks_node && words != expected && Instant::now() < deadline {
            test_tier::report_repetition(&format!("the completion of {typed:?}"));
            words = complete(&mut terminal, &cluster, &typed);
        }
        assert_eq!(words, expected, "{}", terminal.text());
    }
}

#[test]
fn bash_completes() {
    check(&Shell {
        name: "bash",
        arguments: &["--norc"],
        script: "completions/kvctl",
        setup: "source completions/kvctl",
    });
}

#[test]
fn zsh_completes_at_the_first_tab_with_the_script_in_its_fpath() {
    check(&Shell {
        name: "zsh",
        arguments: &["-f"],
        script: "completions/_kvctl",
        setup: "bindkey -e; fpath+=($PWD/completions); autoload compinit; compinit -uD",
    });
}

#[test]
fn zsh_completes_with_the_script_sourced() {
    check(&Shell {
        name: "zsh",
        arguments: &["-f"],
        script: "completions/_kvctl",
        setup: "bindkey -e; autoload compinit; compinit -uD; source completions/_kvctl",
    });
}

#[test]
fn fish_completes() {
    check(&Shell {
        name: "fish",
        arguments: &["--private"],
        script: "xdg/fish/completions/kvctl.fish",
        setup: "set fish_autosuggestion_enabled 0",
    });
}
