//! Compiles the programs in the READMEs, guides and examples of the latest release against today's
//! crates, and runs them. Their sources come from the history, and the libraries from the build of
//! this test, so only the programs themselves are compiled.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use kvd_tests::{
    Background, Cluster, build_tool, eventually, free_port, run_build, run_command, scratch_root,
    target_dir, wait_for,
};
use serde_json::Value;
use tempfile::TempDir;
use test_tier::{need_long, need_success, skip};

use super::{checkout, cluster_with_demo_context, use_programs_of_the_client};

const RELEASE: &str = "da28e6c2";

/// What the programs use beside our own crates.
const OTHER_CRATES: [&str; 7] = [
    "bytes",
    "postcard",
    "rand",
    "serde",
    "tempfile",
    "thiserror",
    "tokio",
];

/// The files of the release, and the means to compile them.
struct Sources {
    dir: TempDir,
    files: Vec<String>,
    /// The options that give rustc today's libraries.
    libraries: Vec<String>,
}

impl Sources {
    fn unpack() -> Sources {
        let dir = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
        let archive = dir.path().join("release.tar");
        run_build(
            build_tool("git")
                .args(["archive", RELEASE, "--output"])
                .arg(&archive),
        );
        let listed = run_build(
            Command::new("tar")
                .arg("-xvf")
                .arg(archive)
                .current_dir(&dir),
        );
        Sources {
            dir,
            files: listed.lines().map(str::to_owned).collect(),
            libraries: libraries(),
        }
    }

    fn matching(&self, fits: impl Fn(&str) -> bool) -> Vec<&str> {
        let files = self.files.iter().map(String::as_str);
        let found: Vec<&str> = files.filter(|file| fits(file)).collect();
        assert!(!found.is_empty(), "{RELEASE} has no such file");
        found
    }

    fn blocks(&self, page: &str, language: &str) -> Vec<String> {
        let text = fs::read_to_string(self.dir.path().join(page)).expect("it was unpacked");
        let blocks = text.split("```").skip(1).step_by(2);
        let codes = blocks.filter_map(|block| block.strip_prefix(language)?.split_once('\n'));
        codes.map(|(_, code)| code.to_owned()).collect()
    }

    /// Compiles a file to `output`, which is a name in the directory of the sources.
    fn compile(&self, file: &str, output: &str, options: &[&str]) -> PathBuf {
        println!("compiling {file}");
        let output = self.dir.path().join(output);
        let mut rustc = build_tool("rustc");
        rustc.args(["--edition=2024", "-L"]).arg(self.dir.path());
        rustc.args(&self.libraries).args(options);
        run_build(rustc.arg(self.dir.path().join(file)).arg("-o").arg(&output));
        output
    }

    fn compile_text(&self, name: &str, source: &str) -> PathBuf {
        let file = format!("{name}.rs");
        fs::write(self.dir.path().join(&file), source).expect("the test owns the directory");
        self.compile(&file, name, &[])
    }
}

/// Asks cargo for the libraries of this test program, which it finds current.
fn libraries() -> Vec<String> {
    let mut cargo = build_tool(env!("CARGO"));
    cargo.args(["build", "--locked", "--workspace", "--test=system"]);
    cargo.args(["--message-format=json", "--target-dir"]);
    let messages = run_build(cargo.arg(target_dir()));
    let mut found = BTreeSet::new();
    for line in messages.lines() {
        let message: Value = serde_json::from_str(line).expect("cargo prints JSON");
        let name = message["target"]["name"].as_str().unwrap_or_default();
        let file = message["filenames"][0].as_str().unwrap_or_default();
        let is_ours = ["kvd", "raft_"].iter().any(|start| name.starts_with(start));
        // The release brings its own `raft_service`, which is an example.
        let is_wanted = is_ours && name != "raft_service" || OTHER_CRATES.contains(&name);
        if is_wanted && file.ends_with(".rlib") {
            let package = message["package_id"].to_string();
            found.insert((package, name.to_owned(), file.to_owned()));
        }
    }
    // Of two versions of a crate, the later one stays.
    let files: BTreeMap<String, String> = found
        .into_iter()
        .map(|(_, name, file)| (name, file))
        .collect();
    let deps = target_dir().join("debug/deps");
    let mut options = vec![format!("-Ldependency={}", deps.display())];
    options.extend(
        files
            .iter()
            .map(|(name, file)| format!("--extern={name}={file}")),
    );
    options
}

/// A command that finds the context `demo`, and runs in a new directory.
fn command(program: &Path, cluster: &Cluster) -> Command {
    println!("running {}", program.display());
    let home = tempfile::tempdir_in(cluster.home()).expect("a directory for a test");
    let mut command = Command::new(program);
    command.env("KVCTL_CONFIG", cluster.home().join("kvctl-config"));
    command.env("TMPDIR", home.path()).current_dir(home.keep());
    command
}

fn with_sources(test: impl FnOnce(&Sources, &Cluster)) {
    let has_history = || need_success(build_tool("git").args(["cat-file", "-e", RELEASE]));
    match need_long().and_then(|()| has_history()) {
        Ok(()) => test(&Sources::unpack(), &cluster_with_demo_context()),
        Err(missing) => skip(&missing),
    }
}

#[test]
fn programs_of_the_readmes_run() {
    with_sources(|sources, cluster| {
        let mut sleepers = Vec::new();
        for page in sources.matching(|file| file.ends_with("README.md")) {
            for (number, source) in sources.blocks(page, "rust").iter().enumerate() {
                let name = format!("{}_{number}", page.replace(['/', '.', '-'], "_"));
                let program = command(&sources.compile_text(&name, source), cluster);
                // It holds a lock for a minute, which is longer than a test waits.
                if source.contains("thread::sleep(Duration::from_secs(60))") {
                    sleepers.push(Background::start(program));
                } else {
                    run_command(program, b"").ok();
                }
            }
        }
        let [sleeper] = &mut sleepers[..] else {
            panic!("the README of the client has one such program");
        };
        let status = wait_for("its end", Duration::from_secs(120), || sleeper.status());
        assert!(status.success());
        assert_eq!(sleeper.line(), "recorded: true");
    });
}

