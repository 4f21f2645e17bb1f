//! The links between the voters. A follower needs only its link to the leader, but the next leader
//! needs links to a majority.

use std::collections::BTreeMap;

use super::{Contact, Survey};

/// Seconds after its start in which a node may still be dialling the others.
const DIALLING_S: u64 = 3;

/// The pairs of voters that are well and have no link to each other.
#[derive(Debug)]
pub(super) struct MissingLinks<'a>(Vec<[&'a str; 2]>);

impl<'a> MissingLinks<'a> {
    pub(super) fn find(survey: &'a Survey, problems: &BTreeMap<String, String>) -> Self {
        let voters = survey.voters().iter().chain(survey.outgoing_voters());
        let well = voters.filter(|name| !problems.contains_key(*name));
        let mut well: Vec<&str> = well.map(String::as_str).collect();
        well.sort_unstable();
        well.dedup();
        let mut pairs = Vec::new();
        for (at, one) in well.iter().enumerate() {
            pairs.extend(well[at + 1..].iter().map(|other| [*one, *other]));
        }
        pairs.retain(|pair| is_missing(*pair, survey));
        MissingLinks(pairs)
    }

    /// `n2 and n3 have no link`, for each pair.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |[one, other]: &[&str; 2]| format!("{one} and {other} have no link");
        self.0.iter().map(line).collect()
    }

    /// How many of these voters may fail so that one of the rest still has links to a quorum;
    /// `None` if none has them today. With several missing links, this is a lower bound.
    pub(super) fn margin(&self, well: &[&str], quorum: usize) -> Option<usize> {
        let reach = |one: &&str| well.iter().filter(|it| self.can_reach(one, it)).count();
        let reaches: Vec<usize> = well.iter().map(reach).collect();
        // Each failure may take one candidate, and one vote from each of the others.
        let leaves_a_candidate = |failures: &usize| {
            let candidates = reaches.iter().filter(|it| **it >= quorum + failures);
            candidates.count() > *failures
        };
        (0..well.len()).take_while(leaves_a_candidate).last()
    }

    fn can_reach(&self, one: &str, other: &str) -> bool {
        !self.0.contains(&[one.min(other), one.max(other)])
    }
}

/// Whether an end reports that it lacks the link, and none that it has it.
fn is_missing([one, other]: [&str; 2], survey: &Survey) -> bool {
    let is_dialling = |name: &str| {
        let status = survey.members.get(name).and_then(Contact::status);
        status.is_some_and(|it| it.uptime_s < DIALLING_S)
    };
    let has_link = |from, to: &str| Some(survey.vitals(from)?.round_trips_us.contains_key(to));
    let told = has_link(one, other).max(has_link(other, one));
    told == Some(false) && !is_dialling(one) && !is_dialling(other)
}
