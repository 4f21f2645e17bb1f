//! The result of asking all members for reports, and its translation for [`kvd_api::health`].

use std::collections::{BTreeMap, BTreeSet};

use kvd_api::health::{Contact, Survey, Vitals};
use kvd_api::protocol::{Concern, MEMBERS_CEILING, MemberAddress};
use kvd_api::status::{NodeRole, NodeStatus};

use kvd_core::peers::wire::report::MemberReport;

/// What is known of the cluster at one moment. The keys are ids of members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overview {
    /// The id of this node.
    pub(crate) own: u64,
    pub(crate) members: Vec<MemberAddress>,
    /// Reports of the members that answered, including this node.
    pub(crate) reports: BTreeMap<u64, MemberReport>,
    pub(crate) vitals: BTreeMap<u64, Vitals>,
    /// Members with a link to this node.
    pub(crate) linked: BTreeSet<u64>,
    /// Members whose link to this node was lost a moment ago. The links of the others to a dead
    /// member time out at about the same time, so they prove nothing yet.
    pub(crate) just_lost: BTreeSet<u64>,
    /// Linked members that were asked and did not answer in time.
    pub(crate) overdue: BTreeSet<u64>,
    /// Linked members that the admission keeps from taking part.
    pub(crate) shut_out: BTreeSet<u64>,
    /// The alarm that this node has met another line.
    pub(crate) two_lines: Option<String>,
}

impl Overview {
    /// The status of this node.
    pub(crate) fn own_status(&self) -> &NodeStatus {
        &self.reports[&self.own].status
    }

    pub(crate) fn survey(&self) -> Survey {
        let mut survey = Survey::default();
        for member in &self.members {
            let contact = self.contact(member);
            survey.members.insert(member.name.clone(), contact);
        }
        for report in self.reports.values() {
            for Concern { member, text } in report.concerns_for_clients().cloned() {
                survey.concerns.entry(member).or_insert(text);
            }
            survey.notes.extend(report.notes.iter().cloned());
        }
        survey.two_lines.clone_from(&self.two_lines);
        // A client decodes no more.
        survey.notes.truncate(MEMBERS_CEILING);
        survey
    }

    fn contact(&self, member: &MemberAddress) -> Contact {
        if let Some(report) = self.reports.get(&member.id) {
            return Contact::Answered {
                status: Box::new(report.status.clone()),
                vitals: self.vitals.get(&member.id).cloned(),
            };
        }
        let has_link = |vitals: &Vitals| vitals.round_trips_us.contains_key(&member.name);
        let is_reached = self.vitals.values().any(has_link) && !self.just_lost.contains(&member.id);
        let why = if self.overdue.contains(&member.id) && !self.is_followed(member) {
            "connected, but sends no report: it hangs or is overloaded"
        } else if self.shut_out.contains(&member.id) {
            "connected, but not admitted to the cluster"
        } else if self.linked.contains(&member.id) || is_reached {
            // Its release makes no reports, it is a busy leader, or only its link to this node is
            // down.
            return Contact::Linked;
        } else {
            "no connection: it is down or cut off"
        };
        Contact::Silent(why.to_owned())
    }

    /// Whether a voter hears this member as its leader. A learner never forgets its leader, so its
    /// word proves nothing.
    fn is_followed(&self, member: &MemberAddress) -> bool {
        let mut statuses = self.reports.values().map(|report| &report.status);
        statuses.any(|it| it.role == NodeRole::Follower && it.leader.as_ref() == Some(&member.name))
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::health::{State, assess};

    use super::*;

    /// n1 leads three voters, and has heard from none of the others.
    fn alone() -> Overview {
        let member = |id: u64| MemberAddress {
            id,
            name: format!("n{id}"),
            address: format!("10.0.0.{id}:7400"),
        };
        let report = MemberReport {
            status: NodeStatus {
                name: "n1".to_owned(),
                role: NodeRole::Leader,
                voters: ["n1", "n2", "n3"].map(str::to_owned).to_vec(),
                ..NodeStatus::default()
            },
            ..MemberReport::default()
        };
        Overview {
            own: 1,
            members: (1..=3).map(member).collect(),
            reports: [(1, report)].into(),
            ..Overview::default()
        }
    }

    #[test]
    fn linked_member_counts_unless_it_owes_a_report_or_is_shut_out() {
        let mut overview = alone();
        let state = |overview: &Overview| assess(&overview.survey()).state;
        overview.linked = [2, 3].into();
        assert_eq!(state(&overview), State::Healthy);
        overview.overdue = [2].into();
        assert_eq!(state(&overview), State::Degraded);
        overview.shut_out = [3].into();
        assert_eq!(state(&overview), State::Unavailable);
    }

    #[test]
    fn leader_that_owes_a_report_leads_while_a_voter_follows_it() {
        let leader_for = |role| {
            let mut overview = alone();
            (overview.linked, overview.overdue) = ([2, 3].into(), [2].into());
            let own = &mut overview.reports.get_mut(&1).unwrap().status;
            (own.role, own.leader) = (role, Some("n2".to_owned()));
            assess(&overview.survey()).leader
        };
        assert_eq!(leader_for(NodeRole::Follower).as_deref(), Some("n2"));
        assert_eq!(leader_for(NodeRole::Learner), None);
    }

    #[test]
    fn member_that_only_another_one_reaches_is_linked_unless_it_may_just_have_died() {
        let mut overview = alone();
        let vitals = overview.vitals.entry(2).or_default();
        vitals.round_trips_us.insert("n3".to_owned(), 100);
        assert_eq!(overview.survey().members["n3"], Contact::Linked);
        overview.just_lost = [3].into();
        assert_ne!(overview.survey().members["n3"], Contact::Linked);
    }
}
