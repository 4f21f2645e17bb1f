//! Notices changes of leadership, and how long there was no leader. Pure.

use std::time::{Duration, Instant};

use super::prompt::Leading;

/// How long there must be no leader until that is worth a line. An election usually takes less.
const LASTING: Duration = Duration::from_secs(2);

/// What is known of one node at one moment.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) name: String,
    /// Whether it runs and can reach a majority, and since when this is so.
    pub(super) is_able: bool,
    pub(super) since: Instant,
    /// The term that it says it leads.
    pub(super) leads: Option<u64>,
}

/// The last known leader of a cluster.
#[derive(Debug)]
pub(super) struct Changes {
    /// When the cluster was started.
    began: Instant,
    leader: Option<Leader>,
}

#[derive(Debug)]
struct Leader {
    name: String,
    term: u64,
    /// Since when it cannot lead.
    lost: Option<Instant>,
    /// Whether its loss was reported.
    is_reported: bool,
}

impl Changes {
    pub(super) fn new(began: Instant) -> Changes {
        Changes {
            began,
            leader: None,
        }
    }

    /// Compares the nodes with what was known before. Returns a line if there is news.
    pub(super) fn observe(&mut self, now: Instant, nodes: &[Seen]) -> Option<String> {
        let able = nodes.iter().filter(|node| node.is_able);
        let leading = able.filter_map(|node| Some((node.leads?, &node.name)));
        let Some((term, name)) = leading.max() else {
            return self.observe_loss(now, nodes);
        };
        let lost = match &mut self.leader {
            Some(old) if old.term >= term => {
                old.lost = None;
                let was_reported = std::mem::take(&mut old.is_reported);
                return was_reported.then(|| format!("{name} leads term {term} again"));
            }
            Some(old) => old.lost.or_else(|| disabled(&old.name, nodes)),
            None => Some(self.began),
        };
        self.leader = Some(Leader {
            name: name.clone(),
            term,
            lost: None,
            is_reported: false,
        });
        let line = format!("{name} leads term {term}");
        Some(match lost {
            Some(lost) => format!("{line} after {} ms", (now - lost).as_millis()),
            None => line,
        })
    }

    /// The leader for the prompt: the last one, until it cannot lead or its loss is reported.
    pub(super) fn leading(&self, nodes: &[Seen]) -> Option<Leading> {
        let leader = self.leader.as_ref()?;
        let is_lost = leader.is_reported || disabled(&leader.name, nodes).is_some();
        (!is_lost).then(|| Leading {
            name: leader.name.clone(),
            term: leader.term,
        })
    }

    /// There is no leader.
    fn observe_loss(&mut self, now: Instant, nodes: &[Seen]) -> Option<String> {
        let leader = self.leader.as_mut()?;
        let lost = leader.lost.or_else(|| disabled(&leader.name, nodes));
        let lost = *leader.lost.insert(lost.unwrap_or(now));
        if leader.is_reported || now - lost < LASTING {
            return None;
        }
        leader.is_reported = true;
        Some("no node leads: writes wait for a leader".into())
    }
}

/// Since when a node cannot lead, if it cannot.
fn disabled(name: &str, nodes: &[Seen]) -> Option<Instant> {
    let mut nodes = nodes.iter();
    let node = nodes.find(|node| node.name == name)?;
    (!node.is_able).then_some(node.since)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// n1 and n2, each with its ability, the time of the last change of that, and its term.
    fn seen(start: Instant, nodes: [(bool, u64, Option<u64>); 2]) -> Vec<Seen> {
        let names = ["n1", "n2"].into_iter();
        let nodes = names
            .zip(nodes)
            .map(|(name, (is_able, since, leads))| Seen {
                name: name.into(),
                is_able,
                since: start + Duration::from_millis(since),
                leads,
            });
        nodes.collect()
    }

    #[test]
    fn a_new_leader_is_reported_with_the_time_without_one() {
        let start = Instant::now();
        let mut changes = Changes::new(start);
        let steps = [
            (100, [(true, 0, None), (true, 0, None)], None),
            (
                390,
                [(true, 0, Some(1)), (true, 0, None)],
                Some("n1 leads term 1 after 390 ms"),
            ),
            (500, [(true, 0, Some(1)), (true, 0, None)], None),
            // Cut off at 600, n1 still believes that it leads.
            (620, [(false, 600, Some(1)), (true, 0, None)], None),
            (
                1_012,
                [(false, 600, Some(1)), (true, 0, Some(2))],
                Some("n2 leads term 2 after 412 ms"),
            ),
            // A transfer leaves no time without a leader.
            (
                1_100,
                [(true, 1_050, Some(3)), (true, 0, None)],
                Some("n1 leads term 3"),
            ),
            (2_000, [(false, 1_900, None), (true, 0, None)], None),
            (
                3_950,
                [(false, 1_900, None), (true, 0, None)],
                Some("no node leads: writes wait for a leader"),
            ),
            (4_000, [(false, 1_900, None), (true, 0, None)], None),
            (
                5_000,
                [(true, 4_900, Some(3)), (true, 0, None)],
                Some("n1 leads term 3 again"),
            ),
        ];
        for (at, nodes, line) in steps {
            let now = start + Duration::from_millis(at);
            let told = changes.observe(now, &seen(start, nodes));
            assert_eq!(told.as_deref(), line, "at {at} ms");
        }
    }
}
