//! Makes the state with which the last remaining node continues after the majority is lost.

use kvd_api::members::{MemberEdit, MemberRefusal, MemberState, MemberUpdate};
use kvd_api::protocol::MemberAddress;

use super::store::Store;

impl Store {
    /// Keeps data and sessions, and makes `own` the only member. All other members count as
    /// removed. `founding` are the founding members of the cluster.
    ///
    /// Revision and log index continue from the present time in microseconds since 1970. A client
    /// can therefore not mistake a later write, or the session of another client, for one that was
    /// lost.
    pub fn into_recovered(
        mut self,
        own: u64,
        founding: Vec<MemberAddress>,
        now_us: u64,
    ) -> Result<Store, MemberRefusal> {
        let update = |edits| MemberUpdate {
            founding: founding.clone(),
            edits,
        };
        let table = self.members.updated(&update(Vec::new()))?;
        if let Some(record) = table.get(own).filter(|_| table.is_removed(own)) {
            let name = record.name.clone();
            return Err(MemberRefusal::WasRemoved { id: own, name });
        }
        let edit = |id| MemberEdit::State {
            id,
            state: if id == own {
                MemberState::Voter
            } else {
                MemberState::Removed
            },
        };
        let edits = table.present().map(|(id, _)| edit(id)).collect();
        self.applied = self.number_above_all(now_us);
        self.revision = self.applied;
        self.forget_history(Some(now_us));
        self.forget_etcd_members();
        self.members.apply(self.applied, &update(edits))?;
        self.agreed = None;
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::super::first_state::GAP;
    use super::*;
    use kvd_api::limits::StoreLimits;

    fn founders() -> Vec<MemberAddress> {
        let member = |id| MemberAddress {
            name: format!("n{id}"),
            id,
            address: format!("h:{id}"),
        };
        (1..=3).map(member).collect()
    }

    #[test]
    fn only_the_survivor_is_a_member_and_numbers_lie_above_the_lost_ones() {
        let mut store = Store::new(StoreLimits::default());
        (store.applied, store.revision) = (20, 10);
        let now = 1_797_000_000_000_000;
        let next = store.into_recovered(2, founders(), now).unwrap();
        assert_eq!((next.applied_index(), next.revision()), (now, now));
        let present: Vec<u64> = next.members().present().map(|(id, _)| id).collect();
        assert_eq!(present, [2]);
        assert!(next.members().is_removed(1) && next.members().is_removed(3));
        // A second recovery, with a clock that was set back.
        let again = next.clone().into_recovered(2, founders(), 0).unwrap();
        assert_eq!(again.revision(), now + GAP);
        let removed = next.into_recovered(3, founders(), now).unwrap_err();
        assert!(matches!(removed, MemberRefusal::WasRemoved { id: 3, .. }));
    }
}
