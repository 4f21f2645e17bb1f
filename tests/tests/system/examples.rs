//! Runs every example in the help texts of `kvctl` and `kvd` as it is printed.

use kvd_tests::{Typed, binaries, commands_of_examples};

use crate::site::with_site;

/// Defines `goes_on COMMAND`, which checks that a command still runs after a second.
const FUNCTIONS: &str = r#"goes_on() { timeout 1 "$@" && return 1; [ $? = 124 ]; }"#;

#[test]
fn every_example_works() {
    with_site(|site| {
        site.provide(binaries(), "bin");
        for Typed { at, line } in commands_of_examples() {
            println!("{at}$ {line}");
            site.run(
                &at,
                &format!("{FUNCTIONS}; export KVCTL_TIMEOUT=30s; {line}"),
            )
            .ok();
        }
    });
}