/// The programs above get the features of the whole workspace, so cargo checks the names here.
#[test]
fn dependencies_of_the_readmes_exist() {
    with_sources(|sources, _| {
        // Outside the checkout, whose workspace would claim the project.
        let project = tempfile::tempdir().expect("a directory for a test");
        let mut checked = 0;
        for page in sources.matching(|file| file.ends_with("/README.md")) {
            let blocks = sources.blocks(page, "toml");
            for block in blocks.iter().filter(|block| block.contains("git = ")) {
                let manifest = format!(
                    "[package]\nname = 'user'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n{}",
                    with_paths(block)
                );
                fs::write(project.path().join("Cargo.toml"), manifest).unwrap();
                let lock = checkout().join("Cargo.lock");
                fs::copy(lock, project.path().join("Cargo.lock")).unwrap();
                let mut cargo = build_tool(env!("CARGO"));
                run_build(cargo.args(["tree", "--offline"]).current_dir(&project));
                checked += 1;
            }
        }
        assert!(checked > 0);
    });
}

/// Replaces the git address of each dependency with its folder in the checkout.
fn with_paths(dependencies: &str) -> String {
    let lines = dependencies.lines().map(|line| {
        let folder = match line.split(' ').next().unwrap_or_default() {
            "kvd-sim" => "tests/sim".to_owned(),
            name => name.replacen("kvd-", "kvd/", 1),
        };
        let path = format!("path = '{}'", checkout().join(folder).display());
        line.replace("git = \"file:///src/kvd\"", &path) + "\n"
    });
    lines.collect()
}

/// The blocks of the guides are statements that use a client `kv`.
#[test]
fn statements_of_the_guides_run() {
    with_sources(|sources, cluster| {
        let pages =
            sources.matching(|file| file.starts_with("docs/guides/") && file.ends_with(".md"));
        let blocks = pages.iter().flat_map(|page| sources.blocks(page, "rust"));
        let statements: String = blocks.map(|block| format!("{{\n{block}}}\n")).collect();
        let source = format!(
            r#"use std::time::Duration;
            #[tokio::main(flavor = "current_thread")]
            async fn main() -> Result<(), kvd_client::Error> {{
                let kv = kvd_client::Kv::from_context("demo")?;
                {statements}
                Ok(())
            }}"#
        );
        let program = sources.compile_text("guides", &source);
        let printed = run_command(command(&program, cluster), b"").ok();
        assert_eq!(printed, "host7 leads\njobs/1 is new\njobs/1 is new\n");
    });
}

#[test]
fn examples_run() {
    with_sources(|sources, cluster| {
        let is_example = |file: &str| {
            let folder = Path::new(file).parent().unwrap_or(Path::new(""));
            let is_of_a_test = file.starts_with("kvd/tests/") || file.contains("/fuzz/");
            folder.ends_with("examples") && file.ends_with(".rs") && !is_of_a_test
        };
        let mut programs = BTreeMap::new();
        for file in sources.matching(is_example) {
            let name = file.rsplit('/').next().unwrap().trim_end_matches(".rs");
            programs.insert(name, sources.compile(file, name, &[]));
        }
        let mut take = |name| programs.remove(name).expect("an example of the release");
        // It measures a block device, which the directory of a test may lack.
        take("device_bytes");
        use_programs_of_the_client(["registry", "election", "config"].map(&mut take), cluster);
        let join = take("join");
        join_the_bank(&programs["three_nodes"], &join, cluster);
        for program in programs.values() {
            run_command(command(program, cluster), b"").ok();
        }

        let tests = sources.compile("tests/sim/examples/queue.rs", "queue_test", &["--test"]);
        let tested = run_build(&mut command(&tests, cluster));
        assert!(tested.contains("ok. 1 passed"), "{tested}");
    });
}

fn join_the_bank(three_nodes: &Path, join: &Path, cluster: &Cluster) {
    let dir = cluster.home().join("bank");
    let mut bank = command(three_nodes, cluster);
    bank.arg(&dir);
    let _bank = Background::start(bank);
    eventually("the last directory", || dir.join("n3").exists());
    let mut node = command(join, cluster);
    node.arg(&dir).arg("n4");
    node.arg(format!("127.0.0.1:{}", free_port()));
    Background::start(node).wait_for_line("a voter", |line| line.starts_with("n4 votes"));
}

#[test]
fn service_from_three_crates_runs() {
    with_sources(|sources, cluster| {
        let as_library = ["--crate-type=lib", "--crate-name=raft_service"];
        sources.compile(
            "tests/service/src/lib.rs",
            "libraft_service.rlib",
            &as_library,
        );
        let with_library = ["--extern=raft_service"];
        let program = sources.compile("tests/service/src/main.rs", "service", &with_library);
        let home = tempfile::tempdir_in(cluster.home()).expect("a directory for a test");
        let service = |line: &str| {
            let mut service = Command::new(&program);
            service.args(line.split(' ')).current_dir(&home);
            service
        };
        let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
        run_command(service(&format!("init . {}", addresses.join(" "))), b"").ok();
        let _members = ["serve n1", "serve n2", "serve n3"]
            .map(service)
            .map(Background::start);
        run_command(service("add client ann bob"), b"").ok();
        assert_eq!(run_command(service("list client"), b"").ok(), "ann\nbob\n");
    });
}
