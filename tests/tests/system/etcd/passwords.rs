//! Creates the users of the programs in `tests/go` and `tests/java`.

use kvd_tests::Cluster;

/// Turns auth on. `user0` has `password0`, and so on. All may use the keys below `app/`.
pub(super) fn require(cluster: &Cluster, users: usize) {
    cluster.kvctl_line("role add app").ok();
    cluster.kvctl_line("role grant app app/ --prefix").ok();
    for number in 0..users {
        let (user, password) = (format!("user{number}"), format!("password{number}"));
        let add = ["user", "add", &user, "--password-stdin"];
        cluster.kvctl_with(&add, password.as_bytes()).ok();
        cluster.kvctl(&["user", "grant", &user, "app"]).ok();
    }
    cluster.kvctl_line("auth enable --yes").ok();
    cluster.wait_converged();
}
