//! Builds examples as a user does: in new projects outside the checkout, which depend on its last
//! commit by a git address. That compiles the crates again, so it is a long form.

mod released;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvd_tests::{Background, Cluster, build_tool, run_build, run_command, scratch_root};
use test_tier::{Missing, need_long, need_success, skip};

const REGISTRY: &str = include_str!("../../../kvd/client/examples/registry.rs");
const ELECTION: &str = include_str!("../../../kvd/client/examples/election.rs");
const CONFIG: &str = include_str!("../../../kvd/client/examples/config.rs");
const CLIENT_README: &str = include_str!("../../../kvd/client/README.md");
const QUEUE: &str = include_str!("../../sim/examples/queue.rs");

fn start(program: &Path, argument: &str, cluster: &Cluster) -> Background {
    let mut command = Command::new(program);
    command.arg(argument);
    command.env("KVCTL_CONFIG", cluster.home().join("kvctl-config"));
    Background::start(command)
}

fn checkout() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    root.canonicalize().expect("the checkout exists")
}

fn need_commit() -> Result<(), Missing> {
    need_long()?;
    need_success(build_tool("git").args(["rev-parse", "HEAD"]))
}

/// Runs cargo in a new project. Its dependencies are the first block of TOML in `guide`.
fn cargo(verb: &str, name: &str, source: &str, guide: &str) -> String {
    let (_, block) = guide.split_once("```toml\n").expect("dependencies");
    let (block, _) = block.split_once("```").expect("the end of the block");
    let address = format!("file://{}", checkout().display());
    let dependencies = block
        .replace("//!", "")
        .replace("file:///src/kvd", &address);
    let manifest = format!("[package]\nname = '{name}'\nedition = '2024'\n{dependencies}");
    let project = tempfile::tempdir().expect("a directory for a test");
    fs::create_dir(project.path().join("src")).expect("the test owns the directory");
    for (file, text) in [("Cargo.toml", &*manifest), ("src/main.rs", source)] {
        fs::write(project.path().join(file), text).expect("the test owns the directory");
    }
    let mut cargo = build_tool(env!("CARGO"));
    cargo.args([verb, "--target-dir"]).arg(builds());
    run_build(cargo.current_dir(&project))
}

fn builds() -> PathBuf {
    scratch_root().join("builds")
}

fn build(name: &str, source: &str, guide: &str) -> PathBuf {
    cargo("build", name, source, guide);
    builds().join("debug").join(name)
}

#[test]
fn registry_has_at_most_twenty_lines() {
    assert!(REGISTRY.lines().count() <= 20);
}

#[test]
fn programs_of_the_client_work_in_new_projects() {
    if let Err(missing) = need_commit() {
        return skip(&missing);
    }
    let sources = [
        ("registry", REGISTRY),
        ("election", ELECTION),
        ("config", CONFIG),
    ];
    let programs = sources.map(|(name, source)| build(name, source, CLIENT_README));
    use_programs_of_the_client(programs, &cluster_with_demo_context());
}

fn cluster_with_demo_context() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("context export test").ok();
    cluster
        .kvctl_line("context import test.kvctl --name demo")
        .ok();
    cluster
}

fn use_programs_of_the_client([registry, election, config]: [PathBuf; 3], cluster: &Cluster) {
    let [first, second] = ["a:1", "b:2"].map(|it| start(&registry, it, cluster));
    first.wait_for_line("both services", |it| {
        it.contains("a:1") && it.contains("b:2")
    });
    drop(second);
    first.wait_for_line("the end of one", |it| !it.contains("b:2"));

    let leader = start(&election, "ann", cluster);
    leader.wait_for_line("a leader", |it| it.starts_with("I lead"));
    let other = start(&election, "bob", cluster);
    other.wait_for_line("the observed leader", |it| it == "the leader is ann");
    drop(leader);
    other.wait_for_line("the next leader", |it| it.starts_with("I lead"));

    let follower = start(&config, "", cluster);
    follower.wait_for_line("the default", |it| it.ends_with("workers: 4"));
    cluster.kvctl_line("set config/workers 8").ok();
    follower.wait_for_line("the change", |it| it.ends_with("workers: 8"));
}

#[test]
fn queue_and_its_simulator_test_work_in_a_new_project() {
    if let Err(missing) = need_commit() {
        return skip(&missing);
    }
    let tested = cargo("test", "queue", QUEUE, QUEUE);
    assert!(!tested.contains("ok. 0 passed"), "{tested}");
    let home = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
    let mut queue = Command::new(build("queue", QUEUE, QUEUE));
    queue.current_dir(&home);
    let printed = run_command(queue, b"").ok();
    assert!(printed.contains("job"), "{printed}");
}
