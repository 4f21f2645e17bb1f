//! The image, the Compose file and the chart, as their guides use them, on a Docker engine and a
//! Kubernetes that run in namespaces of their own.

use std::path::{Path, PathBuf};
use std::process::Command;

use kvd::client::ClientOptions;
use kvd_tests::{
    Load, PATIENCE, Typed, assert_page_is_current, binaries, commands_of_chapter,
    commands_of_opening, dump_with, eventually, run_command, scratch_root, target_dir,
};
use raft_net::Credentials;
use test_tier::{need_long, need_programs, need_root, run_again, skip};

/// Says which of the two the test runs beside.
const BESIDE: &str = "KVD_TEST_BESIDE";
const COMPOSE: &str = "guides/compose.md";
const KUBERNETES: &str = "guides/kubernetes.md";

fn dir() -> PathBuf {
    scratch_root().join("deployments")
}

fn shell(line: &str) -> kvd_tests::Ran {
    let mut command = Command::new("bash");
    command
        .args(["-ec", line])
        .current_dir(dir())
        .env("DOCKER_BUILDKIT", "1")
        .env("HOME", dir());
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

/// Kubernetes gets the image from Docker, so they are one test.
#[test]
fn guides_work_and_no_acknowledged_write_is_lost() {
    match std::env::var(BESIDE).as_deref() {
        Ok("docker") => return compose(),
        Ok(_) => return kubernetes(),
        Err(_) => {}
    }
    if let Err(missing) = need_long()
        .and_then(|()| need_root())
        .and_then(|()| need_programs(&["micromamba", "apt-get", "iptables"]))
    {
        return skip(&missing);
    }
    let (root, programs) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join(".."),
        binaries().kvd.with_file_name(""),
    );
    std::fs::create_dir_all(dir()).unwrap();
    shell(&format!("rm -rf deploy target; cp -r {root:?}/deploy .; deploy/image-files {programs:?} target/image")).ok();
    for beside in ["docker", "kubernetes"] {
        let mut wrapper = Command::new("sh");
        wrapper.args(["-c", r#"PATH=$KVD_TEST_PROGRAMS:$PATH exec "$0" "$@""#]);
        wrapper.args([
            root.join(format!(".ci/with-{beside}")),
            target_dir().join("tools/containers"),
        ]);
        run_again(
            wrapper
                .env(BESIDE, beside)
                .env("KVD_TEST_PROGRAMS", &programs),
        );
    }
}

fn compose() {
    let image = concat!("kvd:", env!("CARGO_PKG_VERSION"));
    shell("mkdir -p .docker/cli-plugins; ln -sf $(command -v docker-compose) .docker/cli-plugins")
        .ok();
    shell(&format!("docker build -f deploy/Containerfile --build-arg PROGRAMS=prebuilt -t {image} .; docker save {image} >image.tar")).ok();
    follow(commands_of_opening(COMPOSE));
    shell("kvctl backup inspect prod.kvdbackup").ok();
    assert_eq!(
        follow(commands_of_chapter(COMPOSE, "Replace the secret")).trim(),
        "red"
    );
    shell("docker compose -f deploy/compose.yaml down --volumes").ok();
}

fn kubernetes() {
    assert_page_is_current(
        "../deploy/kubernetes.yaml",
        &shell("helm template kvd deploy/helm --set existingSecret=kvd").ok(),
    );
    shell("load_image image.tar; echo nameserver 10.77.0.1 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf").ok();
    follow(commands_of_opening(KUBERNETES));
    follow(commands_of_chapter(KUBERNETES, "Connect and back up"));
    let secret = || shell("kubectl get secret kvd -o jsonpath={.data}").ok();
    let (first_secret, pem) = (secret(), dir().join("app.pem"));
    let options = ClientOptions {
        endpoints: vec!["kvd-nodes.default.svc.cluster.local:7400".into()],
        credentials: Some(Credentials::load_files(&pem, &pem, &pem).expect("one file has all")),
        timeout: PATIENCE * 2,
        ..ClientOptions::default()
    };
    let load = Load::with_options(options.clone(), 1, "k");
    let settle = |voters| {
        wait_for_voters(voters);
        load.wait_for_each(20);
    };
    for line in [
        "kubectl rollout restart statefulset kvd; kubectl rollout status statefulset kvd",
        "kubectl delete pod --force --grace-period 0 $(kubectl exec kvd-0 -- kvctl leader | cut -f1)",
        "kubectl delete pvc/data-kvd-0 pod/kvd-0",
    ] {
        shell(line).ok();
        settle(3);
    }
    assert!(
        shell("kubectl logs kvd-0")
            .ok()
            .contains("joining as a learner")
    );
    for (chapter, voters) in [("Grow", 5), ("Shrink", 3)] {
        follow(commands_of_chapter(KUBERNETES, chapter));
        settle(voters);
    }
    shell("kubectl delete pods --all").ok();
    settle(3);
    let outcomes = load.finish();
    println!(
        "{} writes; failures: {:?}",
        outcomes.written.len(),
        outcomes.failures()
    );
    outcomes.check(&dump_with(options));
    assert_eq!(secret(), first_secret);

    shell("helm uninstall kvd --cascade foreground --wait; kubectl delete secret kvd").ok();
    follow(commands_of_chapter(KUBERNETES, "Without Helm"));
    wait_for_voters(3);
    assert_eq!(
        shell("kubectl exec kvd-2 -- kvctl get color").ok().trim(),
        "red"
    );
}

fn wait_for_voters(count: usize) {
    let line = format!(
        "kubectl wait --for condition=Ready pod/kvd-{{0..{}}}; kubectl exec kvd-0 -- kvctl member list",
        count - 1
    );
    eventually("all pods to vote", || {
        shell(&line).text().matches("voter").count() == count
    });
}
