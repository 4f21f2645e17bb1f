//! Builds a cluster with `kvd install`, on machines that have neither a checkout nor the package.

use kvd_tests::{Binaries, binaries, commands_of_chapter};

use crate::site::{Site, with_site};

/// Builds the cluster `prod` on n1 to n3, in which `color` is `red`.
pub(crate) fn install_cluster(site: &Site, programs: &Binaries) {
    site.provide(programs, "bin");
    for name in ["n1", "n2", "n3"] {
        site.run(name, "kvd install").ok();
    }
    for typed in commands_of_chapter("guides/servers.md", "Build a cluster") {
        site.type_in(&typed);
    }
    site.run("admin", "kvctl set color red --timeout 60s").ok();
    assert_eq!(
        site.run("admin", "kvctl get color --timeout 60s").ok(),
        "red"
    );
}

#[test]
fn installed_programs_serve_and_are_replaced_while_they_run() {
    with_site(|site| {
        install_cluster(site, binaries());
        // An upgrade replaces running programs, and sets the owners of directories as a boot does.
        site.run("n1", "kvd install; systemctl restart kvd").ok();
        site.run(
            "admin",
            "kvctl health --wait 60s --require-all; kvctl cert renew",
        )
        .ok();
    });
}
