//! Gets a place in a cluster that exists, always under an id that no other directory has.

use kvd_api::protocol::MemberAddress;

use super::{Newcomer, Round, Step, Wait};
use crate::peers::wire::inquiry::{Application, Membership};

impl Newcomer {
    pub(super) fn join(&mut self, views: &[&Membership], round: &Round) -> Result<Step, Wait> {
        let view = *views
            .iter()
            .max_by_key(|it| it.is_leader)
            .ok_or_else(|| Wait::NoMember(self.own().name.clone()))?;
        let mut clusters = views
            .iter()
            .map(|it| it.cluster)
            .chain(self.settings.cluster);
        if let Some(other) = clusters.find(|it| *it != view.cluster) {
            return Err(Wait::TwoClusters(view.cluster, other));
        }
        let lists = |id| view.members.iter().any(|it| it.id == id);
        if self
            .draft
            .is_some_and(|it| it.cluster == view.cluster && lists(it.id))
        {
            return Ok(Step::Run);
        }
        if let Some(id) = self.granted.filter(|id| lists(*id)) {
            self.settings.own.id = id;
        }
        if lists(self.own().id) {
            return Ok(Step::Join(view.clone()));
        }
        if !view.is_leader {
            return Err(Wait::NoLeader);
        }
        let namesake = view.members.iter().find(|it| it.name == self.own().name);
        let replaces = namesake.map(|it| self.gone(it, views, round)).transpose()?;
        self.inquiry = Some(Application {
            cluster: view.cluster,
            member: self.own().clone(),
            replaces,
        });
        Err(view.refusal.clone().map_or(Wait::Applied, Wait::Refused))
    }

    /// The id of a member, if it cannot be running.
    fn gone(
        &self,
        member: &MemberAddress,
        views: &[&Membership],
        round: &Round,
    ) -> Result<u64, Wait> {
        let MemberAddress { name, id, address } = member.clone();
        if views.iter().any(|it| it.running.contains(&id)) {
            return Err(Wait::Twin(name));
        }
        self.check_holds(&address, round)
            .map_err(|why| Wait::Elsewhere { name, address, why })?;
        Ok(id)
    }
}
