//! Tests `kvctl cert issue` with rights.

use kvd_tests::Cluster;
use serde_json::json;

use super::{Owner, assert_says, guarded};

fn has_files(cluster: &Cluster, name: &str) -> bool {
    let exists = |end| cluster.home().join(format!("{name}.{end}")).exists();
    exists("pem") || exists("key")
}

#[test]
fn one_command_makes_a_client_for_one_prefix() {
    let cluster = Cluster::builder().nodes(1).build();
    let issued = cluster.kvctl_line("cert issue app --prefix app/ --prefix logs/");
    assert_says(&issued, "read and write the keys under `logs/`");
    assert!(!issued.stderr.contains("auth"), "{issued:?}");
    let app = Owner(&cluster, "app");
    app.run("set app/k 1").ok();
    app.is_refused("set apple 1", "may not write the key `apple`");

    // A second certificate adds to the rights of the name, and shows the earlier ones.
    std::fs::create_dir(cluster.home().join("next")).unwrap();
    let line = "-o json cert issue app --prefix app/ --prefix more/ --read --dir next";
    let rights = &cluster.kvctl_line(line).json()["rights"];
    assert_eq!(rights["roles"], json!(["app"]));
    let permissions = rights["permissions"].as_array().unwrap().iter();
    let levels: Vec<_> = permissions
        .map(|it| json!([it["key"], it["write"]]))
        .collect();
    assert_eq!(
        json!(levels),
        json!([["app/", true], ["logs/", true], ["more/", false]])
    );
}

#[test]
fn prefix_never_hands_out_root_or_a_role_of_others() {
    let cluster = guarded();
    let team = Owner::with_right(&cluster, "team", "team/ --prefix");
    for line in [
        "role add ops",
        "role grant ops ops/ --prefix",
        "role add web",
        "user grant team web",
    ] {
        cluster.kvctl_line(line).ok();
    }
    for name in ["root", "ops", "web"] {
        let line = format!("-o json cert issue {name} --prefix own/");
        let rights = &cluster.kvctl_line(&line).json()["rights"];
        assert_eq!(rights["roles"], json!([format!("{name}-2")]));
    }
    team.is_refused("get own/k", "may not read");
    cluster.kvctl_line("cert issue mate --role team").ok();
    Owner(&cluster, "mate").run("set team/k 1").ok();
}

#[test]
fn refusal_leaves_no_file_and_no_user() {
    let cluster = guarded();
    for (line, code) in [
        ("cert issue app --prefix app/ --role nope", 1),
        ("cert issue app --prefix=", 2),
        ("cert issue app --read", 2),
        ("cert issue app --prefix app/ --admin", 2),
        ("cert issue app --prefix app/ --dir absent", 2),
        ("cert issue uid-0 --prefix app/", 2),
    ] {
        cluster.kvctl_line(line).expect_code(code);
        assert!(
            !has_files(&cluster, "app") && !has_files(&cluster, "uid-0"),
            "{line}"
        );
    }
    assert_eq!(cluster.kvctl_line("auth status").ok(), "enabled\t0\t0\n");
    assert_says(
        &cluster.kvctl_line("cert issue uid-0").expect_code(0),
        "cannot be revoked",
    );
}

#[test]
fn plain_certificate_needs_no_cluster_and_its_renewal_tells_the_cluster() {
    let mut cluster = Cluster::builder().nodes(1).not_started().build();
    let with_rights = cluster.kvctl_line("cert issue app --prefix app/ --timeout 200ms");
    assert_says(&with_rights.expect_code(3), "no certificate was written");
    assert!(!has_files(&cluster, "app"));
    assert_says(
        &cluster.kvctl_line("cert issue app").expect_code(0),
        "will not know of it",
    );
    cluster.kvctl_line("cert issue old --timeout 10ms").ok();
    cluster.start_all();
    cluster.leader();
    let known =
        || cluster.kvctl_line("-o json auth enable --dry-run").json()["without_access"].take();
    assert_eq!(known(), json!([]));
    cluster
        .kvctl_line("cert renew --file app.pem --timeout 60s")
        .ok();
    assert_eq!(known(), json!(["app"]));
    Owner(&cluster, "old").run("whoami").ok();
    assert_eq!(known(), json!(["app", "old"]));
}
