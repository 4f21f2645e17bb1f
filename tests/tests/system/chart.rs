//! Lints the Helm chart, and renders it with each group of values.

use std::process::Command;

use kvd_tests::{Ran, assert_page_is_current, run_command, target_dir};
use test_tier::{need_programs, skip};

use crate::prometheus::promtool;

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const MONITORED: &str = "metrics.podMonitor.enabled=true,metrics.prometheusRule.enabled=true";

/// Values, and a text that the output has only with them.
const GROUPS: &[(&str, &str)] = &[
    ("image=own:1,global.any=1", r#"image: "own:1""#),
    (
        "image.repository=own,image.tag=1,image.pullPolicy=Never",
        r#"image: "own:1""#,
    ),
    ("imagePullSecrets[0].name=pull", r#"[{"name":"pull"}]"#),
    (
        "fullnameOverride=db,replicas=5,clusterDomain=own",
        "db-4.db-nodes.default.svc.own:7400",
    ),
    (
        "resources.limits.memory=2Gi,cpu=1",
        r#""requests":{"cpu":1,"memory":"2Gi"}"#,
    ),
    (
        "storage=1Gi,storageClass=fast",
        r#"storageClassName: "fast""#,
    ),
    ("existingSecret=own", r#""--secret","own","#),
    (
        "certificates=own,adminCertificate=ops,clusterName=prod",
        r#"secretName: "ops""#,
    ),
    (
        "clients[0].name=a,clients[1].name=b,clients[1].secretName=own",
        r#"resourceNames: ["kvd-client-a","own"]"#,
    ),
    ("revokedClients={a}", r#""kvd","--revoke","a"]"#),
    (
        "clients[0].name=a,revokedClients={b}",
        r#""kvd-clients","--client","a","--revoke","b""#,
    ),
    ("backup.schedule=@daily,backup.keep=3", r#""--keep","3""#),
    (
        "backup.schedule=@daily,backup.existingClaim=own",
        r#"{"claimName":"own"}"#,
    ),
    ("fromBackup.file=latest", r#"{"claimName":"kvd-backups"}"#),
    (
        "fromBackup.file=a,fromBackup.volume.nfs.path=/b",
        r#""nfs":{"path":"/b"}"#,
    ),
    ("metrics.enabled=true", "KVD_HTTP_METRICS_LISTEN"),
    (MONITORED, r#"kvd_raft_has_leader{job="default/kvd"}"#),
    (
        "service.type=LoadBalancer,service.annotations.a=b,hosts[0]=lb",
        "type: LoadBalancer",
    ),
    ("env.KVD_LIMITS_CLIENTS=10000000", r#"value: "10000000""#),
    (
        "extraVolumes[0].name=a,extraVolumeMounts[0].name=a,extraContainers[0].name=b",
        r#"- {"name":"b"}"#,
    ),
    (
        "podSecurityContext.enabled=false,serviceAccountName=own",
        "securityContext: {}",
    ),
    (
        "containerSecurityContext.readOnlyRootFilesystem=false",
        r#"Filesystem":false"#,
    ),
    (
        "topologySpreadConstraints[0].topologyKey=rack",
        r#""kvd"}},"topologyKey":"rack""#,
    ),
    (
        "affinity.nodeAffinity.a=b,nodeSelector.c=d,tolerations[0].key=e,priorityClassName=f",
        r#"nodeSelector: {"c":"d"}"#,
    ),
    (
        "commonLabels.a=1a,podLabels.ab=2a,podAnnotations.c=d,commonAnnotations.e=f",
        r#"{"a":"1a","ab":"2a","#,
    ),
    (
        "jobs.podAnnotations.a=b,jobs.resources.limits.cpu=1",
        r#"{"limits":{"cpu":1}}"#,
    ),
];

/// Values, and a part of their refusal.
const WRONG: &[(&str, &str)] = &[
    ("replicaCount=5", "replicaCount"),
    ("image=kvd:0.1.2,backup.schedule=@daily", "need the image"),
    ("image=kvd:0.1.2", "need the image"),
    ("image.tag=0.1.2@sha256:abc", "need the image"),
    ("image.tag=0.1.4", "need the image"),
    ("clients[0].name=a,revokedClients={a}", "in both"),
    (
        "certificates=own,revokedClients={a}",
        "use kvctl cert revoke",
    ),
    ("image.tag=v0.1.1", "need the image"),
    ("persistence.size=1Gi", "persistence"),
    ("fromBackup.fiel=a", "fiel"),
    ("fromBackup.volume.nfs.path=/b", "needs fromBackup.file"),
    ("memory=512m", "/memory"),
    ("memory=512", "at least 64Mi"),
    ("fullnameOverride=a.b", "must begin with a letter"),
    (
        "clients[0].name=a,clients[0].secretName=kvd",
        "a Secret of its own",
    ),
    (
        "certificates=own,clients[0].name=a",
        "needs the shared secret",
    ),
    (
        "certificates=own,backup.schedule=@daily",
        "needs adminCertificate",
    ),
    (
        "metrics.prometheusRule.enabled=true",
        "needs metrics.podMonitor",
    ),
];

/// Where `.ci/helm` puts this major version.
pub(crate) fn helm_program(version: &str) -> String {
    format!("{}/tools/helm-{version}/bin/helm", target_dir().display())
}

/// Gives the test a function that runs a command of Helm on the chart.
fn with_helm(version: &str, test: impl Fn(&dyn Fn(&str) -> Ran)) {
    let program = helm_program(version);
    if let Err(missing) = need_programs(&[&program, "promtool"]) {
        return skip(&missing);
    }
    test(&|words| {
        let mut command = Command::new(&program);
        command
            .args(words.split(' '))
            .args(["deploy/helm", "--namespace=default"])
            .current_dir(ROOT);
        run_command(command, b"")
    });
}

fn check_values(helm: &dyn Fn(&str) -> Ran) {
    let plain = helm("template kvd").ok();
    for (values, text) in GROUPS {
        helm(&format!("lint --strict --set {values}")).ok();
        let output = helm(&format!("template kvd --set {values}")).ok();
        assert!(
            output.contains(text) && !plain.contains(text),
            "{values}:\n{output}"
        );
    }
    for (values, reason) in WRONG {
        let ran = helm(&format!("template kvd --set {values}")).expect_code(1);
        assert!(ran.stderr.contains(reason), "{values}: {}", ran.stderr);
    }
    assert!(!plain.contains("kind: Secret"));
    // With `--reuse-values`, a release lacks the values that came after its first install.
    let later = [
        "backup",
        "metrics",
        "jobs",
        "resources",
        "affinity",
        "commonLabels",
        "revokedClients",
    ];
    let missing = later.map(|name| format!("{name}=null")).join(",");
    assert_eq!(helm(&format!("template kvd --set {missing}")).ok(), plain);
    let job = helm("template kvd --set revokedClients={a} -s templates/clients.yaml").ok();
    assert!(!job.contains("resources: [secrets]"), "{job}");
}

#[test]
fn helm_3_renders_each_group_and_refuses_wrong_values() {
    with_helm("3", check_values);
}

#[test]
fn helm_4_renders_each_group_and_refuses_wrong_values() {
    with_helm("4", check_values);
}

#[test]
fn file_for_kubectl_is_the_output_of_the_chart() {
    with_helm("3", |helm| {
        let output = helm("template kvd --set existingSecret=kvd --no-hooks").ok();
        assert_page_is_current("../deploy/kubernetes.yaml", &output);
    });
}

#[test]
fn promtool_accepts_the_rules_of_a_release() {
    with_helm("4", |helm| {
        let output = helm(&format!(
            "template kvd --set {MONITORED} -s templates/monitoring.yaml"
        ))
        .ok();
        let (_, rules) = output.rsplit_once("\nspec:\n").unwrap();
        assert!(rules.contains("`kubectl logs` for that pod"));
        promtool("check rules own.yml", &[("own.yml", rules)], b"");
    });
}
