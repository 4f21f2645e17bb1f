//! The rights to leases and locks, which follow from those to their keys.

use std::borrow::Borrow as _;

use kvd_api::access::{Access, Keys, Need};
use kvd_api::auth::PrincipalRef;
use kvd_api::command::Command;
use kvd_api::transaction::Condition;

use super::coverage::Coverage;
use crate::store::Store;

/// No key was created at this revision.
const NO_FENCE: u64 = 0;

impl Store {
    /// Whether a list of leases may show this one to a principal.
    pub fn shows_lease(&self, who: PrincipalRef<'_>, id: u64) -> bool {
        self.allows(who, Access::of(Need::SeeLease(id)))
    }

    /// Whether all keys of a lease are covered. A lease without keys belongs to the principal that
    /// has created it, or to everybody if it was created while auth was off.
    ///
    /// It looks at one key for each interval, because a lease may have any number of keys.
    pub(super) fn reaches_lease(&self, who: PrincipalRef<'_>, covered: &Coverage, id: u64) -> bool {
        let Some(mut key) = self.leases.first_key_from(id, b"") else {
            let owner = self.leases.owner(id);
            return owner.is_none_or(|owner| owner.borrowed() == who.without_credential());
        };
        while let Some(interval) = covered.around(key.borrow()) {
            let end = interval.end.as_deref();
            match end.and_then(|end| self.leases.first_key_from(id, end)) {
                Some(next) => key = next,
                None => return true,
            }
        }
        false
    }

    /// Lets the conditions on locks fail whose keys the principal may not read.
    pub(crate) fn hide_locks(&self, who: PrincipalRef<'_>, command: &mut Command) {
        let (Command::Transaction(transaction) | Command::StrictTransaction(transaction)) = command
        else {
            return;
        };
        let may_read = |key| self.allows(who, Access::of(Need::Read(Keys::Key(key))));
        for condition in &mut transaction.when {
            if let Condition::Held { fence } = condition
                && self
                    .leases
                    .key_created_at(*fence)
                    .is_some_and(|key| !may_read(key))
            {
                *fence = NO_FENCE;
            }
        }
    }
}
