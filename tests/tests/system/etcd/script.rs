//! Runs a script or program against a cluster, and disturbs the nodes when it asks.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use kvd_tests::Cluster;

use super::disturbances::serve;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/etcd/scripts");

/// A failed test prints this many lines of each log.
const LOG_LINES: usize = 40;

/// The arguments of Python that run this script, and leave no cache in the checkout.
pub(super) fn arguments(script: &str) -> [String; 2] {
    ["-B".to_owned(), format!("{SCRIPTS}/{script}")]
}

/// Runs a script to its successful end, and returns the directory with its files.
pub(super) fn run(command: &mut Command, cluster: &mut Cluster) -> PathBuf {
    let files = cluster.etcd_files();
    command.arg("--cert").arg(files.cert);
    command.arg("--key").arg(files.key);
    run_without_certificate(command, cluster)
}

pub(super) fn run_without_certificate(command: &mut Command, cluster: &mut Cluster) -> PathBuf {
    let dir = cluster.home().join("script");
    std::fs::create_dir(&dir).expect("the test owns the directory");
    command.args(["--endpoints", &cluster.etcd_urls().join(",")]);
    command.arg("--cacert").arg(cluster.etcd_files().ca);
    converse(command, &dir, |request| serve(request, cluster));
    dir
}

/// Runs a script in a directory to its successful end, and passes its requests on.
pub(super) fn converse(command: &mut Command, dir: &Path, mut serve: impl FnMut(&str)) {
    command.current_dir(dir).env("no_proxy", "*");
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut script = command.spawn().expect("the program is installed");
    // After a panic the pipes close, and the script ends the programs that it has started.
    let mut answers = script.stdin.take().expect("piped");
    for line in BufReader::new(script.stdout.take().expect("piped")).lines() {
        let line = line.expect("the script prints text");
        println!("{line}");
        if let Some(request) = line.strip_prefix("please ") {
            serve(request);
            // If it has failed meanwhile, its next lines say why.
            let _ = writeln!(answers, "done");
        }
    }
    let status = script.wait().expect("our child");
    assert!(status.success(), "{command:?}: {status}{}", logs(dir));
}

/// The ends of the logs in this directory.
fn logs(dir: &Path) -> String {
    let files = std::fs::read_dir(dir)
        .expect("the test owns the directory")
        .map(|it| it.expect("an entry").path());
    let logs = files.filter(|file| file.extension().is_some_and(|it| it == "log"));
    logs.map(|file| log_end(&file)).collect()
}

fn log_end(file: &Path) -> String {
    let bytes = std::fs::read(file).expect("a log can be read");
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let end = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
    format!("\n--- {}\n{end}", file.display())
}
