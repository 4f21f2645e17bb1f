//! Rehearses the work of operators with the real etcd and with `kvd etcd`. kvd must never do worse.
//! See `docs/dev/testing.md`.

mod operator;
mod pair;
mod random;
mod runbooks;
mod side;
mod step;
mod verdict;

use std::panic::catch_unwind;
use std::process::Command;
use std::thread::{Builder, scope};

use kvd_tests::run_command;
use test_tier::{long, seeds, test_name};

use self::operator::Procedure;
use super::clusters::Site;
use super::tools;
use crate::namespaces::with_namespaces;

struct Rehearsal {
    name: String,
    /// The peers use TLS. Clients never do.
    has_tls: bool,
    /// Each step must work, and both sides must stay in the same state.
    must_succeed: bool,
    procedures: Vec<Procedure>,
}

#[test]
fn runbooks_of_etcd_work() {
    rehearse_all(runbooks::all());
}

#[test]
fn kvd_never_does_worse_than_etcd() {
    let seeds = seeds("KVD_REHEARSAL_SEEDS").unwrap_or(0..3);
    rehearse_all(seeds.map(random::draw).collect());
}

/// A rehearsal mostly waits, so several run at once. A failure does not end the others.
fn rehearse_all(rehearsals: Vec<Rehearsal>) {
    let needs = || Site::needs().and_then(|()| tools::build_with_go("go-client-newest").map(drop));
    with_namespaces(needs, || {
        let mut addresses = Command::new("ip");
        addresses.args("route add local 10.0.0.0/8 dev lo".split(' '));
        run_command(addresses, b"").ok();
        let at_once = if long() { 12 } else { 4 };
        let failed: Vec<&str> = scope(|scope| {
            let begin = |lane: usize| {
                let own = rehearsals.iter().skip(lane).step_by(at_once);
                let failures = own.filter(move |rehearsal| !passes(rehearsal, lane));
                let names = move || {
                    failures
                        .map(|rehearsal| &*rehearsal.name)
                        .collect::<Vec<_>>()
                };
                // The logs of a failure are kept under the name of its thread.
                let thread = Builder::new().name(test_name());
                thread.spawn_scoped(scope, names).expect("a thread")
            };
            let lanes = (0..at_once).map(begin).collect::<Vec<_>>();
            let ended = lanes.into_iter().map(|lane| lane.join());
            ended.flat_map(|names| names.expect("caught")).collect()
        });
        assert!(failed.is_empty(), "kvd did worse in {failed:?}");
    });
}

fn passes(rehearsal: &Rehearsal, lane: usize) -> bool {
    let end = catch_unwind(|| pair::rehearse(rehearsal, &format!("10.{lane}")));
    end.inspect(|end| println!("{}: {end}", rehearsal.name))
        .is_ok()
}
