//! Runs commands as a playbook does: twice, and before the machines exist.

use kvd_tests::{Cluster, free_port};

#[test]
fn repeated_step_succeeds_with_its_flag() {
    let cluster = Cluster::builder().nodes(1).build();
    let (address, free) = (cluster.nodes[0].address, free_port());
    let context = format!("context add c -e {address} --ca secrets/ca.pem");
    for (line, flag) in [
        (
            &*format!("init other n1={address} --no-context"),
            "not-exists",
        ),
        ("cert issue app --prefix a", "not-exists"),
        (
            &format!("{context} --cert app.pem --key app.key"),
            "not-exists",
        ),
        ("context export c", "not-exists"),
        ("context remove c", "exists"),
        ("context import c.kvctl", "not-exists"),
        ("backup save backup", "not-exists"),
        (
            &format!("member add n1={address} n2=127.0.0.1:{free}"),
            "not-exists",
        ),
        ("member remove n2 n9", "exists"),
        ("role revoke app a --prefix", "exists"),
        ("user revoke app app", "exists"),
        ("lease revoke 99", "exists"),
        ("cert retire", "exists"),
    ] {
        let step = || {
            cluster
                .kvctl_line(&format!("{line} --if-{flag}"))
                .expect_code(0)
        };
        step();
        let again = step();
        assert!(
            (again.text() + &again.stderr).contains("nothing was changed"),
            "{again:?}"
        );
        assert_ne!(cluster.kvctl_line(line).code, 0, "{line}");
    }
    // What exists is not what these ask for.
    for (line, code) in [
        (&*format!("init other n2={address} n1=127.0.0.1:{free}"), 2),
        (&format!("init other n2={address}"), 2),
        ("cert issue app --admin", 2),
        (
            &format!("{context} --cert secrets/admin.pem --key secrets/admin.key"),
            2,
        ),
        ("backup save app.pem", 1),
        (&format!("member add n1=127.0.0.1:{free}"), 7),
    ] {
        cluster
            .kvctl_line(&format!("{line} --if-not-exists"))
            .expect_code(code);
    }
}

#[test]
fn node_is_added_before_its_name_resolves() {
    let cluster = Cluster::builder().nodes(1).build();
    // The label is too long for DNS, so no server is asked.
    let node = format!("n2={}.invalid:7400", "x".repeat(64));
    let added = cluster
        .kvctl_line(&format!("member add {node}"))
        .expect_code(0);
    assert!(added.stderr.contains("warning: the address of n2"));
    cluster
        .kvctl_line(&format!("member update {node}"))
        .expect_code(2);
}

#[test]
fn ignored_option_gets_a_warning_and_a_variable_does_not() {
    let cluster = Cluster::builder().nodes(1).build();
    for (line, ignored) in [
        (
            "init own n1=127.0.0.1 --no-context --ca a --key b",
            "--key, --ca;",
        ),
        ("--context test context show", "--context"),
        ("set a b --consistency local", "--consistency"),
    ] {
        let said = cluster.kvctl_line(line).expect_code(0).stderr;
        assert!(said.contains(&format!("ignores {ignored}")), "{said}");
    }
    assert_eq!(
        cluster
            .kvctl_line("get a --context test --consistency local")
            .stderr,
        ""
    );
    let mut command = cluster.kvctl_command(&["version"]);
    command.env("KVCTL_CONTEXT", "test");
    assert_eq!(kvd_tests::run_command(command, b"").stderr, "");
}
