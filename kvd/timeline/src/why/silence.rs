//! Reigns that ended because the leader and its followers did not hear each other.

use super::cause::{Cause, Finding};
use crate::clocks::CLOCK_TOLERANCE_US;
use crate::course::absence::Absence;
use crate::course::outage::{Gap, MOMENT_US};
use crate::course::tenure::{End, Tenure};
use crate::course::{Facts, Trouble};
use crate::record::{Event, Reason};
use crate::words::{clause, length, list};

/// Why a running leader may not hear its majority.
const LOST_CONTACT: [Cause; 3] = [Cause::Pause, Cause::Cut, Cause::MajorityDown];

/// What a follower did while its leader did not hear it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Doing {
    Ran,
    Away(Trouble),
    Unknown,
}

impl Facts<'_> {
    /// Why a leader that did not step down by itself was replaced.
    pub(super) fn silence(&self, old: &Tenure<'_>, gap: &Gap<'_>) -> Finding {
        let index = &self.index;
        let isolation = old.isolation(index);
        let stop = old.last_deed(index, |event| *event == Event::Stopping);
        let finding = if let Some(pause) = self.last_pause(old, &gap.losses) {
            self.pause(old, gap, pause)
        } else if let Some(all) = stop.and_then(|stop| self.common_stop(old, gap, stop)) {
            all
        } else if let Some(isolation) = isolation {
            let mut finding = self.isolation(old, gap, isolation);
            finding
                .text
                .extend(stop.map(|_| format!(", and {} was told to stop", old.name)));
            finding
        } else if let Some(new) = self
            .unexplained_candidate(old, gap)
            .filter(|_| stop.is_none())
        {
            let old = old.name;
            Finding::new(
                &[],
                format!("{old} led before; no record says why {new} stood for election"),
            )
        } else if let Some(death) = self.death(old) {
            self.absent_leader(old, gap, death)
        } else {
            self.unexplained(old, gap)
        };
        let fall = match old.end {
            End::Fall(place, _) | End::Restart(place) => Some(place),
            End::Open | End::Lost => None,
        };
        let first_loss = gap.losses.iter().copied().min_by_key(|it| index.at(*it));
        finding.shown_by(stop).shown_by(first_loss).shown_by(fall)
    }

    /// The new leader, if only its voters recorded the election and none timed out on the old
    /// leader. The old leader may have handed over, and died later.
    fn unexplained_candidate<'a>(&self, old: &Tenure<'_>, gap: &Gap<'a>) -> Option<&'a str> {
        let (index, new) = (&self.index, gap.new?);
        let is_own_role = |place: usize| {
            Some(index.lane(place)) == new.lane && matches!(index.event(place), Event::Role { .. })
        };
        let is_told = matches!(old.end, End::Fall(..))
            || !gap.losses.is_empty()
            || index.of_term(new.term).any(is_own_role);
        (!is_told).then_some(new.name)
    }

    /// The stop of the whole cluster, if all followers stopped with their leader.
    fn common_stop(&self, old: &Tenure<'_>, gap: &Gap<'_>, stop: usize) -> Option<Finding> {
        let (index, at_us) = (&self.index, self.index.at(stop));
        let (from_us, to_us) = (at_us - CLOCK_TOLERANCE_US, at_us + CLOCK_TOLERANCE_US);
        let others = index.lanes().filter(|lane| Some(*lane) != old.lane);
        let stops = others.map(|lane| {
            let absence = self.absences.during(lane, from_us, to_us)?;
            let is_in_time = (from_us..gap.outage?.to_us).contains(&absence.from_us);
            let is_stopped = absence.trouble == Trouble::Stop && is_in_time;
            absence.shown_by.filter(|_| is_stopped)
        });
        let stops: Vec<usize> = stops.collect::<Option<_>>()?;
        let text = "all nodes were told to stop".to_owned();
        (!stops.is_empty()).then(|| {
            Finding::new(&[Cause::Stop], text)
                .complete()
                .shown_by(stops)
        })
    }

    /// A pause is the certain cause if the followers timed out during it and continued without the
    /// leader.
    fn pause(&self, old: &Tenure<'_>, gap: &Gap<'_>, pause: usize) -> Finding {
        let (index, name) = (&self.index, old.name);
        let paused = length(index.lasted(pause));
        let began_first = gap
            .losses
            .iter()
            .all(|it| index.began(pause) <= index.at(*it));
        let candidacy = self.next_candidacy(old).map(|place| index.at(place));
        let is_replaced = matches!(old.end, End::Fall(_, Reason::HigherTerm))
            || candidacy.is_some_and(|at_us| at_us <= index.at(pause) + MOMENT_US);
        let has_resumed = index.of_term(old.term).any(|place| {
            let follows = matches!(
                index.event(place),
                Event::Leader {
                    leader: Some(_),
                    ..
                }
            );
            follows && index.at(place) > index.began(pause) + MOMENT_US
        });
        let is_long = self.outlasts_patience(pause, &gap.losses);
        let is_certain = began_first && is_long && is_replaced && !has_resumed;
        let (causes, text): (&[Cause], _) = if is_certain {
            (
                &[Cause::Pause],
                format!("{name} was paused or got no processor time for {paused}"),
            )
        } else {
            (
                &LOST_CONTACT,
                format!(
                    "{name} did not run for {paused}, and may also have been cut off or lost its followers"
                ),
            )
        };
        Finding::new(causes, text).shown_by([pause])
    }

    fn absent_leader(&self, old: &Tenure<'_>, gap: &Gap<'_>, death: &Absence) -> Finding {
        let name = old.name;
        let (causes, text): (&[Cause], _) = match death.trouble {
            Trouble::Crash => (&[Cause::Crash], format!("{name} crashed")),
            Trouble::Stop if old.last.is_some() => (
                &[Cause::Stop],
                format!("{name} was told to stop, and no node took over"),
            ),
            Trouble::Stop => (
                &[],
                format!("{name} fell silent and stopped; its own records are missing"),
            ),
            Trouble::Pause => (&[Cause::Pause], format!("{name} was paused")),
            Trouble::Cut | Trouble::SlowDisk | Trouble::Silent | Trouble::Removed => {
                return self.fell_silent(old, gap);
            }
        };
        Finding::new(causes, text).shown_by(death.shown_by)
    }

    /// Why a running leader did not hear a majority: the followers were absent, or they ran and
    /// were cut off.
    fn isolation(&self, old: &Tenure<'_>, gap: &Gap<'_>, isolation: usize) -> Finding {
        let index = &self.index;
        let Event::MajorityUnheard { peers, .. } = index.event(isolation) else {
            unreachable!("an isolation is a record of this kind")
        };
        let (from_us, to_us) = (index.began(isolation), index.at(isolation));
        let doings = peers
            .iter()
            .map(|peer| (&peer[..], self.doing(peer, gap, from_us, to_us)));
        let doings: Vec<(&str, Doing)> = doings.collect();
        let absences = peers
            .iter()
            .filter_map(|peer| self.absences.during(index.lane_of(peer)?, from_us, to_us));
        let evidence = absences.filter_map(|absence| absence.shown_by);
        lost_majority(old.name, &doings)
            .shown_by(evidence)
            .shown_by([isolation])
    }

    /// What a follower did while its leader did not hear it.
    fn doing(&self, peer: &str, gap: &Gap<'_>, from_us: i64, to_us: i64) -> Doing {
        let index = &self.index;
        let Some(lane) = index.lane_of(peer) else {
            return Doing::Unknown;
        };
        let loss = gap
            .losses
            .iter()
            .copied()
            .find(|it| index.lane(*it) == lane);
        if let Some(absence) = self.absences.during(lane, from_us, to_us) {
            // By the follower's own clock: an absence that began after its timeout did not cause
            // the timeout.
            return if loss.is_some_and(|place| index.at(place) < absence.from_us) {
                Doing::Unknown
            } else {
                self.away_as(absence, gap.old)
            };
        }
        // Its clock may differ, and a node that has just started may not have its links yet.
        let near = self.absences.during(
            lane,
            from_us - CLOCK_TOLERANCE_US,
            to_us + CLOCK_TOLERANCE_US,
        );
        // By the follower's own clock: after a pause it receives old messages, and then times out
        // on the leader.
        let before_loss = loss.and_then(|place| {
            let from_us = index.began(place) - MOMENT_US;
            self.absences.during(lane, from_us, index.at(place))
        });
        // The follower measured the silence, so its release would also have recorded a pause.
        let has_measured = loss.is_some_and(|place| index.lasted(place) > 0);
        let has_won = gap
            .new
            .is_some_and(|new| new.lane == Some(lane) && new.from_us <= to_us + CLOCK_TOLERANCE_US);
        if near.or(before_loss).is_none() && (has_measured || has_won) {
            Doing::Ran
        } else {
            Doing::Unknown
        }
    }

    /// How a follower was away. If the leader crashed with it, a power cut may have taken the
    /// follower's last records, so that its crash seems earlier than it was.
    fn away_as(&self, absence: &Absence, leader: Option<&Tenure<'_>>) -> Doing {
        let lane = leader.and_then(|leader| leader.lane);
        let own = lane.and_then(|it| self.absences.during(it, absence.from_us, absence.to_us));
        let troubles = (absence.trouble, own.map(|own| own.trouble));
        if troubles == (Trouble::Crash, Some(Trouble::Crash)) {
            Doing::Unknown
        } else {
            Doing::Away(absence.trouble)
        }
    }

    /// The finding if the leader recorded no reason. Older releases record none.
    fn unexplained(&self, old: &Tenure<'_>, gap: &Gap<'_>) -> Finding {
        let name = old.name;
        match old.end {
            _ if old.lane.is_none() => self.unread(old, gap),
            End::Fall(fall, Reason::QuorumLost) => self.quorum_lost(old, fall),
            End::Fall(..) | End::Open if old.last.is_some() && !gap.losses.is_empty() => {
                unheard(name)
            }
            End::Fall(..) => Finding::new(
                &[],
                format!("{name} met a higher term; the records do not say why"),
            ),
            End::Open | End::Lost | End::Restart(_) => Finding::new(
                &[],
                format!("{name} led before; the records of its end are missing"),
            ),
        }
    }

    /// A leader stepped down without recording which followers were silent.
    fn quorum_lost(&self, old: &Tenure<'_>, fall: usize) -> Finding {
        let (index, at_us) = (&self.index, self.index.at(fall));
        let others = index.lanes().filter(|lane| Some(*lane) != old.lane);
        let away = others.filter_map(|lane| {
            let absence = self.absences.during(lane, at_us - MOMENT_US, at_us)?;
            Some((index.name(lane), self.away_as(absence, Some(old))))
        });
        let away: Vec<(&str, Doing)> = away.collect();
        if 2 * away.len() >= index.lanes().len() {
            return lost_majority(old.name, &away);
        }
        unheard(old.name)
    }
}

