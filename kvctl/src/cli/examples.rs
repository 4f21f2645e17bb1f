//! The examples of the help. The system tier runs each of them; see `tests/testdata/examples.txt`.

use clap::Command;

/// An example belongs to the command that it begins with. The most usual one comes first.
pub(crate) const EXAMPLES: &[&str] = &[
    "kvctl set color red",
    "kvctl set session/ann 1 --ttl 30s",
    "kvctl set owner ann --if-absent",
    "kvctl set app/config --file app.toml",
    "kvctl set flags -- --fast",
    "kvctl get color",
    "kvctl get user/ --prefix",
    "kvctl get size --default 10",
    "kvctl get color -o json",
    "kvctl del color size",
    "kvctl del user/ --prefix --dry-run",
    "kvctl ls user/",
    "kvctl ls --tree",
    "kvctl edit motd",
    "kvctl cas color red blue",
    "kvctl incr visits",
    "kvctl incr visits -5",
    "kvctl txn move.txn",
    "kvctl txn move.txn --explain",
    "kvctl watch config/ --prefix",
    "kvctl watch config/ --prefix --batch -- systemctl reload app",
    "kvctl history color",
    "kvctl history color --authors",
    "kvctl history shop/ --prefix --since 2027-01-08",
    "kvctl undo 18204",
    "kvctl undo --prefix shop/ --to 2027-01-08T10:00 --dry-run",
    "kvctl compact 18204",
    "kvctl compact --max-age 24h",
    "kvctl lease grant --ttl 30s",
    "kvctl lease keep-alive 1234",
    "kvctl lease revoke 1234",
    "kvctl lease list",
    "kvctl lease show 1234",
    "kvctl lock backup -- ./backup.sh",
    "kvctl lock backup --no-wait -- ./backup.sh",
    "kvctl lock report --at-least 50m -- ./backup.sh",
    "kvctl register services/web/host7 10.0.0.7:80 -- ./serve.sh",
    "kvctl elect scheduler host7",
    "kvctl import words.tsv",
    "kvctl import words.tsv --dry-run",
    "kvctl import --from-etcd 127.0.0.1:2379 --follow",
    "kvctl apply settings.yaml --prefix shop/ --dry-run",
    "kvctl apply config --prefix shop/ --expand --prune",
    "kvctl export > all.tsv",
    "kvctl export user/ --format jsonl",
    "kvctl export --format csv > all.csv",
    "kvctl export --backup prod.kvdbackup user/",
    "kvctl backup save prod.kvdbackup",
    "kvctl backup inspect prod.kvdbackup",
    "kvctl backup forget-schedule",
    "kvctl status",
    "kvctl status --node n1",
    "kvctl top",
    "kvctl health --wait 30s",
    "kvctl check",
    "kvctl check net",
    "kvctl check disk",
    "kvctl check data",
    "kvctl check ping",
    "kvctl check latency",
    "kvctl check scrub",
    "kvctl check perf --load m",
    "kvctl check linearizable",
    "kvctl bench",
    "kvctl bench --mix mixed --rate 500 --svg bench.svg",
    "kvctl bench --etcd 127.0.0.1:2379",
    "kvctl timeline --since 10m",
    "kvctl timeline --html incident.html",
    "kvctl timeline --list",
    "kvctl timeline --follow",
    "kvctl why leader",
    "kvctl why slow",
    "kvctl leader show",
    "kvctl leader transfer n2",
    "kvctl member list",
    "kvctl member list --tokens",
    "kvctl member add n4=10.0.0.4:7400",
    "kvctl member add n4=10.0.0.4:7400 --token --ttl 1h",
    "kvctl member promote n4",
    "kvctl member remove n3",
    "kvctl member replace n3 n4=10.0.0.4:7400",
    "kvctl member update n2=10.0.0.12:7400",
    "kvctl member update n2=10.0.0.12:7400 --local -e 10.0.0.11:7400",
    "kvctl member token prod/n1.kvd",
    "kvctl node reload",
    "kvctl node drain n2",
    "kvctl node log-level debug n2 --for 10m",
    "kvctl node stop n2",
    "kvctl node discard-log n3",
    "kvctl init prod n1=10.0.0.1:7400 n2=10.0.0.2:7400 n3=10.0.0.3:7400",
    "kvctl cert issue prometheus",
    "kvctl cert issue app --prefix app/",
    "kvctl cert issue report --prefix app/ --prefix shop/ --read",
    "kvctl cert issue till --role shop",
    "kvctl cert list",
    "kvctl cert inspect admin.pem",
    "kvctl cert revoke prometheus",
    "kvctl cert allow prometheus",
    "kvctl cert renew",
    "kvctl cert retire",
    "kvctl whoami",
    "kvctl auth enable --dry-run",
    "kvctl auth enable",
    "kvctl auth disable",
    "kvctl auth status",
    "kvctl auth admins",
    "kvctl auth http close",
    "kvctl user add ann",
    "kvctl user add bob --password-stdin < password.txt",
    "kvctl user remove ann",
    "kvctl user list",
    "kvctl user show ann",
    "kvctl user grant ann shop",
    "kvctl user revoke ann shop",
    "kvctl user password ann --password-stdin < password.txt",
    "kvctl role add shop",
    "kvctl role remove shop",
    "kvctl role list",
    "kvctl role show shop",
    "kvctl role grant shop shop/ --prefix",
    "kvctl role grant shop --all-keys --read",
    "kvctl role revoke shop shop/ --prefix --write",
    "kvctl debug",
    "kvctl context list",
    "kvctl context use prod",
    "kvctl context show prod",
    "kvctl context remove prod",
    "kvctl context add prod -e 10.0.0.1:7400 --ca ca.pem --cert me.pem --key me.key",
    "kvctl context export prod",
    "kvctl context import prod.kvctl",
    "kvctl shell",
    "kvctl completions bash",
    "kvctl man /usr/local/share/man/man1",
    "kvctl schema",
    "kvctl version",
];

/// The examples of the command with this path. A group shows the first one of each of its commands.
pub(super) fn of(path: &str, command: &Command) -> Vec<&'static str> {
    if !command.has_subcommands() {
        return beginning_with(path).collect();
    }
    let alone = beginning_with(path).filter(|example| *example == path);
    let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set());
    let firsts =
        verbs.filter_map(|verb| beginning_with(&format!("{path} {}", verb.get_name())).next());
    alone.chain(firsts).collect()
}

fn beginning_with(path: &str) -> impl Iterator<Item = &'static str> {
    EXAMPLES.iter().copied().filter(move |example| {
        let rest = example.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_has_an_example() {
        check(&Cli::command(), "kvctl");
    }

    fn check(command: &Command, path: &str) {
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            let path = format!("{path} {}", verb.get_name());
            assert!(!of(&path, verb).is_empty(), "{path} has no example");
            check(verb, &path);
        }
    }

    #[test]
    fn every_example_can_be_typed_and_fits_a_line() {
        for example in EXAMPLES {
            // What follows is for the shell.
            let typed = example
                .split(['<', '>'])
                .next()
                .unwrap_or_default()
                .trim_end();
            let parsed = crate::arguments::parse(typed.split(' ').map(OsString::from), |warning| {
                panic!("{example}: {warning}");
            });
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
            assert!(example.len() <= 78, "{example}");
        }
    }
}
