//! Founds a cluster, which happens once.
//!
//! No node votes before all founding members have agreed on their data directories. Without this
//! rule, two of three disks could be lost, both machines join again with their old bundles while n3
//! is down, and an empty cluster acknowledge writes under the old name.
//!
//! Each founding member stores with which id the directory of each other one was created, as last
//! reported, and sends all of them what it has stored. When all have the same ids, the cluster is
//! founded.

use std::collections::BTreeMap;

use super::Admission;
use crate::peers::lineage::{Incarnation, Known};
use crate::peers::wire::lineage::Statement;

impl Admission {
    /// Founding members that have not agreed yet.
    pub(super) fn awaited(&self) -> Vec<u64> {
        if self.lineage.founded {
            return Vec::new();
        }
        let births = self.births();
        let agrees = |member: &u64| {
            let link = self.links.get(member);
            link.is_some_and(|link| link.births == births)
        };
        let missing = self.founders.iter().filter(|member| !agrees(member));
        missing.copied().collect()
    }

    /// The creation of all founding members' directories, as far as it is known here.
    fn births(&self) -> BTreeMap<u64, Incarnation> {
        let mut births = self.births_in(&self.lineage.known);
        births.insert(self.node, self.lineage.starts.birth());
        births
    }

    fn births_in(&self, known: &Known) -> BTreeMap<u64, Incarnation> {
        let founders = self.founders.iter().chain([&self.node]);
        let births = founders.filter_map(|member| Some((*member, known.birth(*member)?)));
        births.collect()
    }

    /// Handles a statement when neither side belongs to a founded cluster.
    pub(super) fn agree(&mut self, from: u64, statement: &Statement) {
        if !self.founders.contains(&from) {
            return;
        }
        let birth = statement.starts.birth();
        let mut births = self.births_in(&statement.known);
        births.insert(from, birth);
        if let Some(link) = self.links.get_mut(&from) {
            link.births = births;
        }
        // The last report counts: the member may have been joined twice before the others were up.
        if self.lineage.known.birth(from) != Some(birth) {
            self.lineage.known.met.insert(from, [birth].into());
            self.change();
            self.queue_statements();
        }
        self.maybe_found();
    }

    fn maybe_found(&mut self) {
        let births = self.births();
        let agreed = |member: &u64| {
            let link = self.links.get(member);
            link.is_some_and(|link| link.births == births)
        };
        if births.len() == self.founders.len() + 1 && self.founders.iter().all(agreed) {
            self.found();
        }
    }

    /// Handles the statement of a founded cluster that this node belongs to. Its directory must be
    /// the one that the others know, or the node ends.
    pub(super) fn follow(&mut self, from: u64, known: Known, last: u64) {
        if self.ends_for(from, &known, last) {
            return;
        }
        let mut taken = known.clone();
        taken.met.remove(&self.node);
        self.lineage.known = taken;
        self.found();
        self.compare(from, known, last);
    }

    /// Notes that the cluster is founded. This is stored before any peer learns of it, and so
    /// before the first vote.
    pub(super) fn found(&mut self) {
        self.lineage.founded = true;
        self.change();
        self.queue_statements();
    }
}
