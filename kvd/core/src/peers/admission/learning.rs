//! Lets nodes of a founded cluster prove their starts, and spreads what they learn of each other.

use std::collections::{BTreeMap, BTreeSet};

use super::{Admission, Pending};
use crate::peers::lineage::{Incarnation, Known, Lacks, Line, WRITTEN};
use crate::peers::wire::lineage::{LineageBody, Statement};

impl Admission {
    pub(super) fn handle_statement(&mut self, from: u64, statement: Statement, last: u64) {
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        if statement.starts.newest() != link.present {
            tracing::warn!(target: "kvd::peers::admission::learning", from, "statement of another incarnation than the handshake");
            return;
        }
        link.starts = Some(statement.starts.clone());
        match (self.lineage.founded, statement.founded) {
            (true, true) => self.compare(from, statement.known, last),
            (false, true) => self.follow(from, statement.known, last),
            (false, false) => self.agree(from, &statement),
            // The peer learns from this node that the cluster is founded, and follows or ends. It
            // has nothing to tell.
            (true, false) => {
                self.fits(from);
            }
        }
    }

    /// Handles a statement when both sides take part in a founded cluster. The peer is checked
    /// first: a copy knows the starts of other copies, and its word would end their originals.
    pub(super) fn compare(&mut self, from: u64, known: Known, last: u64) {
        if Line::of(&self.lineage.known).excludes(&Line::of(&known)) {
            tracing::warn!(
                target: "kvd::peers::admission::learning",
                from,
                "link to a node of another history closed"
            );
            return self.close(from);
        }
        if self.fits(from) && !self.ends_for(from, &known, last) {
            self.learn(from, known);
            self.accept(from);
        }
    }

    /// Ends the node if a peer knows something of it that its directory lacks; returns whether it
    /// did.
    pub(super) fn ends_for(&mut self, by: u64, known: &Known, last: u64) -> bool {
        let met = known.met.get(&self.node);
        let missing = met.and_then(|met| self.lineage.starts.missing(met));
        let held = known.held.get(&self.node).copied().unwrap_or(0);
        let lacks = match missing {
            Some(missing) => Lacks::incarnation(missing),
            None if held > last => Lacks::Entries { held, last },
            None => {
                self.restate_if_below(by, held);
                return false;
            }
        };
        self.end(by, lacks);
        true
    }

    /// Sends a new statement if the log has reached `held` only after the last one, for which the
    /// peer would refuse this node.
    fn restate_if_below(&mut self, peer: u64, held: u64) {
        let stated = self.links.get(&peer).and_then(|link| link.stated_last);
        if stated.is_some_and(|stated| stated < held) {
            self.queue_statement(peer);
        }
    }

    /// Adds what a peer knows of other members, and passes on what is new.
    pub(super) fn learn(&mut self, from: u64, known: Known) {
        let mut news: BTreeMap<u64, BTreeSet<Incarnation>> = BTreeMap::new();
        for (member, met) in known.met {
            for one in met {
                // Only an admitted link proves a start. A refused one may be that of the copy that
                // made this start, which then counts against the member's other directories.
                let link = self.links.get(&member).filter(|link| link.admitted);
                let proven = link.is_some_and(|link| link.proves(one));
                if member != self.node && !proven && self.meet(member, one) {
                    news.entry(member).or_default().insert(one);
                }
            }
        }
        self.learn_held(&known.held);
        if news.is_empty() {
            return;
        }
        self.change();
        let concerned: Vec<u64> = news.keys().copied().collect();
        self.pass_on(Some(from), news);
        for member in concerned {
            self.recheck(member);
        }
    }

    fn meet(&mut self, member: u64, one: Incarnation) -> bool {
        let met = self.lineage.known.met.get(&member);
        let is_double = |other: &Incarnation| other.counter == one.counter && other.id != one.id;
        if met.is_some_and(|met| met.iter().any(is_double)) {
            self.doubled.insert(member);
        }
        self.lineage.known.meet(member, one)
    }

    /// Sends new incarnations to all linked peers but one.
    fn pass_on(&mut self, from: Option<u64>, met: BTreeMap<u64, BTreeSet<Incarnation>>) {
        let news = Known {
            met,
            held: BTreeMap::new(),
        };
        self.send_news(from, &news);
    }

