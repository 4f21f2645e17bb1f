//! The rights to leases and locks, which follow from those to their keys.

use std::borrow::Borrow;

use kvd_api::access::{Access, Keys, Need};
use kvd_api::auth::{Principal, PrincipalRef};
use kvd_api::lock::lease_named;
use kvd_api::transaction::Condition;

use super::coverage::Coverage;
use crate::store::Store;

/// No key was created at this revision.
const NO_FENCE: u64 = 0;

/// The search for the key of a lock looks at no more readable keys of one lease than this.
const LOCK_SEARCH_MAX: usize = 32;

impl Store {
    /// Whether a list of leases may show this one to a principal.
    pub fn shows_lease(&self, who: PrincipalRef<'_>, id: u64) -> bool {
        self.allows(who, Access::of(Need::SeeLease(id)))
    }

    /// Whether this principal has created the lease.
    #[doc(hidden)]
    pub fn owns_lease(&self, who: PrincipalRef<'_>, id: u64) -> bool {
        self.leases.owner(id).map(Principal::borrowed) == Some(who.without_credential())
    }

    /// Whether a user may read a key with which this lease may hold a lock.
    ///
    /// Clients take a key for data if the list of leases lacks its lease. So the list must have this
    /// lease even if its other keys are hidden, or the lock would get a second holder.
    pub fn shows_lock_of(&self, who: PrincipalRef<'_>, id: u64) -> bool {
        let Some(allowed) = self.rights.allowed(who) else {
            return false;
        };
        let mut start = Vec::new();
        for _ in 0..LOCK_SEARCH_MAX {
            let Some(key) = self.first_covered_key(&allowed.read, id, &start) else {
                return false;
            };
            if lease_at_end_of(key) == Some(id) {
                return true;
            }
            start = [key, b"\0"].concat();
        }
        true
    }

    /// The first covered key of a lease, from `start` on.
    fn first_covered_key(&self, covered: &Coverage, id: u64, start: &[u8]) -> Option<&[u8]> {
        let mut key: &[u8] = self.leases.first_key_from(id, start)?.borrow();
        while covered.around(key).is_none() {
            let next = covered.start_after(key)?;
            key = self.leases.first_key_from(id, next)?.borrow();
        }
        Some(key)
    }

    /// Whether a user with limited rights has created the lease. A key of somebody else could take it
    /// away from that user, who might not be allowed to write the key.
    pub(super) fn is_lease_of_other_user(&self, who: PrincipalRef<'_>, id: u64) -> bool {
        let owner = self.leases.owner(id).map(Principal::borrowed);
        owner.is_some_and(|owner| owner != who.without_credential() && !self.rights.is_admin(owner))
    }

    /// Whether all keys of a lease are covered. A lease without keys belongs to the principal that
    /// has created it, or to everybody if that had no name.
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

    /// Lets the conditions on locks fail whose keys the principal may not read, or take no part in
    /// their lock.
    pub(crate) fn void_fences(&self, who: PrincipalRef<'_>, conditions: &mut [Condition]) {
        let may_read = |key| self.allows(who, Access::of(Need::Read(Keys::Key(key))));
        // Earlier entries keep their results.
        let takes_part = |key| !self.has_begun_version_10() || self.has_own_lease(key);
        for condition in conditions {
            if let Condition::Held { fence } = condition
                && self
                    .leases
                    .key_created_at(*fence)
                    .is_some_and(|key| !(may_read(key) && takes_part(key)))
            {
                *fence = NO_FENCE;
            }
        }
    }

    /// Whether a key belongs to the lease that it is named after.
    fn has_own_lease(&self, key: &[u8]) -> bool {
        let first = lease_at_end_of(key).and_then(|id| self.leases.first_key_from(id, key));
        first.is_some_and(|first| Borrow::<[u8]>::borrow(first) == key)
    }
}

/// The lease that a key is named after, as the key of a lock is.
fn lease_at_end_of(key: &[u8]) -> Option<u64> {
    lease_named(key.rsplit(|byte| *byte == b'/').next()?)
}
