//! Why writes were slow: the cluster had no leader, or they spent their time in some stage.

use std::collections::BTreeSet;

use kvd_api::health::SLOW_SYNC;
use kvd_api::wording::counted;

use super::blame::Signs;
use super::stall::Stall;
use super::{Cause, Explanation, outage_in_words};
use crate::course::outage::{Accuracy, Gap};
use crate::course::{Facts, Trouble};
use crate::order::{Entry, Story};
use crate::record::{Event, Stages};
use crate::words::{length, moment};

/// A write that takes longer is called slow, in microseconds.
const SLOW_US: i64 = SLOW_SYNC.as_micros() as i64;

/// Slow writes to logs that are shown as evidence.
const EVIDENCE_MAX: usize = 5;

/// A record of writes covers this time before it.
const SECOND_US: i64 = 1_000_000;

/// The writes of about a second.
struct Second {
    /// Place of the record.
    place: usize,
    at_us: i64,
    /// The leader.
    lane: usize,
    count: u64,
    slowest_us: i64,
    sum: Stages,
}

/// A cause that made writes wait.
struct Delay {
    /// The longest wait.
    us: i64,
    text: String,
    evidence: Vec<usize>,
}

impl Second {
    fn of((place, entry): (usize, &Entry)) -> Option<Second> {
        let Event::Writes {
            count,
            slowest,
            sum,
        } = entry.record.event
        else {
            return None;
        };
        Some(Second {
            place,
            at_us: entry.at_us,
            lane: entry.lane,
            count,
            slowest_us: i64::from(u32::try_from(slowest.total()).unwrap_or(u32::MAX)),
            sum,
        })
    }

    fn is_slow(&self) -> bool {
        self.slowest_us >= SLOW_US
    }

    /// Whether an outage explains its slowest write.
    fn has_waited_in(&self, gap: &Gap<'_>) -> bool {
        gap.outage.is_some_and(|it| {
            if gap.accuracy == Accuracy::AtLeast {
                self.meets(it.from_us, it.to_us)
            } else {
                self.has_waited_from(it.from_us, it.to_us)
            }
        })
    }

    /// Whether a wait for this time explains most of its slowest write.
    fn has_waited_from(&self, from_us: i64, to_us: i64) -> bool {
        2 * (to_us - from_us) >= self.slowest_us && self.meets(from_us, to_us)
    }

    fn meets(&self, from_us: i64, to_us: i64) -> bool {
        from_us <= self.at_us && self.began_us() <= to_us
    }

    /// The earliest time at which its slowest write may have arrived.
    fn began_us(&self) -> i64 {
        self.at_us - SECOND_US - self.slowest_us
    }
}

impl Story {
    /// Why writes in the window were slow, the longest delay first. `None` if the cluster always
    /// had a leader and no writes were recorded.
    #[must_use]
    pub fn why_slow(&self) -> Option<Explanation> {
        Facts::of(self).why_slow()
    }

    fn seconds(&self) -> Vec<Second> {
        self.shown().filter_map(Second::of).collect()
    }

    /// Places of the records of writes that [`Story::why_slow`] needs.
    pub(crate) fn telling_writes(&self) -> Vec<usize> {
        let seconds = self.seconds();
        let worst = seconds.iter().max_by_key(|second| second.slowest_us);
        let telling = seconds.iter().filter(|it| it.is_slow()).chain(worst);
        telling.map(|second| second.place).collect()
    }
}

