//! Tests `kvctl` as an administrator of rights, and as a client with few of them.

mod authors;
mod issue;
mod limited;
mod manage;

use std::process::Command;

use kvd_tests::{Cluster, Ran, run_command};

/// A cluster of one node with auth enabled.
fn guarded() -> Cluster {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("auth enable").ok();
    cluster
}

/// The owner of the files `NAME.pem` and `NAME.key`.
struct Owner<'a>(&'a Cluster, &'a str);

impl<'a> Owner<'a> {
    /// A user with a role of the same name. `keys` are the arguments of `role grant`.
    fn with_right(cluster: &'a Cluster, name: &'a str, keys: &str) -> Owner<'a> {
        for line in [
            format!("cert issue {name}"),
            format!("user add {name}"),
            format!("role add {name}"),
            format!("user grant {name} {name}"),
            format!("role grant {name} {keys}"),
        ] {
            cluster.kvctl_line(&line).ok();
        }
        Owner(cluster, name)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.0.kvctl_command(&line.split(' ').collect::<Vec<_>>());
        command.env("KVCTL_CERT", format!("{}.pem", self.1));
        command.env("KVCTL_KEY", format!("{}.key", self.1));
        command.env("EDITOR", "cp /etc/group");
        command
    }

    fn run(&self, line: &str) -> Ran {
        run_command(self.command(line), b"")
    }

    /// Checks that a line is refused with these words.
    #[track_caller]
    fn is_refused(&self, line: &str, words: &str) {
        assert_says(&self.run(line).expect_code(6), words);
    }
}

#[track_caller]
fn assert_says(ran: &Ran, words: &str) {
    assert!(ran.stderr.contains(words), "no `{words}` in {ran:?}");
}

fn write(cluster: &Cluster, file: &str, text: &str) {
    std::fs::write(cluster.home().join(file), text).expect("the test owns the directory");
}
