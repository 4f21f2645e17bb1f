//! Runs the API server and the controller manager of Kubernetes on three nodes with TLS.

use std::process::Command;

use kvd_tests::{Cluster, EtcdAccess};
use test_tier::skip;

use super::{script, tools};

#[test]
fn control_plane_works_and_outlives_the_leader() {
    let needs = ["micromamba", "openssl", "python3"];
    if let Err(missing) = test_tier::need_long().and_then(|()| tools::install("kubernetes", &needs))
    {
        return skip(&missing);
    }
    let mut cluster = Cluster::builder().etcd(EtcdAccess::Tls).build();
    let mut command = Command::new("python3");
    command.args(script::arguments("kube.py")).arg("--programs");
    command.arg(tools::directory("kubernetes").join("env/bin"));
    script::run(&mut command, &mut cluster);
}