impl Facts<'_> {
    fn why_slow(&self) -> Option<Explanation> {
        let (seconds, gaps) = (self.index.story.seconds(), self.gaps_in_window());
        let is_in_outage = |second: &Second| gaps.iter().any(|gap| second.has_waited_in(gap));
        let mut stalls = self.stalls(&gaps);
        stalls.retain(|stall| stall.length_us() >= SLOW_US);
        let is_in_stall = |second: &Second| {
            let mut own = stalls.iter().filter(|stall| stall.lane == second.lane);
            own.any(|stall| second.has_waited_from(stall.from_us, stall.to_us))
        };
        let slow: Vec<&Second> = seconds
            .iter()
            .filter(|it| it.is_slow() && !is_in_outage(it) && !is_in_stall(it))
            .collect();
        let delays = [
            self.failovers(&gaps),
            Self::longest_stall(stalls),
            self.slow_stages(&slow),
        ];
        let mut delays: Vec<Delay> = delays.into_iter().flatten().collect();
        if delays.is_empty() {
            let worst = seconds.iter().max_by_key(|second| second.slowest_us)?;
            let text = format!(
                "writes were not slow: the slowest took {}",
                length(worst.slowest_us)
            );
            return Some(self.explanation(text, vec![worst.place]));
        }
        delays.sort_by_key(|delay| std::cmp::Reverse(delay.us));
        let texts: Vec<&str> = delays.iter().map(|delay| &delay.text[..]).collect();
        let evidence = delays.iter().flat_map(|it| it.evidence.iter().copied());
        Some(self.explanation(texts.join(". Also, "), evidence.collect()))
    }

    /// The worst change of the leader, and how many others were long enough to matter.
    fn failovers(&self, gaps: &[Gap<'_>]) -> Option<Delay> {
        let delays = gaps.iter().filter_map(|gap| self.failover(gap));
        let delays: Vec<Delay> = delays.filter(|delay| delay.us >= SLOW_US).collect();
        let others = delays.len().saturating_sub(1) as u64;
        let mut worst = delays.into_iter().max_by_key(|delay| delay.us)?;
        if others > 0 {
            worst.text += &format!("; {}", counted(others, "other outage"));
        }
        worst.text += "; see why leader";
        Some(worst)
    }

    fn failover(&self, gap: &Gap<'_>) -> Option<Delay> {
        let Explanation { text, evidence } = self.change(gap).explanation;
        let Some(new) = gap.new else {
            let us = i64::MAX;
            return Some(Delay { us, text, evidence });
        };
        let (finding, outage) = (self.finding(gap), gap.outage?);
        let time = moment(outage.from_us, self.index.to_us);
        let (cause, lasted) = (finding.text, outage_in_words(gap)?);
        let mut us = outage.to_us - outage.from_us;
        if gap.accuracy == Accuracy::AtLeast {
            // An election timeout passed before any node noticed the outage.
            us = us.max(SLOW_US);
        }
        let text = if finding.causes == [Cause::SlowDisk] {
            let hung = finding
                .evidence
                .iter()
                .map(|place| self.index.lasted(*place));
            us += hung.max().unwrap_or(0);
            format!("{cause}, and {} took over at {time}", new.name)
        } else {
            format!("no leader for {lasted} at {time}: {cause}")
        };
        Some(Delay { us, text, evidence })
    }

    /// The longest of these stalls, and how many there were.
    fn longest_stall(stalls: Vec<Stall>) -> Option<Delay> {
        let others = stalls.len().saturating_sub(1) as u64;
        let worst = stalls.into_iter().max_by_key(Stall::length_us)?;
        let us = worst.length_us();
        let Stall {
            mut text, evidence, ..
        } = worst;
        if others > 0 {
            text += &format!("; {}", counted(others, "shorter stall"));
        }
        Some(Delay { us, text, evidence })
    }

    /// Where the writes of slow seconds spent their time.
    fn slow_stages(&self, slow: &[&Second]) -> Option<Delay> {
        let worst = slow.iter().max_by_key(|second| second.slowest_us)?;
        let stages = mean(slow);
        let syncs = self.slow_syncs_near(slow);
        let pauses = self.paused_followers(worst);
        let signs = Signs {
            stages,
            writes_per_second: slow.iter().map(|second| second.count).max()?,
            leader: self.index.name(worst.lane),
            slow_disks: self.authors(&syncs),
            paused_followers: self.authors(&pauses),
        };
        let ms = |us: u64| us.div_ceil(1_000);
        let text = format!(
            "{}. In {} with slow writes, a write took {} ms on average: {} ms waiting to be proposed, \
             {} ms in the leader's log, {} ms for a majority, {} ms to be applied. The slowest took {}, at {}",
            signs.blame(),
            counted(slow.len(), "second"),
            ms(stages.total()),
            ms(stages.queue),
            ms(stages.log),
            ms(stages.quorum),
            ms(stages.apply),
            length(worst.slowest_us),
            moment(worst.at_us, self.index.to_us),
        );
        let evidence = syncs
            .into_iter()
            .rev()
            .take(EVIDENCE_MAX)
            .chain(pauses)
            .chain([worst.place]);
        Some(Delay {
            us: worst.slowest_us,
            text,
            evidence: evidence.collect(),
        })
    }

    /// The records of followers' pauses that explain the slowest write of a second.
    fn paused_followers(&self, second: &Second) -> Vec<usize> {
        let followers = self.index.lanes().filter(|lane| *lane != second.lane);
        followers
            .filter_map(|lane| self.absences.during(lane, second.began_us(), second.at_us))
            .filter(|it| it.trouble == Trouble::Pause)
            .filter(|it| second.has_waited_from(it.from_us, it.to_us))
            .filter_map(|pause| pause.shown_by)
            .collect()
    }

    /// The names of the nodes that made these records, each once.
    fn authors(&self, places: &[usize]) -> Vec<&str> {
        let lanes: BTreeSet<usize> = places.iter().map(|it| self.index.lane(*it)).collect();
        lanes.into_iter().map(|it| self.index.name(it)).collect()
    }

    /// Slow writes to logs within two seconds of slow writes of clients.
    fn slow_syncs_near(&self, slow: &[&Second]) -> Vec<usize> {
        const NEAR_US: i64 = 2_000_000;
        let is_near = |at_us: i64| {
            let next = slow.get(slow.partition_point(|second| second.at_us < at_us - NEAR_US));
            next.is_some_and(|second| second.at_us <= at_us + NEAR_US)
        };
        let syncs = self.index.story.shown().filter(|(_, entry)| {
            matches!(entry.record.event, Event::SlowSync { .. }) && is_near(entry.at_us)
        });
        syncs.map(|(place, _)| place).collect()
    }
}

/// The stages of the average write.
fn mean(seconds: &[&Second]) -> Stages {
    let count: u64 = seconds.iter().map(|second| second.count).sum();
    let mean = |stage: fn(&Stages) -> u64| {
        let sum: u64 = seconds.iter().map(|second| stage(&second.sum)).sum();
        sum / count.max(1)
    };
    Stages {
        queue: mean(|it| it.queue),
        log: mean(|it| it.log),
        quorum: mean(|it| it.quorum),
        apply: mean(|it| it.apply),
    }
}
