//! A client that writes throughout a test on Kubernetes.

use std::path::Path;

use kvd::client::ClientOptions;
use kvd_tests::{Acknowledged, Load, PATIENCE, dump_with, eventually};
use raft_net::Credentials;

use super::shell;

pub(super) struct Writer {
    /// Name of the stateful set.
    name: &'static str,
    load: Load,
}

impl Writer {
    /// Writes with the certificate in `app.pem`.
    pub(super) fn start(name: &'static str) -> Writer {
        let load = Load::paced(options(name), "k");
        load.wait_for_each(20);
        Writer { name, load }
    }

    pub(super) fn of_declared_client(name: &'static str) -> Writer {
        fetch_certificate(name);
        Writer::start(name)
    }

    pub(super) fn reload(&self) {
        fetch_certificate(self.name);
        self.load.use_credentials(&credentials());
    }

    /// Waits until this many pods vote, and writes go on.
    pub(super) fn settle(&self, voters: usize) {
        wait_for_voters(self.name, voters);
        self.load.wait_for_each(20);
    }

    /// Checks all acknowledged writes.
    pub(super) fn finish(self) -> Acknowledged {
        let outcomes = self.load.finish();
        println!(
            "{} writes; failures: {:?}",
            outcomes.written.len(),
            outcomes.failures()
        );
        check(self.name, &outcomes);
        outcomes
    }
}

pub(super) fn check(name: &str, outcomes: &Acknowledged) {
    outcomes.check(&dump_with(options(name)));
}

/// Copies the Secret of the client `app` to `app.pem`.
pub(super) fn fetch_certificate(name: &str) {
    let files = r"{.data.tls\.crt}{.data.ca\.crt}{.data.tls\.key}";
    let secret = format!("kubectl get secret {name}-client-app -o 'jsonpath={files}'");
    shell(&format!("umask 077; {secret} | base64 -d >app.pem")).ok();
}

pub(super) fn issue_certificate(name: &str) {
    shell(&format!(
        "kubectl exec {name}-0 -- kvctl cert issue app --stdout >app.pem"
    ))
    .ok();
}

/// The command `kvctl` outside of the pods, for the cluster `kvd`.
pub(super) fn kvctl(pem: &str) -> String {
    format!(
        "kvctl -e {} --ca {pem} --cert {pem} --key {pem}",
        endpoint("kvd")
    )
}

pub(super) fn wait_for_voters(name: &str, count: usize) {
    shell(&format!("kubectl rollout status statefulset {name}")).ok();
    let ready = format!(
        "kubectl wait --for condition=Ready pod/{name}-{{0..{}}}",
        count - 1
    );
    let line = format!("{ready}; kubectl exec {name}-0 -- kvctl member list");
    eventually("all pods to vote", || {
        shell(&line).text().matches("voter").count() == count
    });
}

fn endpoint(name: &str) -> String {
    format!("{name}-nodes.default.svc.cluster.local:7400")
}

fn credentials() -> Credentials {
    let pem = Path::new("app.pem");
    Credentials::load_files(pem, pem, pem).expect("one file has all")
}

fn options(name: &str) -> ClientOptions {
    ClientOptions {
        endpoints: vec![endpoint(name)],
        credentials: Some(credentials()),
        timeout: PATIENCE * 2,
        ..ClientOptions::default()
    }
}
