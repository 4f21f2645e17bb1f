//! Explains reigns that the leader ended itself, by a hand-over or by stepping down.

use kvd_api::cause::Phrase;

use super::cause::{Cause, Finding};
use crate::course::outage::MOMENT_US;
use crate::course::tenure::{End, Tenure};
use crate::course::{Facts, Trouble};
use crate::record::{Event, Reason, Unfitness};
use crate::words::length;

/// A leader that was told to stop closes its links within this time after its hand-over.
const FAREWELL_US: i64 = 1_000_000;

/// Why a leader may be unfit.
const UNFIT: [Cause; 3] = [Cause::Drain, Cause::FullDisk, Cause::Diverged];

impl Facts<'_> {
    /// Why the leader handed over, if a hand-over ended its reign.
    pub(super) fn hand_over(&self, old: &Tenure<'_>) -> Option<Finding> {
        if matches!(old.end, End::Fall(_, Reason::Removed)) {
            return None;
        }
        let takeover = self.takeover(old);
        let finding = match (self.effective_transfer(old, takeover), takeover) {
            (Some(transfer), Some(takeover)) => self.completed_transfer(old, transfer, takeover),
            (Some(transfer), None) => self.motive(old, transfer).shown_by([transfer]),
            (None, Some(takeover)) => self.motive_by_others(old, takeover),
            (None, None) => return None,
        };
        Some(finding.shown_by(takeover))
    }

    /// The start of the transfer that made its target stand for election.
    fn effective_transfer(&self, old: &Tenure<'_>, takeover: Option<usize>) -> Option<usize> {
        let index = &self.index;
        let target = match (takeover, old.end) {
            (Some(takeover), _) => index.name(index.lane(takeover)),
            // The records of the target may be missing. Then its request for votes is the evidence.
            (None, End::Fall(fall, Reason::HigherTerm)) => {
                let Event::Role { by: Some(by), .. } = index.event(fall) else {
                    return None;
                };
                let last = old.last_deed(index, |event| {
                    matches!(
                        event,
                        Event::TransferStarted { .. } | Event::TransferAborted { .. }
                    )
                })?;
                let is_under_way = matches!(index.event(last), Event::TransferStarted { .. });
                (is_under_way && self.next_candidacy(old).is_none()).then_some(&by[..])?
            }
            (None, End::Fall(..) | End::Restart(_) | End::Open | End::Lost) => return None,
        };
        let mut deeds = old.deeds.iter().copied();
        deeds.rfind(|it| matches!(index.event(*it), Event::TransferStarted { to } if to == target))
    }

    /// The reason for a transfer. The target may receive the order after the leader has aborted it.
    fn completed_transfer(&self, old: &Tenure<'_>, transfer: usize, takeover: usize) -> Finding {
        let index = &self.index;
        let lane = self.index.lane(takeover);
        let mut finding = self.motive(old, transfer).shown_by([transfer]);
        let mut later = old.deeds.iter().copied().filter(|place| *place > transfer);
        let abort = later.find(|it| matches!(index.event(*it), Event::TransferAborted { .. }));
        let Some(abort) = abort.filter(|it| index.at(*it) <= index.at(takeover)) else {
            return finding;
        };
        let absence = (self.absences).during(lane, index.at(transfer), index.at(takeover));
        let pause = absence.filter(|it| it.trouble == Trouble::Pause);
        let paused =
            pause.map(|it| format!("was paused for {} and ", length(it.to_us - it.from_us)));
        let target = index.name(lane);
        let paused = paused.unwrap_or_default();
        let name = old.name;
        finding.text +=
            &format!(", but {target} {paused}took over after {name} had given up the transfer");
        finding
            .shown_by([abort])
            .shown_by(pause.and_then(|it| it.shown_by))
    }

    /// Why a transfer began. A leader records its own reason in the same turn, so a transfer
    /// without such a record was requested.
    fn motive(&self, old: &Tenure<'_>, transfer: usize) -> Finding {
        let index = &self.index;
        let before = &old.deeds[..old.deeds.partition_point(|place| *place < transfer)];
        let is_stop = |place: &usize| *index.event(*place) == Event::Stopping;
        if let Some(stop) = before.iter().copied().find(is_stop) {
            let text = format!("{} was told to stop, and handed over", old.name);
            return Finding::new(&[Cause::Stop], text).shown_by([stop]);
        }
        // A pause may fall between the two records.
        let mut before = before.iter().rev().copied();
        let last = before.find(|it| !matches!(index.event(*it), Event::Paused { .. }));
        let reason = last.filter(|it| index.at(transfer) - index.at(*it) <= MOMENT_US);
        reason
            .and_then(|it| self.own_reason(old, it))
            .unwrap_or_else(|| {
                let text = format!("leadership was transferred from {} by command", old.name);
                Finding::new(&[Cause::Command], text)
            })
    }

    /// The reason for which a leader looked for a successor, if this record is one.
    fn own_reason(&self, old: &Tenure<'_>, place: usize) -> Option<Finding> {
        let name = old.name;
        let event = self.index.event(place);
        let finding = if let Event::SlowDisk { .. } = event {
            let hung = length(self.index.lasted(place));
            let text = format!("the disk of {name} was too slow (a sync hung for {hung})");
            Finding::new(&[Cause::SlowDisk], text)
        } else if let Event::Unfit { why } = event {
            unfit(name, *why)
        } else if matches!(event, Event::Note { text } if Phrase::UnfitLeader.matches(text)) {
            unfit(name, Unfitness::Unknown)
        } else {
            return None;
        };
        Some(finding.shown_by([place]))
    }

    /// The reason for a hand-over according to the other nodes, if the leader's records are
    /// missing.
    fn motive_by_others(&self, old: &Tenure<'_>, takeover: usize) -> Finding {
        let index = &self.index;
        let name = old.name;
        if let Some(removal) = self.removal(old, takeover) {
            return removed(name).shown_by([removal]);
        }
        let mut reports = index.about(name).iter().copied();
        let farewell = reports.find(|place| {
            let after_us = index.at(*place) - index.at(takeover);
            let is_soon = (-MOMENT_US..=FAREWELL_US).contains(&after_us);
            is_soon && matches!(index.event(*place), Event::PeerStopped { .. })
        });
        // The stop is no certain cause: it may have followed a drain or a transfer.
        let text = match farewell {
            Some(_) => format!("{name} handed over and stopped"),
            None => {
                format!("{name} handed over; only its own records say why, and they are missing")
            }
        };
        Finding::new(&[], text).shown_by(farewell)
    }

    /// The record in which a node learned of a configuration without the old leader, before the
    /// given record of that node.
    pub(super) fn removal(&self, old: &Tenure<'_>, record: usize) -> Option<usize> {
        let index = &self.index;
        let own = index.own(index.lane(record));
        let before = own[..own.partition_point(|place| *place < record)]
            .iter()
            .rev();
        let mut in_reign = before.take_while(|place| index.at(**place) >= old.from_us);
        in_reign.find_map(|place| {
            let Event::Members { voters, .. } = index.event(*place) else {
                return None;
            };
            Some((!voters.iter().any(|voter| voter == old.name)).then_some(*place))
        })?
    }

    /// Why the leader stepped down, if it did so for a reason of its own.
    pub(super) fn resignation(&self, old: &Tenure<'_>) -> Option<Finding> {
        let End::Fall(fall, why) = old.end else {
            return None;
        };
        let name = old.name;
        let finding = match why {
            Reason::Removed => removed(name),
            Reason::Damaged => Finding::new(
                &[Cause::DamagedLog],
                format!("the log of {name} was damaged"),
            ),
            Reason::SlowDisk | Reason::Unfit => {
                let mut deeds = old.deeds.iter().rev();
                let reason = deeds.find_map(|place| self.own_reason(old, *place));
                reason.unwrap_or_else(|| {
                    if why == Reason::SlowDisk {
                        Finding::new(
                            &[Cause::SlowDisk],
                            format!("the disk of {name} was too slow"),
                        )
                    } else {
                        unfit(name, Unfitness::Unknown)
                    }
                })
            }
            Reason::Unknown => Finding::new(
                &[],
                format!("{name} stepped down for a reason that this program does not know"),
            ),
            Reason::ElectionTimeout
            | Reason::Transfer
            | Reason::PreVoteWon
            | Reason::ElectionWon
            | Reason::ElectionLost
            | Reason::HigherTerm
            | Reason::LeaderHeard
            | Reason::QuorumLost => return None,
        };
        Some(finding.shown_by([fall]))
    }
}

fn removed(name: &str) -> Finding {
    let text = format!("{name} was removed from the cluster");
    Finding::new(&[Cause::Removal], text)
}

fn unfit(name: &str, why: Unfitness) -> Finding {
    let (causes, text): (&[Cause], _) = match why {
        Unfitness::Drained => (&[Cause::Drain], format!("{name} was drained")),
        Unfitness::FullDisk => (&[Cause::FullDisk], format!("the disk of {name} was full")),
        Unfitness::Diverged => (
            &[Cause::Diverged],
            format!("the state of {name} had diverged"),
        ),
        Unfitness::Unknown => (
            &UNFIT,
            format!("{name} was drained, its disk was full or its state had diverged"),
        ),
    };
    Finding::new(causes, text)
}
