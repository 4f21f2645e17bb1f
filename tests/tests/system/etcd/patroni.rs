//! Runs two PostgreSQL servers under Patroni on three nodes.

use std::path::PathBuf;
use std::process::Command;

use kvd_tests::{Cluster, EtcdAccess};
use test_tier::{Missing, need_programs, need_root, need_success, skip};

use super::clusters::Site;
use super::{script, tools};
use crate::namespaces::with_namespaces;

#[test]
fn primary_outlives_the_leader_and_fails_over() {
    let programs = match prepare() {
        Ok(programs) => programs,
        Err(missing) => return skip(&missing),
    };
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Tls).build();
    let mut command = not_as_root("python3");
    command.args(script::arguments("postgres.py"));
    command.arg("--programs").arg(programs);
    command.env("PYTHONPATH", tools::directory("patroni"));
    script::run(&mut command, &mut cluster);
}

#[test]
fn primary_outlives_the_volume_of_a_leader_that_was_started_as_etcd() {
    with_namespaces(
        || prepare().and_then(|_| Site::needs()),
        || {
            let site = Site::new();
            let mut nodes = site.found("").map(Some);
            let mut command = not_as_root("python3");
            command
                .args(script::arguments("postgres.py"))
                .arg("--programs")
                .args(postgres_programs());
            command
                .arg("--endpoints=http://10.9.9.1:2379,http://10.9.9.2:2379,http://10.9.9.3:2379");
            command.env("PYTHONPATH", tools::directory("patroni"));
            let mut lost = 0;
            script::converse(&mut command, &site.home.file(""), |request| {
                if request == "kill the leader" {
                    lost = (1..=3)
                        .find(|n| {
                            site.run(&format!("ctl {n} endpoint status"))
                                .contains("true")
                        })
                        .unwrap();
                    nodes[usize::from(lost) - 1] = None;
                    site.run(&format!("rm -r d{lost}"));
                } else {
                    nodes[usize::from(lost) - 1] = Some(site.start(lost, ""));
                    site.wait_for_voters(3);
                }
            });
            assert_ne!(lost, 0);
        },
    );
}

/// Installs Patroni, and returns the directory with the programs of PostgreSQL.
fn prepare() -> Result<PathBuf, Missing> {
    test_tier::need_long()?;
    need_programs(&["unshare"])?;
    need_success(&mut not_as_root("true"))?;
    let programs = postgres_programs().ok_or_else(|| Missing::Program("postgresql".to_owned()))?;
    tools::install_with_pip("patroni")?;
    Ok(programs)
}

/// Debian keeps them out of `PATH`.
fn postgres_programs() -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?;
    let dirs = versions.map(|version| version.expect("an entry").path().join("bin"));
    dirs.filter(|dir| dir.join("pg_ctl").is_file()).max()
}

/// PostgreSQL refuses to run as root. In a user namespace, root has another id but keeps its files.
fn not_as_root(program: &str) -> Command {
    if need_root().is_err() {
        return Command::new(program);
    }
    let mut command = Command::new("unshare");
    command.args(["--map-user=nobody", program]);
    command
}