fn unheard(name: &str) -> Finding {
    let text =
        format!("{name} lost contact with the majority (nodes were paused, cut off or down)");
    Finding::new(&LOST_CONTACT, text)
}

/// Describes what the followers did while their leader did not hear them.
pub(super) fn lost_majority(name: &str, doings: &[(&str, Doing)]) -> Finding {
    let those = |wanted: &[Doing]| -> Vec<&str> {
        let found = doings.iter().filter(|(_, doing)| wanted.contains(doing));
        found.map(|(peer, _)| *peer).collect()
    };
    let ran = those(&[Doing::Ran]);
    let unknown = those(&[Doing::Unknown, Doing::Away(Trouble::Silent)]);
    let away = [
        clause(
            &those(&[Doing::Away(Trouble::Crash)]),
            "had crashed",
            "had crashed",
        ),
        clause(
            &those(&[Doing::Away(Trouble::Stop)]),
            "was stopped",
            "were stopped",
        ),
        clause(
            &those(&[Doing::Away(Trouble::Pause)]),
            "was paused",
            "were paused",
        ),
    ];
    let mut parts: Vec<String> = away.into_iter().flatten().collect();
    if !ran.is_empty() {
        parts.insert(0, format!("{name} was cut off from {}", list(&ran, "and")));
        let mut finding = Finding::new(&[Cause::Cut], parts.join(", and "));
        finding.is_complete = parts.len() > 1;
        return finding;
    }
    parts.extend(clause(
        &unknown,
        "was down or cut off",
        "were down or cut off",
    ));
    let text = format!("{name} lost its majority ({})", parts.join(", "));
    if unknown.is_empty() {
        Finding::new(&[Cause::MajorityDown], text)
    } else {
        Finding::new(&[Cause::Cut, Cause::MajorityDown], text)
    }
}
