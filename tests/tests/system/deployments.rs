//! The image, the Compose file and the chart, as their guides use them, on a Docker engine and a
//! Kubernetes that run in namespaces of their own.

mod docker;
mod guide;
mod kubeadm;
mod revisions;
mod writer;

use std::path::Path;
use std::process::Command;
use std::sync::Once;

use kvd_tests::{
    Ran, Typed, binaries, build_tool, run_build, run_command, scratch_root, target_dir,
};
use test_tier::{need_long, need_programs, need_root, run_again, skip};

use crate::chart::{ROOT, helm_program};

/// Says beside which engine this process runs.
const BESIDE: &str = "KVD_TEST_BESIDE";
const IMAGE: &str = concat!("kvd:", env!("CARGO_PKG_VERSION"));
/// The tag of the image in etcd's place.
const ETCD_TAG: &str = concat!("3.7.0-kvd.", env!("CARGO_PKG_VERSION"));
const KUBERNETES: &str = "guides/kubernetes.md";
const UPGRADE: &str = "guides/upgrade.md";
const BUILD: &str = "docker build -f deploy/Containerfile --build-arg PROGRAMS=prebuilt";

/// Runs a line in the directory of the test.
fn shell(line: &str) -> Ran {
    let mut command = Command::new("bash");
    command.args(["-o", "pipefail", "-ec", line]);
    let ran = run_command(command, b"");
    println!("{:6.1?} {line}", ran.took);
    ran
}

/// Returns the output of the last command.
fn follow(commands: Vec<Typed>) -> String {
    commands
        .iter()
        .fold(String::new(), |_, typed| shell(&typed.line).ok())
}

/// Runs the test again beside each engine, in one new directory. In those runs it returns the engine.
fn beside(engines: &[&str], ip_version: u8) -> Option<String> {
    beside_with(engines, ("IP_VERSION", &ip_version.to_string()))
}

/// The same, with a variable for the engines.
fn beside_with(engines: &[&str], (variable, value): (&str, &str)) -> Option<String> {
    if let Ok(engine) = std::env::var(BESIDE) {
        return Some(engine);
    }
    let helm = helm_program(&std::env::var("KVD_TEST_HELM").unwrap_or("4".into()));
    if let Err(missing) = need_long()
        .and_then(|()| need_root())
        .and_then(|()| need_programs(&["micromamba", "apt-get", "iptables", "etcdctl", &helm]))
    {
        skip(&missing);
        return None;
    }
    // It stays after a failure, with the logs of the engine.
    let dir = tempfile::tempdir_in(scratch_root())
        .expect("the build directory is writable")
        .keep();
    println!("in {}", dir.display());
    let programs = binaries().kvd.with_file_name("");
    let folders = [&programs, &Path::new(&helm).with_file_name("")];
    let folders = std::env::join_paths(folders).expect("no colons");
    for engine in engines {
        let mut wrapper = Command::new("sh");
        wrapper
            .args(["-c", r#"PATH=$0:$PATH exec "$@""#])
            .arg(&folders);
        wrapper.arg(format!("{ROOT}/.ci/with-{engine}"));
        wrapper
            .arg(target_dir().join("tools/containers"))
            .current_dir(&dir);
        // The engines install their programs with the user's settings.
        wrapper.arg("env").arg(format!("HOME={}", dir.display()));
        wrapper.env("RUN_DIR", dir.join("run")).env(variable, value);
        wrapper
            .env("DOCKER_BUILDKIT", "1")
            .env("KVD_TEST_PROGRAMS", &programs);
        run_again(wrapper.env(BESIDE, engine));
    }
    std::fs::remove_dir_all(dir).expect("the build directory is writable");
    None
}

fn build_image() {
    shell(&format!(
        "cp -r {ROOT:?}/{{deploy,.dockerignore,LICENSE-*}} ."
    ))
    .ok();
    shell(&format!(
        "deploy/image-files $KVD_TEST_PROGRAMS target/image; {BUILD} -t {IMAGE} ."
    ))
    .ok();
}

/// Builds etcd's tools before an engine starts, because Go may need the network. Otherwise skips the test.
fn has_etcd_files() -> bool {
    if std::env::var_os(BESIDE).is_none() {
        if let Err(missing) = need_long().and_then(|()| need_programs(&["go"])) {
            skip(&missing);
            return false;
        }
        // Tests that run side by side share the directory.
        static BUILT: Once = Once::new();
        BUILT.call_once(|| {
            drop(run_build(
                build_tool(format!("{ROOT}/deploy/etcd-files"))
                    .arg(target_dir().join("etcd-image")),
            ))
        });
    }
    true
}

fn build_etcd_image() {
    let files = target_dir().join("etcd-image");
    shell(&format!("cp -a {files:?} target; docker build -f deploy/etcd.Containerfile --build-arg PROGRAMS=prebuilt -t kvd:{ETCD_TAG} .")).ok();
}

/// Builds the image of 0.1.4, and leaves its files in `old/deploy`.
fn build_old_image() {
    let programs = target_dir().join("released/da28e6c");
    shell(&format!(
        "mkdir old; git -C {ROOT:?} archive da28e6c2 deploy | tar -xC old"
    ))
    .ok();
    shell(&format!(
        "cd old; deploy/image-files {programs:?} target/image; {BUILD} -t kvd:0.1.4 ."
    ))
    .ok();
}

fn on_docker(test: impl FnOnce()) {
    if beside(&["docker"], 4).is_some() {
        build_image();
        test();
    }
}

/// Kubernetes gets its images from Docker.
fn on_kubernetes(ip_version: u8, test: impl FnOnce()) {
    match beside(&["docker", "kubernetes"], ip_version).as_deref() {
        Some("docker") => {
            build_image();
            build_old_image();
            shell("cd $(dirname $(which etcdctl)); tar -ch etcdctl | docker import - etcdctl:1")
                .ok();
            shell("docker save kvd etcdctl >images.tar").ok();
        }
        Some(_) => {
            shell("load_image images.tar; echo nameserver $NODE_IP >resolv.conf").ok();
            shell("mount --bind resolv.conf /etc/resolv.conf").ok();
            let _report = Report;
            test();
        }
        None => {}
    }
}

/// Prints the pods and their logs if the test fails.
struct Report;

impl Drop for Report {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = "kubectl logs -l app.kubernetes.io/name --prefix --ignore-errors";
            println!("{}", shell(&format!("kubectl get pods; {logs}")).text());
        }
    }
}

/// The command must fail with this reason, and change neither the pods nor their list of members.
#[track_caller]
fn assert_refused(line: &str, reason: &str) {
    let state = || {
        shell("kubectl get statefulsets,configmaps -o jsonpath='{.items[*].spec}{.items[*].data}'")
            .ok()
    };
    let before = state();
    let ran = shell(line).expect_code(1);
    assert!(
        (ran.text() + &ran.stderr).contains(reason),
        "{}",
        ran.stderr
    );
    assert_eq!(state(), before);
}

fn upgrade(values: &str) -> String {
    format!("helm upgrade kvd deploy/helm --reuse-values --set {values}")
}