    fn send_news(&mut self, from: Option<u64>, news: &Known) {
        let links = self.links.iter();
        let peers = links.filter(|(peer, link)| link.stated && Some(**peer) != from);
        let peers: Vec<u64> = peers.map(|(peer, _)| *peer).collect();
        for peer in peers {
            self.send(peer, LineageBody::News(news.clone()));
        }
    }

    /// Whether the statement of a peer has all that is known of it. If not, the peer learns from
    /// this node what it lacks, and ends.
    fn fits(&mut self, peer: u64) -> bool {
        let missing = self.missing(peer).map(Lacks::incarnation);
        let Some(lacks) = missing.or_else(|| self.missing_entries(peer)) else {
            return true;
        };
        self.refused.insert(peer, lacks);
        self.close(peer);
        let is_stated = self.links.get(&peer).is_some_and(|link| link.stated);
        if let (Lacks::Entries { held, .. }, true) = (lacks, is_stated) {
            // The held index may have risen since this node's statement.
            let mut news = Known::default();
            news.hold(peer, held);
            self.send(peer, LineageBody::News(news));
        }
        false
    }

    /// The acknowledged entries that a new start of a peer lacks. A start that is known here is
    /// not checked: it may have acknowledged the held index after its statement. For a new start
    /// that cannot be, because news of a start travel ahead of its held indexes.
    fn missing_entries(&self, peer: u64) -> Option<Lacks> {
        let link = self.links.get(&peer)?;
        let (last, held) = (link.last?, *self.lineage.known.held.get(&peer)?);
        let is_new = !self.knows(peer, link.present);
        (is_new && last < held).then_some(Lacks::Entries { held, last })
    }

    /// Whether this start of a member was admitted, here or by another member.
    pub(super) fn knows(&self, member: u64, start: Incarnation) -> bool {
        let met = self.lineage.known.met.get(&member);
        met.is_some_and(|met| met.contains(&start))
    }

    fn missing(&self, peer: u64) -> Option<Incarnation> {
        let starts = self.links.get(&peer)?.starts.as_ref()?;
        starts.missing(self.lineage.known.met.get(&peer)?)
    }

    /// Checks a member again after something new was learned of it. If the process on its link
    /// lacks that start, nothing more is accepted from it: it has ended or will end.
    fn recheck(&mut self, member: u64) {
        if self.missing(member).is_some() {
            self.close(member);
        }
    }

    fn accept(&mut self, peer: u64) {
        let Some(link) = self.links.get(&peer).filter(|link| !link.admitted) else {
            return;
        };
        let Some(starts) = &link.starts else {
            return;
        };
        let (link, met) = (link.number, [starts.birth(), starts.newest()]);
        self.admit(peer, met.into());
        self.after_store(Pending::Open { to: peer, link });
    }

    /// Records a peer that has proven its starts: its present incarnation replaces all others.
    fn admit(&mut self, peer: u64, met: BTreeSet<Incarnation>) {
        self.refused.remove(&peer);
        if let Some(link) = self.links.get_mut(&peer) {
            link.admitted = true;
            link.is_refused = false;
        }
        if self.lineage.known.met.get(&peer) != Some(&met) {
            self.lineage.known.met.insert(peer, met.clone());
            self.change();
            self.pass_on(Some(peer), [(peer, met)].into());
        }
    }

    /// Records how far the log of each member has reached, as the leader knows it. To be called at
    /// most once a second.
    pub fn note_held(&mut self, held: &BTreeMap<u64, u64>) {
        let higher = self.learn_held(held);
        if !higher.is_empty() {
            let news = Known {
                met: BTreeMap::new(),
                held: higher,
            };
            self.send_news(None, &news);
        }
    }

    /// Records that a recovered line takes a client's write, and tells its members. Returns whether that
    /// is new.
    #[doc(hidden)]
    pub fn note_write(&mut self) -> bool {
        let known = &self.lineage.known;
        if known.is_written() || Line::of(known).is_initial() {
            return false;
        }
        self.note_held(&[(WRITTEN, 1)].into());
        self.lineage.known.is_written()
    }

    /// Raises held indexes; returns those that were lower before.
    fn learn_held(&mut self, held: &BTreeMap<u64, u64>) -> BTreeMap<u64, u64> {
        let known = &mut self.lineage.known;
        let mut higher = held.clone();
        higher.retain(|member, index| known.hold(*member, *index));
        if higher.contains_key(&WRITTEN) {
            self.change();
        } else if !higher.is_empty() {
            self.held_since.get_or_insert(self.now);
        }
        higher
    }
}
