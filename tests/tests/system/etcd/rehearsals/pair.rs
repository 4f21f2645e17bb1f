//! Takes the steps of a rehearsal with etcd and with kvd at once, and compares the settled outcomes.

use std::collections::BTreeSet;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use kvd_tests::binaries;

use super::Rehearsal;
use super::operator::Procedure;
use super::side::{PASSING, Side};
use super::step::{Node, Step};
use super::verdict::{View, exception, further_losses, mark, wrong_data};
use crate::etcd::tools;

/// The time that kvd gets to serve wherever etcd does.
const CATCH_UP: Duration = Duration::from_secs(30);

/// The shorter time that kvd gets if its log has the message of an exception.
const EXCUSED_AFTER: Duration = Duration::from_secs(8);

/// Whether the two sides are in the same state after a procedure. Otherwise further steps would
/// mean different things to them.
enum Outcome {
    Equal,
    Apart(String),
}

struct Pair {
    etcd: Side,
    kvd: Side,
    round: usize,
    /// What etcd has served after the last procedure.
    view: View,
    /// The marks that both sides have acknowledged.
    acknowledged: BTreeSet<String>,
    script: Vec<String>,
}

/// Returns how it has ended. `net` has the first two numbers of its addresses.
///
/// # Panics
/// kvd does worse than etcd.
pub(super) fn rehearse(rehearsal: &Rehearsal, net: &str) -> String {
    let scheme = if rehearsal.has_tls { "https" } else { "http" };
    let real = tools::directory("bin").join("etcd");
    let mut pair = Pair {
        etcd: Side::new(&real, format!("{net}.0"), scheme),
        kvd: Side::new(&binaries().kvd, format!("{net}.1"), scheme),
        round: 0,
        view: View::new(),
        acknowledged: BTreeSet::new(),
        script: vec![format!("NET={net}.1 SCHEME={scheme}; . ./site.sh; certify")],
    };
    for procedure in &rehearsal.procedures {
        let faults = match pair.follow(procedure, rehearsal.must_succeed) {
            Ok(Outcome::Equal) => continue,
            Ok(Outcome::Apart(why)) if !rehearsal.must_succeed => {
                return format!("apart after \"{}\": {why}", procedure.name);
            }
            Ok(Outcome::Apart(faults)) | Err(faults) => faults,
        };
        panic!("{}: {faults}\n{}", rehearsal.name, pair.script.join("\n"));
    }
    format!("equal, with {} serving nodes", pair.view.len())
}

impl Pair {
    fn on_both<T: Send>(&mut self, work: impl Fn(&mut Side) -> T + Sync) -> (T, T) {
        scope(|scope| {
            let etcd = scope.spawn(|| work(&mut self.etcd));
            let kvd = work(&mut self.kvd);
            (etcd.join().expect("etcd's side has no fault"), kvd)
        })
    }

    fn follow(&mut self, procedure: &Procedure, must_succeed: bool) -> Result<Outcome, String> {
        self.script.push(format!("sleep 15\n# {}", procedure.name));
        let cluster = self.first_cluster();
        if !cluster.is_empty() {
            self.on_both(|side| side.bring_bystanders(&cluster));
        }
        let (mut refusal, mut is_further) = (None, false);
        // The sides wait for each other only where they are compared: etcd may serve for seconds
        // while it stops, and kvd would spend them with one node less.
        let is_compared = |step: &Step| matches!(step, Step::Command(..));
        for steps in procedure.steps.split_inclusive(is_compared) {
            self.script.extend(steps.iter().map(Step::to_string));
            match self.on_both(|side| steps.iter().try_for_each(|step| side.take(step))) {
                (Err(error), _) if must_succeed => return Err(format!("etcd refuses: {error}")),
                (Ok(()), Err(error)) => refusal = Some(error),
                (Err(_), Ok(())) => is_further = true,
                _ => continue,
            }
            break;
        }
        let losses = self.on_both(Side::losses);
        let (etcd, kvd, unserved) = self.settle(is_further, must_succeed);
        let mut faults = wrong_data(&etcd, &kvd, &self.acknowledged);
        let mut words = self.kvd.last_words(&kvd);
        // Such a force has dropped the absent members only on etcd's side.
        if refusal
            .iter()
            .any(|text| PASSING.iter().any(|part| text.contains(part)))
        {
            words += &self.kvd.failed_forces();
        }
        let outage = refusal.or(unserved);
        let excuse = outage
            .as_ref()
            .and_then(|outage| exception(&format!("{outage}\n{words}")));
        faults.extend(outage.clone().filter(|_| excuse.is_none()));
        if let (Some(theirs), Some(ours), None) = (losses.0, losses.1, outage) {
            let may_drop = procedure.steps.iter().any(|step| step.may_drop_writes());
            faults.extend(further_losses(theirs, ours, may_drop));
        }
        if !faults.is_empty() {
            let faults = faults.join("; ");
            return Err(format!(
                "{faults}\netcd: {etcd:?}\nkvd: {kvd:?}\n{losses:?}\n{words}"
            ));
        }
        let outcome = match excuse {
            Some(message) => Outcome::Apart(format!("the exception \"{message}\"")),
            None if is_further => Outcome::Apart("kvd does what etcd refuses".to_owned()),
            None if !self.are_equal(&etcd, &kvd) => Outcome::Apart("kvd serves more".to_owned()),
            None => Outcome::Equal,
        };
        self.note(etcd);
        Ok(outcome)
    }

    /// Returns the views of etcd and kvd, and where only etcd serves. If kvd `is_further` in the
    /// steps, it need only serve somewhere.
    fn settle(&mut self, is_further: bool, must_serve: bool) -> (View, View, Option<String>) {
        let (round, began) = (self.round, Instant::now());
        let mut before = None;
        loop {
            let (etcd, kvd) = self.on_both(|side| side.view(round));
            let is_missing =
                |node: &&Node| !kvd.contains_key(node) && (!is_further || kvd.is_empty());
            let missing = etcd.keys().filter(is_missing).collect::<Vec<_>>();
            let unserved = if must_serve && etcd.len() < kvd.len().max(1) {
                Some("etcd does not serve at all nodes".to_owned())
            } else {
                (!missing.is_empty()).then(|| format!("only etcd serves at {missing:?}"))
            };
            let is_excused = || exception(&self.kvd.last_words(&kvd)).is_some();
            let is_final = unserved.is_none() || began.elapsed() > EXCUSED_AFTER && is_excused();
            let views = Some((etcd.clone(), kvd.clone()));
            if is_final && views == before || began.elapsed() > CATCH_UP {
                return (etcd, kvd, unserved);
            }
            before = views;
            sleep(Duration::from_secs(1));
        }
    }

    fn are_equal(&self, etcd: &View, kvd: &View) -> bool {
        let marks = |view: &View| {
            let older = view
                .values()
                .map(|served| &served.older & &self.acknowledged);
            view.keys().copied().zip(older).collect::<Vec<_>>()
        };
        marks(etcd) == marks(kvd)
    }

    fn note(&mut self, view: View) {
        let round = self.round;
        for (node, served) in &view {
            let mark = mark(&served.token, round, *node);
            self.script.push(format!("ctl {node} put {mark} v"));
            self.acknowledged.insert(mark);
        }
        self.view = view;
        self.round += 1;
    }

    /// The serving nodes of the cluster with the lowest address.
    fn first_cluster(&self) -> Vec<Node> {
        let first = self.view.values().next().map(|served| &served.fresh);
        let nodes = self.view.iter();
        let members = nodes.filter(|(_, served)| Some(&served.fresh) == first);
        members.map(|(node, _)| *node).collect()
    }
}
