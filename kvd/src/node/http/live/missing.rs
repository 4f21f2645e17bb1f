//! The times of which this node lacks the records of a member. Such a time is not a quiet one.

use kvd_timeline::{Accuracy, Course, Mark, Story, Trouble};

use super::stretch::Stretch;
use crate::node::observe::recent::Gathered;

/// Two rounds of questions. A member that has not answered for longer sends no records.
const OVERDUE_US: i64 = 10_000_000;

/// The writes of a shorter time may be on their way: the leader sums them up once a second, and is
/// asked once a second.
const UNDER_WAY_US: i64 = 2_500_000;

/// What is missing of one member, by the clock of this node.
pub(super) struct Missing {
    /// The time before its first record, unless that is the first that it ever wrote.
    head: Option<Stretch>,
    /// The times with starts that left no record. Its recorder may have been off.
    holes: Vec<Stretch>,
    /// The time since its last answer.
    tail: Option<Stretch>,
}

impl Missing {
    pub(super) fn of(gathered: &Gathered, window: Stretch) -> Missing {
        let ours = |t: u64| t.cast_signed().saturating_sub(gathered.ahead_us);
        let head = match gathered.records.first() {
            None => Some(window),
            Some(first) if first.n == 1 && first.boot <= 1 => None,
            Some(first) => Some(Stretch::new(window.from_us, ours(first.t))),
        };
        let pairs = gathered.records.windows(2);
        let skips = pairs.filter(|pair| pair[1].boot.saturating_sub(pair[0].boot) > 1);
        let holes = skips.map(|pair| Stretch::new(ours(pair[0].t), ours(pair[1].t)));
        let since = |at_us: u64| Stretch::new(at_us.cast_signed(), window.to_us).within(window);
        Missing {
            head,
            holes: holes.map(|it| it.within(window)).collect(),
            tail: gathered.fetched_us.map(since),
        }
    }

    fn past(&self) -> impl Iterator<Item = Stretch> {
        let past = self.head.iter().chain(&self.holes).copied();
        past.filter(|it| it.length_us() > 0)
    }

    /// The times whose records are not merely late.
    pub(super) fn for_certain(&self) -> impl Iterator<Item = Stretch> {
        let overdue = self.tail.filter(|tail| tail.length_us() > OVERDUE_US);
        self.past().chain(overdue)
    }

    /// Whether a mark takes starts that left no records for a time in which the member was down.
    pub(super) fn belies(&self, mark: &Mark) -> bool {
        let is_down = matches!(mark.trouble, Trouble::Crash | Trouble::Stop);
        let holds = |it: &Stretch| it.from_us <= mark.from_us && mark.to_us <= it.to_us;
        is_down && self.holes.iter().any(holds)
    }
}

/// The times in which a member may have led and sent no records, each with the name of that member.
/// `missing` has an item for each lane. The time in `unseen` is no proof of an outage.
pub(super) fn unknown_writes<'a>(
    story: &'a Story,
    course: &Course,
    missing: &[Missing],
    unseen: Option<Stretch>,
) -> Vec<(&'a str, Stretch)> {
    let outages = course.outages.iter();
    let outages = outages.filter(|it| it.accuracy != Accuracy::AtMost);
    let outages = outages.map(|it| Stretch::new(it.from_us, it.to_us));
    let outages: Vec<Stretch> = outages.flat_map(|it| it.without(unseen, 0)).collect();
    let mut unknown = Vec::new();
    for (lane, missing) in missing.iter().enumerate() {
        let others = course.reigns.iter().filter(|reign| reign.lane != lane);
        let others = others.map(|reign| Stretch::new(reign.from_us, reign.to_us));
        let known: Vec<Stretch> = others.chain(outages.iter().copied()).collect();
        for stretch in missing.past().chain(missing.tail) {
            let parts = stretch.without(known.iter().copied(), UNDER_WAY_US);
            unknown.extend(
                parts
                    .into_iter()
                    .map(|it| (&story.lanes[lane].node[..], it)),
            );
        }
    }
    unknown
}
